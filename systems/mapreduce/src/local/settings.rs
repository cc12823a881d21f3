//! Whole jobs with each kind of setting.

use std::collections::BTreeMap;
use std::fs;

use super::key_fields::with;
use super::tests::{Place, streaming};
use crate::Setting::{self, *};
use crate::{JobSpec, Program, warnings};

fn job(place: &Place, program: Program, reducers: u32, settings: &[(Setting, &str)]) -> JobSpec {
    with(JobSpec { reducers: Some(reducers), overwrite: true, ..place.spec(program) }, settings)
}

/// The output's files but for `_SUCCESS`, decompressed.
fn files(place: &Place) -> BTreeMap<String, String> {
    let read = |entry: fs::DirEntry| {
        let name = entry.file_name().into_string().unwrap();
        let text = crate::decompress(Box::new(fs::File::open(entry.path()).unwrap()), &name);
        (name.clone(), text.and_then(std::io::read_to_string).unwrap())
    };
    fs::read_dir(place.path("out"))
        .unwrap()
        .flatten()
        .map(read)
        .filter(|it| it.0 != "_SUCCESS")
        .collect()
}

/// What these files hold after a job over one file.
fn run(input: &str, program: Program, reducers: u32, settings: &[(Setting, &str)]) -> Vec<String> {
    let place = Place::new(&[("a", input.as_bytes())]);
    place.succeed(job(&place, program, reducers, settings));
    files(&place).into_values().collect()
}

fn cat() -> Program {
    streaming("cat", None, None)
}

#[test]
fn map_tasks_are_counted_or_get_so_many_lines() {
    assert_eq!(run("a\nb\nc\nd\n", cat(), 0, &[(Maps, "4")]), ["a\n", "b\n", "c\n", "d\n"]);
    assert_eq!(run("a\nb\n", cat(), 0, &[(Maps, "2"), (WholeFiles, "true")]), ["a\nb\n"]);
    assert_eq!(run("a\r\nbbb\r\nc", cat(), 0, &[(LinesPerMap, "2")]), ["a\nbbb\n", "c\n"]);
}

#[test]
fn each_end_has_its_own_separator() {
    let settings = [
        (MapOutputSeparator, "."),
        (MapKeyFields, "2"),
        (ReduceInputSeparator, "="),
        (ReduceOutputSeparator, "="),
        (OutputSeparator, ", "),
    ];
    let program = streaming("cat", Some("cat"), Some("sed s/=/!=/"));
    assert_eq!(run("b.1.x.y\na\n", program, 1, &settings), ["a!, \nb.1!, x.y\n"]);
    assert_eq!(run("b.1.x.y\na\n", cat(), 0, &settings), ["b.1, x.y\na, \n"]);
}

#[test]
fn output_is_compressed_with_each_codec() {
    let text = "line\n".repeat(30_000);
    let place = Place::new(&[("a", text.as_bytes())]);
    for (codec, suffix) in [
        ("DefaultCodec", "deflate"),
        ("gzip", "gz"),
        ("bzip2", "bz2"),
        ("zstd", "zst"),
        ("snappy", "snappy"),
        ("lz4", "lz4"),
    ] {
        let status = place.succeed(job(&place, cat(), 0, &[(Compress, "true"), (Codec, codec)]));
        assert!(status.counters.get("task", "output_bytes") < 10_000, "{codec}");
        assert!(files(&place)[&format!("part-m-00000.{suffix}")] == text, "{codec}");
    }
    assert_eq!(run("a\n", cat(), 3, &[(Compress, "true"), (Parts, "nonempty")]), ["a\t\n"]);
}

#[test]
fn aggregate_has_hadoops_functions() {
    let lines = |function| [3, 10, 3].map(|it| format!("{function}:k\t{it}\n")).concat().repeat(10);
    let functions = [
        "DoubleValueSum",
        "LongValueMax",
        "LongValueMin",
        "LongValueSum",
        "StringValueMax",
        "StringValueMin",
        "UniqValueCount",
        "ValueHistogram",
    ];
    let results = ["160.0", "10", "3", "160", "3", "10", "2", "2\t10\t20\t20\t15.0\t5.0"];
    let found = run(&functions.map(lines).concat(), cat(), 1, &[(Aggregate, "true")]);
    assert_eq!(found, [results.map(|it| format!("k\t{it}\n")).concat()]);
    let place = Place::new(&[("a", b"LongValueSum:k\tmany\n")]);
    assert!(
        place
            .fail(job(&place, cat(), 1, &[(Aggregate, "true")]))
            .contains("\"many\" is not a number")
    );
}

#[test]
#[ignore = "slow: waits until the search is given up"]
fn a_mapper_that_hangs_ends_the_search_for_its_bad_record() {
    let place = Place::new(&[("a", b"bad\n")]);
    let mapper = "if read line; then exit 3; fi; sleep 100000";
    let error = place.fail(job(&place, streaming(mapper, None, None), 0, &[]));
    assert!(error.contains("exit code 3") && !error.contains("at record"), "{error}");
}

#[test]
fn bad_records_are_named_or_skipped_and_kept() {
    let place = Place::new(&[("a", b"1\n2\nbad 3\n4\nbad 5\n")]);
    let mapper =
        "awk '/bad/ { exit 3 } { print; print \"reporter:counter:my,good,1\" >\"/dev/stderr\" }'";
    let job = |settings| job(&place, streaming(mapper, None, None), 0, settings);
    let error = place.fail(job(&[]));
    assert!(error.contains("in/a: at record 3 (byte 4, \"bad 3\")"), "{error}");
    let error = place.fail(job(&[(SkipBadRecords, "1"), (MapAttempts, "1")]));
    assert!(error.contains("\"bad 5\") is one more"), "{error}");
    let status = place.succeed(job(&[(SkipBadRecords, "2")]));
    assert_eq!(Vec::from_iter(files(&place).into_values()), ["bad 3\nbad 5\n", "1\n2\n4\n"]);
    assert_eq!(status.counters.get("my", "good"), 3);
    assert!(warnings(&status)[0].starts_with("2 bad records"));
}

#[test]
fn sort_has_one_order_over_even_parts() {
    let line = |number: i32| format!("x,{number}\n");
    let input: String = (0..300).map(|it| line(it * 7 % 300 - 100)).collect();
    let parts = run(
        &input,
        Program::WordCount,
        3,
        &[(Builtin, "sort"), (KeySeparator, ","), (SortBy, "-k2nr"), (Maps, "4")],
    );
    assert_eq!(parts.concat(), (-100..200).rev().map(line).collect::<String>());
    assert!(parts.iter().all(|part| (80..120).contains(&part.lines().count())));
    let records = [(Builtin, "sort"), (RecordBytes, "2"), (Maps, "4")];
    assert_eq!(run("z\n\0ba\n", Program::WordCount, 2, &records).concat(), "\0ba\nz\n");
}

#[test]
fn no_word_spans_two_records_of_a_fixed_size() {
    assert_eq!(
        run("abcab abc", Program::WordCount, 1, &[(RecordBytes, "3"), (Maps, "2")]),
        ["ab\t1\nabc\t2\n"]
    );
}

#[test]
fn lines_keep_their_order_within_the_folder_of_their_first_field() {
    let input: String = (0..300).map(|it| format!("{}\t{it}\tx\n", ["../a", ""][it % 2])).collect();
    let place = Place::new(&[("a", input.as_bytes())]);
    for (first, folder) in ["..%2Fa", "__HIVE_DEFAULT_PARTITION__"].into_iter().enumerate() {
        place.succeed(job(&place, cat(), 0, &[(OutputFolders, "k")]));
        let expected: String = (first..300).step_by(2).map(|it| format!("{it}\tx\n")).collect();
        assert_eq!(
            fs::read_to_string(place.path(&format!("out/k={folder}/part-m-00000"))).unwrap(),
            expected
        );
    }
}

#[test]
fn index_names_each_file_of_a_word_once() {
    let place = Place::new(&[("a", b"to be\nto\n"), ("b", b"bee to\n")]);
    place.succeed(job(&place, Program::WordCount, 1, &[(Builtin, "index"), (Maps, "5")]));
    assert_eq!(
        files(&place)["part-r-00000"].replace(&place.path("in/"), ""),
        "be\ta\nbee\tb\nto\ta\tb\n"
    );
}

#[test]
fn a_key_with_most_records_is_named() {
    let place = Place::new(&[("a", "null\n".repeat(120_000).as_bytes())]);
    let status = crate::run_local(place.spec(cat()), &Default::default(), |_| {}).unwrap();
    assert!(warnings(&status)[0].starts_with("the key \"null\" has about 11"));
}

#[test]
fn built_in_jobs_see_the_values_of_a_table() {
    let texts = "{\"t\":\"a\\nb\\ta\"}\n{}\n";
    assert_eq!(
        run(texts, Program::WordCount, 1, &[(Table, "jsonl"), (Columns, "t")]),
        ["a\t2\nb\t1\n"]
    );
    let sort = [(Builtin, "sort"), (Table, "csv"), (SortBy, "-k2,2n"), (KeySeparator, ";")];
    for settings in [&sort[..3], &sort] {
        let sorted = run("n;v\na;\"10\"\nb, c;30\nd;2\n", Program::WordCount, 2, settings);
        assert_eq!(sorted, ["n,v\nd,2\n", "n,v\na,10\n\"b, c\",30\n"]);
    }
}

#[test]
fn rows_without_their_headers_need_the_same_columns() {
    let place = Place::new(&[("0", b"\n"), ("1", b"a,b\n1,2\n"), ("2", b"\"a\";b\n3;4\n")]);
    let rows = || job(&place, cat(), 1, &[(Table, "csv"), (Header, "skip")]);
    place.succeed(rows());
    fs::write(place.path("in/3"), "b,a\n6,5\n").unwrap();
    assert!(place.fail(rows()).contains("in/3 has its columns in another order"));
}

#[test]
fn a_carriage_return_can_end_the_line_of_a_command() {
    let program = streaming(r"printf 'a\r\nb\rc\r'", None, None);
    assert_eq!(run("x\n", program, 0, &[(ReturnEndsLine, "true")]), ["a\nb\nc\n"]);
}
