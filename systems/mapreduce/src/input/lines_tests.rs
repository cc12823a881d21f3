//! Every line once, whatever the splits, the line ends, the encoding and the compression.

use std::io::Write;

use bytes::Bytes;
use proptest::prelude::*;

use super::lines::LineBlocks;
use super::text::Reading;
use crate::api::{FileRange, InputFormat, JobDefinition, JobProgram};
use crate::attempt::TaskError;
use crate::attempt::testing::TextFile;

/// How a built-in job reads, or a command.
fn reading(is_command: bool) -> Reading {
    let program = match is_command {
        true => JobProgram::Commands { mapper: "cat".to_owned(), combiner: None, reducer: None },
        false => JobProgram::WordCount,
    };
    Reading::of(&JobDefinition::new(program, Vec::new(), "out"), 1 << 20)
}

/// What the owner of a range reads, and how many lines that is.
fn read(
    text: &[u8],
    piece_bytes: usize,
    (offset, length): (u64, u64),
    reading: &Reading,
) -> Result<(Vec<u8>, u64), TaskError> {
    let files = TextFile { text: Bytes::copy_from_slice(text), piece_bytes };
    let range = FileRange { file: "/b/text".to_owned(), etag: String::new(), offset, length };
    let mut blocks = LineBlocks::open(&files, &range, range.span(), reading)?;
    let (mut all, mut lines) = (Vec::new(), 0);
    while let Some(block) = blocks.next()? {
        assert!(!block.bytes.is_empty());
        lines += block.feeds();
        all.extend_from_slice(&block.bytes);
    }
    Ok((all, lines + u64::from(blocks.is_open())))
}

/// What all ranges between these places together read.
fn read_cut(text: &[u8], piece_bytes: usize, cuts: &[u64], reading: &Reading) -> (Vec<u8>, u64) {
    let size = text.len() as u64;
    let mut cuts: Vec<u64> = cuts.iter().copied().filter(|&cut| cut < size).collect();
    cuts.extend([0, size]);
    cuts.sort_unstable();
    cuts.dedup();
    let (mut all, mut lines) = (Vec::new(), 0);
    for ends in cuts.windows(2) {
        let range = (ends[0], ends[1] - ends[0]);
        let (bytes, count) = read(text, piece_bytes, range, reading).expect("readable");
        all.extend(bytes);
        lines += count;
    }
    (all, lines)
}

proptest! {
    #[test]
    fn every_line_belongs_to_exactly_one_split(
        text in "[ab\n]{0,60}",
        ends in 0_usize..4,
        cuts in prop::collection::vec(0_u64..90, 0..6),
        piece_bytes in 1_usize..20,
        is_command in any::<bool>(),
    ) {
        let saved = match ends {
            0 => text.clone(),
            1 => text.replace('\n', "\r\n"),
            2 => text.replace('\n', "\r"),
            _ => format!("\u{feff}{text}"),
        };
        let found = read_cut(saved.as_bytes(), piece_bytes, &cuts, &reading(is_command));
        let lines = text.split_inclusive('\n').count() as u64;
        prop_assert_eq!(found, (text.into_bytes(), lines));
    }

    #[test]
    fn nothing_changes_where_bytes_are_asked_for(
        text in prop::collection::vec(prop_oneof![Just(b'\r'), Just(b'\n'), any::<u8>()], 0..60),
        cuts in prop::collection::vec(0_u64..60, 0..6),
        piece_bytes in 1_usize..20,
    ) {
        let program = JobProgram::Commands { mapper: "cat".to_owned(), combiner: None, reducer: None };
        let mut spec = JobDefinition::new(program, Vec::new(), "out");
        spec.settings.input_format = Some(InputFormat::Raw);
        let (found, _) = read_cut(&text, piece_bytes, &cuts, &Reading::of(&spec, 1 << 20));
        prop_assert_eq!(found, text);
    }
}

#[test]
fn a_line_that_covers_whole_splits_belongs_to_the_first() {
    let text = b"aaaaaaaaaaaaaaaaaaaa\nb\n";
    for is_command in [false, true] {
        let read = |range| read(text, 4, range, &reading(is_command)).expect("readable").0;
        assert_eq!(read((0, 5)), b"aaaaaaaaaaaaaaaaaaaa\n");
        assert_eq!(read((5, 10)), b"");
        assert_eq!(read((15, 6)), b"");
        assert_eq!(read((21, 2)), b"b\n");
    }
}

#[test]
fn an_endless_line_is_an_error_that_says_where_unless_a_command_reads_it() {
    let mut text = b"short\n".to_vec();
    text.resize((1 << 20) + 100, b'x');
    let error = read(&text, 1 << 18, (0, 10), &reading(false)).expect_err("too long").to_string();
    assert!(error.starts_with("the line at byte 6 of /b/text is longer than 1 MiB"), "{error}");
    let (all, lines) = read(&text, 1 << 18, (0, 10), &reading(true)).expect("readable");
    assert_eq!((all.len(), lines), (text.len(), 2));
}

/// A way to compress some bytes.
type Compress = fn(&[u8]) -> Vec<u8>;

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text).expect("memory");
    encoder.finish().expect("memory")
}

fn bzip2(text: &[u8]) -> Vec<u8> {
    let mut encoder = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast());
    encoder.write_all(text).expect("memory");
    encoder.finish().expect("memory")
}

fn zstd(text: &[u8]) -> Vec<u8> {
    zstd::encode_all(text, 1).expect("memory")
}

fn xz(text: &[u8]) -> Vec<u8> {
    let mut encoder = liblzma::write::XzEncoder::new(Vec::new(), 0);
    encoder.write_all(text).expect("memory");
    encoder.finish().expect("memory")
}

fn lz4(text: &[u8]) -> Vec<u8> {
    let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
    encoder.write_all(text).expect("memory");
    encoder.finish().expect("memory")
}

fn snappy(text: &[u8]) -> Vec<u8> {
    let mut encoder = snap::write::FrameEncoder::new(Vec::new());
    encoder.write_all(text).expect("memory");
    encoder.into_inner().expect("memory")
}

#[test]
fn compressed_files_are_read_by_the_first_split_and_damaged_ones_refused() {
    let halves: [Vec<u8>; 2] = [0, 5000].map(|from| {
        (from..from + 5000).flat_map(|n| format!("line {n}\r\n").into_bytes()).collect()
    });
    let plain = String::from_utf8(halves.concat()).expect("text").replace('\r', "").into_bytes();
    let ways: [(&str, Compress); 6] = [
        ("gzip", gzip),
        ("bzip2", bzip2),
        ("zstd", zstd),
        ("xz", xz),
        ("lz4", lz4),
        ("snappy", snappy),
    ];
    for (name, compress) in ways {
        let mut stored = [compress(&halves[0]), compress(&halves[1])].concat();
        let size = stored.len() as u64;
        for cuts in [vec![], vec![1, size / 2, size - 1]] {
            let found = read_cut(&stored, 1000, &cuts, &reading(true));
            assert!(found == (plain.clone(), 10_000), "{name}: {} lines", found.1);
        }
        stored.truncate(stored.len() - 30);
        let size = stored.len() as u64;
        let error = read(&stored, 1000, (0, size), &reading(false)).expect_err(name).to_string();
        assert!(error.contains(&format!("/b/text is compressed with {name}")), "{error}");
    }
}

#[test]
fn text_of_other_encodings_is_read_in_utf8() {
    let text = "Größe\tмир\nSpaß\t海\n".repeat(20_000);
    let units: Vec<u8> = "\u{feff}"
        .encode_utf16()
        .chain(text.replace('\n', "\r\n").encode_utf16())
        .flat_map(u16::to_le_bytes)
        .collect();
    let size = units.len() as u64;
    let found = read_cut(&units, 999, &[size / 2], &reading(false));
    assert!(found == (text.clone().into_bytes(), 40_000), "{} lines", found.1);
    let found = read_cut(&gzip(&units), 999, &[], &reading(true));
    assert!(found.0 == text.as_bytes(), "compressed");
    let error = read(&units[..units.len() - 1], 999, (0, size), &reading(false));
    let error = error.expect_err("half a character is missing").to_string();
    assert!(error.contains("/b/text is read as UTF-16LE"), "{error}");

    let mut spec = JobDefinition::new(JobProgram::WordCount, Vec::new(), "out");
    spec.settings.encoding = Some("latin1".to_owned());
    let found = read_cut(b"Gr\xf6\xdfe\n", 4, &[3], &Reading::of(&spec, 1000));
    assert_eq!(found.0, "Größe\n".as_bytes());
}

#[test]
fn fuzz_input_of_jobs() {
    let text = "Größe 1\r\n海 2\n\nlast".as_bytes();
    let utf16 = "\u{feff}one\r\n𝄞\n".encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    let ways: [Compress; 7] = [<[u8]>::to_vec, gzip, bzip2, zstd, xz, lz4, snappy];
    let seeds = ways.iter().flat_map(|compress| [compress(text), compress(&utf16)]);
    onefold_fuzz::Target::new("input", seeds).cases(300).run(|stored| {
        let size = stored.len() as u64;
        let reading = reading(size.is_multiple_of(2));
        read(stored, 5, (0, size), &reading)?;
        read(stored, 1000, (size / 2, size - size / 2), &reading)
    });
}
