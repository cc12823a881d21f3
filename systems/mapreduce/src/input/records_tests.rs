//! Each input format gives the same records, wherever a file is cut.

use bytes::Bytes;
use parquet::data_type::Int32Type;
use parquet::file::writer::SerializedFileWriter;

use super::RecordSource;
use crate::api::{FileRange, JobDefinition};
use crate::attempt::testing::TextFile;
use crate::compat::Setting::{self, *};
use crate::compat::{JobSpec, Program};

/// What the mappers of a file's splits read, one after the other.
fn read(
    name: &str,
    text: &[u8],
    settings: &[(Setting, &str)],
    split_bytes: usize,
) -> Result<String, String> {
    let program = Program::Streaming { mapper: "cat".to_owned(), combiner: None, reducer: None };
    let mut spec = JobSpec::new(program, Vec::new(), "out");
    settings.iter().for_each(|(setting, value)| spec.configure(*setting, value));
    let spec = JobDefinition::try_from(spec).expect("values of the right types");
    let files = TextFile { text: Bytes::copy_from_slice(text), piece_bytes: 3 };
    let mut all = Vec::new();
    for offset in (0..text.len()).step_by(split_bytes) {
        let (offset, length) = (offset as u64, split_bytes.min(text.len() - offset) as u64);
        let range = FileRange { file: name.to_owned(), etag: String::new(), offset, length };
        let source =
            RecordSource { files: &files, spec: &spec, range: &range, record_bytes_max: 1000 };
        let mut reader = source.blocks().map_err(|it| it.to_string())?;
        let mut header = reader.header().to_vec();
        while let Some((_, block)) = reader.next_block().map_err(|it| it.to_string())? {
            all.append(&mut header);
            all.extend(block.bytes);
        }
    }
    Ok(String::from_utf8_lossy(&all).into_owned())
}

fn whole(text: &str, settings: &[(Setting, &str)]) -> Result<String, String> {
    read("f", text.as_bytes(), settings, usize::MAX)
}

#[track_caller]
fn reads_at_any_cut(text: &[u8], settings: &[(Setting, &str)], expected: &str) {
    for bytes in 1..=text.len() {
        assert_eq!(read("f", text, settings, bytes).as_deref(), Ok(expected), "splits of {bytes}");
    }
}

const ROWS: [(Setting, &str); 2] = [(Table, "csv"), (Header, "skip")];
const XML: [(Setting, &str); 2] = [(RecordBegin, "<p>"), (RecordEnd, "</p>")];

#[test]
fn keys_are_stored_offsets_or_first_fields() {
    reads_at_any_cut(b"ab\r\n\r\nc", &[(IgnoreInputKey, "false")], "0\tab\n4\t\n6\tc\n");
    let pairs = [(IgnoreInputKey, "false"), (InputKeyEnd, ","), (MapInputSeparator, "=")];
    reads_at_any_cut(b"a,b,c\nd\n", &pairs, "a=b,c\nd=\n");
}

#[test]
fn records_need_not_be_lines() {
    reads_at_any_cut(b"a\r\n\0\n\nxyz", &[(RecordBytes, "3")], "a\r\n\0\n\nxyz");
    assert_eq!(whole("a\nb|||c||", &[(RecordDelimiter, "||")]).unwrap(), "a\nb\n|c\n");
    assert_eq!(whole("<d><<p>a\nb</p> <p></p></d>", &XML).unwrap(), "<p>a\nb</p>\t\n<p></p>\t\n");
}

#[test]
fn a_table_reads_alike_however_it_was_saved_and_cut() {
    let rows = "1,\"two\nlines, \"\"quoted\"\"\n\"\n2,\"\n3,like a row\n4,too\"\n5,\"1,5\"\n";
    let semicolons =
        "id;text\r\n1;\"two\nlines, \"\"quoted\"\"\n\"\r\n\r\n2;\"\n3,like a row\n4,too\"\r\n5;1,5";
    let utf16 = format!("\u{feff}{}", semicolons.replace(';', "\t"))
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    for saved in [
        format!("\u{feff}id,text\n{rows}").into_bytes(),
        semicolons.into(),
        format!("sep=;\r\n{semicolons}").into(),
        utf16,
    ] {
        reads_at_any_cut(&saved, &ROWS, rows);
    }
    reads_at_any_cut(b"a,b\r1,\"x\ry\"\r2,5\" disk\r", &ROWS, "1,\"x\ry\"\n2,5\" disk\n");
}

#[test]
fn the_first_row_tells_how_rows_end() {
    for saved in [
        "a,b\r1,\"x\ny\"\r",
        "\"a\n\",b\r1,\"x\ny\"\r\n",
        "a,b\r\r\n1,\"x\ny\"\r\r\n",
        "\"a\r\",b\n1,\"x\ny\"",
    ] {
        reads_at_any_cut(saved.as_bytes(), &ROWS, "1,\"x\ny\"\n");
    }
}

#[test]
fn decimal_commas_are_no_delimiters_and_other_doubts_are_for_the_user() {
    let second = [(Table, "csv"), (Header, "none"), (Columns, "2"), (Delimiter, ",")];
    for (text, read) in [
        ("1,5;2,5\n", "2,5\n"),
        ("a;b, EUR\nc;2,5\n", "b, EUR\n2,5\n"),
        ("1,5\n", "5\n"),
        ("a,\"b;c\"\n", "b;c\n"),
    ] {
        assert_eq!(whole(text, &second[..3]).as_deref(), Ok(read));
    }
    assert!(whole("a,b;c\n", &second[..3]).unwrap_err().ends_with("give --delimiter"));
    assert_eq!(whole("a,b;c\n", &second).unwrap(), "b;c\n");
}

#[test]
fn each_run_reads_the_header_or_only_chosen_columns() {
    assert_eq!(
        read("f", b"a;b\n1;2\n3;4\n", &[(Table, "csv")], 6).unwrap(),
        "a,b\n1,2\na,b\n3,4\n"
    );
    let chosen = [(Table, "csv"), (Columns, "c,1")];
    assert_eq!(whole("a,b,\"c\"\n1,2,\"x\n\"\"y\"\"\"\n", &chosen).unwrap(), "x\\n\"y\"\t1\n");
}

#[test]
fn json_lines_keep_their_numbers_and_give_nested_columns() {
    let (first, second) =
        (r#"{"n":12345678901234567890.10,"o":{"s":"\u00e9\t"}}"#, r#"{"o":[1],"n":null}"#);
    let text = format!("\u{feff}{first}\r\n \r\n{second}");
    reads_at_any_cut(text.as_bytes(), &[(Table, "jsonl")], &format!("{first}\n{second}\n"));
    let chosen = [(Table, "jsonl"), (Columns, "o.s,n")];
    reads_at_any_cut(text.as_bytes(), &chosen, "é\\t\t12345678901234567890.10\n\\N\t\\N\n");
    onefold_fuzz::Target::new("json-lines", [text])
        .cases(200)
        .run(|it| read("f", it, &chosen, usize::MAX));
}

#[test]
fn folders_give_the_columns_that_a_file_lacks() {
    let read =
        |text: &str, settings| read("t/k=a%2Fb/f", text.as_bytes(), settings, usize::MAX).unwrap();
    assert_eq!(read("{ }\n{\"k\":1}", &[(Table, "jsonl")][..]), "{\"k\":\"a/b\"}\n{\"k\":1}\n");
    assert_eq!(read("n\n1\n", &[(Table, "csv"), (Columns, "k,n")]), "a/b\t1\n");
}

/// One column `a` with a leaf of 32 bits, in each of two row groups.
fn parquet_file(column: &str, values: &[i32], definitions: &[i16], repetitions: &[i16]) -> Vec<u8> {
    let schema =
        parquet::schema::parser::parse_message_type(&format!("message m {{ {column} }}")).unwrap();
    let mut file =
        SerializedFileWriter::new(Vec::new(), schema.into(), Default::default()).unwrap();
    for _ in 0..2 {
        let mut group = file.next_row_group().unwrap();
        let mut leaf = group.next_column().unwrap().unwrap();
        leaf.typed::<Int32Type>()
            .write_batch(values, Some(definitions), Some(repetitions))
            .unwrap();
        leaf.close().unwrap();
        group.close().unwrap();
    }
    file.into_inner().unwrap()
}

const PARQUET: [(Setting, &str); 2] = [(Table, "parquet"), (Columns, "a")];

#[test]
#[ignore = "slow"]
fn lists_of_older_writers_of_parquet_read_at_any_cut() {
    for (column, list) in [
        ("repeated int32 a;", "[1,2]"),
        ("required group a (LIST) { repeated int32 array; }", "[1,2]"),
        ("required group a (LIST) { repeated group bag { required int32 x; } }", "[1,2]"),
        (
            "required group a (LIST) { repeated group a_tuple { required int32 x; } }",
            r#"[{"x":1},{"x":2}]"#,
        ),
    ] {
        let file = parquet_file(column, &[1, 2], &[1, 1, 0], &[0, 1, 0]);
        reads_at_any_cut(&file, &PARQUET, &format!("{list}\n[]\n").repeat(2));
    }
}

/// Not a fuzz target, which would count the panics of the crate's decoders although they are caught.
#[test]
fn damage_to_any_byte_of_parquet_is_survived_and_errors_name_the_file() {
    let file = parquet_file("repeated int32 a;", &[1, 2], &[1, 1, 0], &[0, 1, 0]);
    let error = |file: &[u8]| read("f", file, &PARQUET, usize::MAX).err();
    for at in 1..file.len() {
        assert!(error(&file[..at]).is_some(), "cut at {at}");
        for bits in [1, 2, 0x10, 0x80, 0xff] {
            let mut damaged = file.clone();
            damaged[at] ^= bits;
            assert!(error(&damaged).is_none_or(|it| it.starts_with("f cannot be read as Parquet")));
        }
    }
}

#[test]
fn broken_records_are_named() {
    for (text, settings, words) in [
        ("a,b\n1,\"x\n2,y\n", &ROWS[..], "byte 4 of f has a quote that never closes"),
        (&format!("a\n\"{}", "x\n".repeat(40_000)), &ROWS, "never closes, or is longer"),
        ("a,b\n1,2\n3\n", &ROWS, "byte 8 of f has 1 fields"),
        ("a,b\n", &[(Table, "csv"), (Columns, "c")], "of f has no column \"c\""),
        ("abcd", &[(RecordBytes, "3")], "byte 3 of f has only 1"),
        ("{}\n{\"a\":", &[(Table, "jsonl")], "byte 3 of f is not a JSON object"),
        ("<p>a", &XML, "of f never ends"),
    ] {
        let error = whole(text, settings).expect_err(words);
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn fuzz_a_table_that_is_cut_fails_or_reads_as_the_whole() {
    let seeds = ["a,b\n1,\"x\n2,y\"\n\"\n\",\"\"\"\"\n", "sep=;\r\na\r\n\"\n\"\r\n\"\n\"\r\n"];
    onefold_fuzz::Target::new("table", seeds).cases(300).run(|text| {
        let cut = read("f", text, &ROWS, text.len() / 3 + 1)?;
        assert_eq!(Ok(cut), read("f", text, &ROWS, usize::MAX));
        Ok::<_, String>(())
    });
}

#[test]
fn fuzz_snappy_blocks_of_hadoop() {
    blocks_of_hadoop("f.snappy", b"\0\0\0\x04\0\0\0\x04\x02\x04a\n\0\0\0\x04\x02\x04b\n\0\0\0\0");
}

#[test]
fn fuzz_lz4_blocks_of_hadoop() {
    blocks_of_hadoop("f.lz4", b"\0\0\0\x04\0\0\0\x03\x20a\n\0\0\0\x03\x20b\n\0\0\0\0");
}

/// `stored` is one block in two chunks, each a literal, and an empty block.
fn blocks_of_hadoop(name: &str, stored: &[u8]) {
    let read = |stored: &[u8]| read(name, stored, &[], usize::MAX);
    assert_eq!(read(stored).unwrap(), "a\nb\n");
    assert!(
        (1..stored.len() - 4).all(|end| read(&stored[..end]).is_err_and(|it| it.contains(name)))
    );
    onefold_fuzz::Target::new("blocks", [stored]).cases(200).run(read);
}
