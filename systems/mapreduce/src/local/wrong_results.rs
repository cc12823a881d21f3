//! Jobs that could succeed with a wrong result: each gives the right one, fails, or says what it left out.

use std::fs;
use std::io::Write;
use std::os::unix::fs::symlink;

use bytes::Bytes;

use super::tests::{Place, streaming};
use crate::{JobSpec, Program, Setting, ShippedFile, warnings};

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text).expect("memory");
    encoder.finish().expect("memory")
}

/// A job that may replace the result of the one before.
fn job(place: &Place, mapper: &str, combiner: Option<&str>, reducer: Option<&str>) -> JobSpec {
    JobSpec { overwrite: true, ..place.spec(streaming(mapper, combiner, reducer)) }
}

#[test]
fn a_crash_within_a_pipeline_fails_the_job_and_keeps_the_last_result() {
    let place = Place::new(&[("mon", b"hit\n"), ("tue", b"miss\n")]);
    place.succeed(job(&place, "cat | grep hit | sort", None, None));
    let crash = "sh -c 'cat; echo broken >&2; exit 1' | grep hit";
    for spec in [
        job(&place, crash, None, None),
        job(&place, "cat", Some(crash), None),
        job(&place, "cat", None, Some(crash)),
    ] {
        let error = place.fail(spec);
        assert!(error.contains("exit 1'` failed with exit code 1"), "{error}");
        assert!(error.ends_with("broken"), "the log has the command's lines alone: {error}");
        assert_eq!(place.sorted_output(), ["hit\t"]);
    }
    let status = place.succeed(job(&place, "false; cat", None, None));
    assert!(warnings(&status)[0].contains("the shell went on"), "{status:?}");
}

#[test]
fn lines_that_grep_holds_back_are_mentioned() {
    let place = Place::new(&[("a", b"x\n")]);
    // Not every grep says it; these are the words of GNU's since 3.5.
    let mapper = "echo 'grep: (standard input): binary file matches' >&2";
    let said = warnings(&place.succeed(job(&place, mapper, None, None)));
    assert!(said.iter().any(|warning| warning.ends_with("use grep -a")), "{said:?}");
}

#[test]
fn a_failure_names_the_file_that_was_read() {
    let place = Place::new(&[("a", b"1\n"), ("b", b"2\n"), ("c", b"bad\n"), ("d", b"4\n")]);
    let error = place.fail(job(&place, "! grep bad", None, None));
    assert!(error.contains(&format!("reading {}: at record 1", place.path("in/c"))), "{error}");
}

#[test]
fn only_a_mapper_that_decompresses_its_input_gets_it_compressed() {
    let place = Place::new(&[("day.gz", &gzip(b"a\nb\n"))]);
    for mapper in ["gunzip prefix.gz && sed -f prefix", "gzip -dc | sed s/^/x/"] {
        let mut spec = job(&place, mapper, None, None);
        let content = Bytes::from(gzip(b"s/^/x/\n"));
        spec.files = vec![ShippedFile { name: "prefix.gz".to_owned(), content }];
        place.succeed(spec);
        assert_eq!(place.sorted_output(), ["xa\t", "xb\t"], "{mapper}");
    }
    let mut spec = job(&place, "gzip -dc", None, None);
    spec.set_encoding("latin1");
    let said = warnings(&place.succeed(spec));
    assert!(said[0].contains("--encoding had no effect"), "{said:?}");
}

#[test]
fn commands_without_input_add_nothing() {
    let place = Place::new(&[("a", b"k\n"), ("b.gz", &gzip(b""))]);
    place.succeed(job(&place, "cat", None, Some("awk 'END { print NR }'")));
    assert_eq!(place.sorted_output(), ["1"], "two of three reducers get no line");
    assert_eq!(fs::read_dir(place.path("out")).expect("a result").count(), 4);
    place.succeed(job(&place, "awk 'END { print NR }'", None, None));
    assert_eq!(place.sorted_output(), ["1\t"]);
    place.succeed(job(&place, "grep none", Some("cat; echo total"), None));
    assert_eq!(place.sorted_output(), [""; 0]);
}

#[test]
fn a_reducer_counts_to_zero_when_nothing_matches() {
    let place = Place::new(&[("a", b"k\n"), ("b", b"l\n")]);
    let said = warnings(&place.succeed(job(&place, "grep none", None, Some("wc -l"))));
    assert_eq!(place.sorted_output(), ["0"]);
    assert!(said[0].ends_with("what the reducer writes without input"), "{said:?}");
    for reducer in ["cat; printf 'None\\t0\\n'", "echo half; exit 3"] {
        let said = warnings(&place.succeed(job(&place, "grep none", None, Some(reducer))));
        assert_eq!(place.sorted_output(), [""; 0], "{reducer}");
        assert!(said[0].contains("the result is empty"), "{said:?}");
    }
    // Whichever partition has the only key, the others add nothing.
    for key in ["a", "b", "c", "d", "e"] {
        let mapper = format!("sed s/.*/{key}/");
        place.succeed(job(&place, &mapper, None, Some("wc -l")));
        assert_eq!(place.sorted_output(), ["2"], "{key}");
    }
}

#[test]
fn a_mapper_gets_an_archive_whole_and_unchanged() {
    let zip = [b"PK\x03\x04".as_slice(), &b"row\r\n".repeat(100), b"end"].concat();
    let place = Place::new(&[("a.zip", &zip), ("b.zip.gz", &gzip(&zip))]);
    let spec = JobSpec { split_bytes: 100, ..job(&place, "wc -c", None, None) };
    let said = warnings(&place.succeed(spec));
    assert_eq!(place.sorted_output(), ["507\t", "507\t"]);
    assert!(said[0].contains("a.zip") && said[0].contains("b.zip.gz"), "{said:?}");
}

#[test]
fn a_mapper_gets_its_last_line_whole_and_no_leftovers() {
    let names = ["a", "b", "c", "d", "e", "f"];
    let place = Place::new(&names.map(|name| (name, name.as_bytes())));
    let mapper = "while read line; do echo $line >>seen; done; cat seen";
    let status = place.succeed(job(&place, mapper, None, None));
    assert_eq!(status.summary.maps.total, 3, "files share tasks");
    assert_eq!(place.sorted_output(), names.map(|name| format!("{name}\t")));
}

#[test]
fn formats_without_lines_are_refused_by_name() {
    let formats: [(&[u8], &str); 7] = [
        (b"PAR1\x15\x04\0\n", "Parquet"),
        (b"ORC\x11\0\0\n", "ORC"),
        (b"Obj\x01\x04\n", "Avro"),
        (b"SEQ\x06\x19org\0\n", "sequence file"),
        (b"PK\x03\x04\x14\0\n", "zip"),
        (b"ARROW1\0\0\n", "Arrow"),
        (&gzip(b"PAR1\x15\x04\0\n"), "Parquet"),
    ];
    for (content, what) in formats {
        let place = Place::new(&[("rows", b"a\n"), ("table", content)]);
        let mut decoded = place.spec(Program::WordCount);
        decoded.set_encoding("latin1");
        let mut by_rows = job(&place, "cat", None, None);
        by_rows.configure(Setting::Table, "tsv");
        for spec in [by_rows, decoded] {
            let error = place.fail(spec);
            assert!(error.contains("in/table is") && error.contains(what), "{error}");
        }
    }
    let place = Place::new(&[("a", b"ORCL\n"), ("b", b"PAR1\n"), ("c", b"SEQ_ID\n")]);
    place.succeed(place.spec(Program::WordCount));
    assert_eq!(place.sorted_output(), ["ORCL\t1", "PAR1\t1", "SEQ_ID\t1"]);
}

#[test]
fn compressed_files_are_read_to_their_end_or_refused() {
    let zlib = |text: &[u8]| {
        let mut encoder = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(text).expect("memory");
        encoder.finish().expect("memory")
    };
    let place = Place::new(&[("all.deflate", &[zlib(b"a\n"), zlib(b"b\n")].concat())]);
    place.succeed(place.spec(Program::WordCount));
    assert_eq!(place.sorted_output(), ["a\t1", "b\t1"]);

    let mut unfinished = lz4_flex::frame::FrameEncoder::new(Vec::new());
    unfinished.write_all(b"a\n").and_then(|()| unfinished.flush()).expect("memory");
    let place = Place::new(&[("cut.lz4", unfinished.get_ref())]);
    let error = place.fail(place.spec(Program::WordCount));
    assert!(error.contains("cut.lz4 is compressed with lz4 and damaged or cut off"), "{error}");
}

#[test]
fn what_is_left_out_or_doubtful_is_said() {
    let place = Place::new(&[
        ("sales", b"a\n"),
        ("image", b"\x01\0\x02"),
        ("_late", b"b\n"),
        ("_named", b"c\n"),
        ("_SUCCESS", b"{}"),
        (".sales.crc", b"crc"),
    ]);
    symlink("unmounted", place.path("in/archive")).expect("a link");
    let mut spec = job(&place, "cat", None, None);
    spec.input = ["in", "in/_named", "in/s*"].map(|path| place.path(path)).to_vec();
    let said = warnings(&place.succeed(spec));
    let expected =
        [(". or _", "_late"), ("broken link", "archive"), ("each", "sales"), ("no text", "image")];
    assert_eq!(said.len(), expected.len(), "{said:?}");
    for (warning, (why, name)) in said.iter().zip(expected) {
        let names = format!(": {}/{name}", place.path("in"));
        assert!(warning.contains(why) && warning.ends_with(&names), "{warning}");
    }

    for number in 0..20 {
        fs::write(place.path(&format!("in/_{number}")), "x").expect("a file");
    }
    let mut spec = job(&place, "cat", None, None);
    spec.input = vec![place.path("in/*")];
    let said = warnings(&place.succeed(spec));
    assert!(said[0].ends_with("and 12 more"), "{said:?}");
}

#[test]
fn an_empty_folder_or_result_is_an_empty_input() {
    let place = Place::new(&[("result/_SUCCESS", b"")]);
    fs::create_dir(place.path("in/folder")).expect("a folder");
    for input in ["in/result", "in/folder", "in/*"] {
        let mut spec = job(&place, "cat", None, Some("uniq -c"));
        spec.input = vec![place.path(input)];
        assert_eq!(warnings(&place.succeed(spec)), ["the input is empty, and so is the result"]);
        assert_eq!(place.sorted_output(), [""; 0]);
    }
}
