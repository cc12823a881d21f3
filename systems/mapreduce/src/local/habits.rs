//! Tests of what users expect of jobs over local files.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::symlink;
use std::path::Path;

use bytes::Bytes;
use regex::Regex;

use super::files::local_etag;
use super::tests::{Place, streaming};
use crate::{JobSpec, MapReduceError, Program, ShippedFile};

#[test]
fn a_result_is_replaced_by_a_whole_one_or_not_at_all() {
    let place = Place::new(&[("a", b"x x\n"), ("b", b"y\n")]);
    let mut spec = place.spec(Program::WordCount);
    spec.overwrite = true;
    place.succeed(spec.clone());
    let first = place.sorted_output();
    assert_eq!(first, ["x\t2", "y\t1"]);

    let typo = JobSpec { program: streaming("ctu -f1", None, None), ..spec.clone() };
    place.fail(typo);
    assert_eq!(place.sorted_output(), first);

    for within in ["out", "out/part-*", "out/part-r-00000", "in/../out"] {
        let input = vec![place.path(within)];
        let refused = place.run(JobSpec { input, ..spec.clone() });
        assert!(matches!(refused, Err(MapReduceError::Invalid { .. })), "{within}: {refused:?}");
        assert_eq!(place.sorted_output(), first);
    }

    // Its own result is no input, wherever it lies.
    let below = place.path("in/counts");
    for _ in 0..2 {
        let spec = JobSpec { output: below.clone(), ..spec.clone() };
        place.run(spec).expect("a job that can run");
        let parts = (0..3).map(|part| format!("{below}/part-r-{part:05}"));
        let text: String = parts.map(|part| fs::read_to_string(part).expect("a part")).collect();
        let mut lines: Vec<&str> = text.lines().collect();
        lines.sort_unstable();
        assert_eq!(lines, first);
    }
}

#[test]
fn bookkeeping_is_no_input_unless_it_is_named() {
    let place = Place::new(&[
        ("sales", b"a\n"),
        ("._sales", b"b\n"),
        ("_logs/x", b"c\n"),
        ("deep/.x.crc", b"d\n"),
        ("deep/_late", b"e\n"),
    ]);
    let run = |input: &str| {
        let mut spec = place.spec(Program::WordCount);
        (spec.input, spec.overwrite) = (vec![place.path(input)], true);
        place.succeed(spec);
        place.sorted_output()
    };
    assert_eq!(run("in"), ["a\t1"]);
    assert_eq!(run("in/_logs"), ["c\t1"]);
    assert_eq!(run("in/*/.x*"), ["d\t1"]);
    let mut spec = place.spec(Program::WordCount);
    (spec.input, spec.overwrite) = (vec![place.path("in/deep")], true);
    let error = place.run(spec).expect_err("nothing to read").to_string();
    assert!(error.contains("begin with . or _"), "{error}");
}

#[test]
fn linked_folders_are_read_once() {
    let place = Place::new(&[("2024/x", b"a\n"), ("plain", b"b\n")]);
    fs::create_dir(place.path("elsewhere")).expect("a folder");
    fs::write(place.path("elsewhere/y"), "c\n").expect("a file");
    symlink(place.path("elsewhere"), place.path("in/linked")).expect("a link");
    symlink("2024", place.path("in/1-latest")).expect("a link");
    symlink("..", place.path("in/2024/circle")).expect("a link");
    symlink("nowhere", place.path("in/broken")).expect("a link");
    let spec = place.spec(Program::WordCount);
    super::run_local(spec, &super::LocalOptions::default(), |_| {}).expect("a job that can run");
    assert_eq!(place.sorted_output(), ["a\t1", "b\t1", "c\t1"]);
}

#[test]
fn a_file_that_grows_is_read_as_it_was_and_a_replaced_one_is_refused() {
    let place = Place::new(&[("log", b"one\ntwo\n")]);
    let log = place.path("in/log");
    let append = |path: &str, text: &str| {
        let mut file = File::options().append(true).open(path).expect("the log");
        file.write_all(text.as_bytes()).expect("written");
    };
    let mut spec = place.spec(Program::WordCount);
    spec.program = streaming(&format!("echo three >> {log}; cat"), None, None);
    place.succeed(spec.clone());
    assert_eq!(place.sorted_output(), ["one\t", "two\t"]);

    let etag = local_etag(Path::new(&log)).expect("a file");
    append(&log, "four\n");
    let files = super::files::DiskFiles { temporary: place.folder.path().to_owned() };
    let open = || {
        use crate::attempt::TaskFiles;
        let (file, etag) = (log.clone(), etag.clone());
        let range = crate::api::FileRange { file, etag, offset: 0, length: 100 };
        files.open(&range).map(|file| file.size())
    };
    assert_eq!(open().expect("it only grew"), 14);
    fs::write(&log, "something else, and longer than before\n").expect("written");
    let error = open().expect_err("it was replaced").to_string();
    assert!(error.contains("was changed while the job ran"), "{error}");
}

#[test]
fn words_of_every_script_are_those_of_a_regular_expression() {
    let text = "мир и труд; Größe, ΚΑΙ θάλασσα! e\u{301}te\u{301} हिन्दी भाषा don't ١٢٣ 海はひろい_x \
                a\u{200d}b 𝒳𝒴 \u{3000}end\u{2014}dash straße_2 ";
    let text = text.repeat(300);
    let place = Place::new(&[("a", text.as_bytes())]);
    place.succeed(place.spec(Program::WordCount));
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for word in Regex::new(r"\w+").expect("a pattern").find_iter(&text) {
        *counts.entry(word.as_str()).or_default() += 1;
    }
    let expected: Vec<String> =
        counts.iter().map(|(word, count)| format!("{word}\t{count}")).collect();
    assert_eq!(place.sorted_output(), expected);
}

#[test]
fn what_goes_along_is_found_by_its_name() {
    let place = Place::new(&[("a", b"2\n")]);
    let script = |content: &'static str| ShippedFile {
        name: "join.sh".to_owned(),
        content: Bytes::from_static(content.as_bytes()),
    };
    let table = place.path("in/_table");
    fs::write(&table, "1\tone\n2\ttwo\n").expect("a file");
    let mut spec = place.spec(streaming("join.sh", None, Some("grep nothing")));
    spec.files = vec![script("#!/bin/sh\r\ngrep -w -f - table | cut -f2\r\n")];
    spec.add_side_file("table", &table, &local_etag(Path::new(&table)).expect("a file"));
    (spec.overwrite, spec.reducers) = (true, Some(1));
    place.succeed(spec.clone());
    assert_eq!(place.sorted_output(), Vec::<String>::new(), "no match is no failure");
    spec.program = streaming("join.sh", None, None);
    place.succeed(spec.clone());
    assert_eq!(place.sorted_output(), ["two\t"]);

    spec.files = vec![script("import sys\n")];
    let error = place.fail(spec);
    assert!(error.contains("the first line of join.sh does not say what runs it"), "{error}");
}
