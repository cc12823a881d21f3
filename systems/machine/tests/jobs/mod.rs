//! The examples of `onefold-job` as modules, in jobs on this machine's files.

mod faults;

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::OnceLock;

use onefold_machine::JobEngine;
use onefold_mapreduce::{
    Counters, Demands, InputFormat, JobSpec, JobStatus, LocalOptions, Setting, ShippedFile,
    install_module_engine, local_etag, run_local,
};
use tempfile::TempDir;

use crate::{TARGET, build, run};

#[path = "../../../../crates/job/examples/wordcount.rs"]
mod wordcount;

/// A job from `in` to `out` in a folder of its own.
struct TestJob {
    folder: TempDir,
    spec: JobSpec,
}

impl TestJob {
    fn of(module: &[u8]) -> Self {
        install_module_engine(&JobEngine);
        let folder = tempfile::tempdir().unwrap();
        let path = |name| folder.path().join(name).to_str().unwrap().to_owned();
        let mut spec = JobSpec::of_module("job.wasm", vec![path("in")], path("out"));
        (spec.overwrite, spec.reducers) = (true, Some(1));
        spec.configure(Setting::MapAttempts, "1");
        spec.configure(Setting::ReduceAttempts, "1");
        let mut job = Self { folder, spec };
        job.write("job.wasm", module);
        job.send_along("job.wasm");
        job
    }

    fn example(name: &str) -> Option<Self> {
        static FOLDER: OnceLock<PathBuf> = OnceLock::new();
        let path = || FOLDER.get_or_init(|| build("onefold-job")).join(format!("{name}.wasm"));
        onefold_untested::rust_target(TARGET).then(|| Self::of(&fs::read(path()).unwrap()))
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.folder.path().join(name)).unwrap()
    }

    fn shell(&self, line: &str) {
        run(std::process::Command::new("sh").args(["-ec", line]).current_dir(&self.folder));
    }

    fn send_along(&mut self, name: &str) {
        let path = self.folder.path().join(name);
        self.spec.add_side_file(name, path.to_str().unwrap(), &local_etag(&path).unwrap());
    }

    fn limit_memory(&mut self, bytes: u64) {
        self.spec.set_demands(&Demands { memory_bytes: Some(bytes), ..Demands::default() });
    }

    fn run(&self) -> JobStatus {
        let options = LocalOptions { threads: 1, ..LocalOptions::default() };
        run_local(self.spec.clone(), &options, |_| {}).unwrap()
    }

    #[track_caller]
    fn succeed(&self) -> Counters {
        let status = self.run();
        assert_eq!(status.error, None);
        status.counters
    }

    #[track_caller]
    fn fail(&self, words: &[&str]) {
        let error = self.run().error.expect("it fails");
        assert!(words.iter().all(|it| error.contains(it)), "{words:?}: {error}");
        assert!(!self.folder.path().join("out").exists());
    }
}

#[test]
fn a_module_counts_like_the_native_job_and_like_a_map() {
    let Some(mut job) = TestJob::example("wordcount") else { return };
    let line = |n: u64| format!("w{} é{}\tlonger-than-sixteen-{}\n", n * n % 20_011, n % 7, n % 99);
    let text: String = (0..30_000).map(line).collect();
    job.write("in/plain", &text);
    job.write("in/windows", format!("\u{feff}{}", text.trim_end().replace('\n', "\r\n")));
    job.shell("gzip <in/plain >in/packed.gz");
    (job.spec.reducers, job.spec.split_bytes) = (Some(3), 400_000);
    // The combiner's table fills several times.
    job.limit_memory(4 << 20);
    let counters = job.succeed();

    let parts = [0, 1, 2].map(|part| job.read(&format!("out/part-r-0000{part}")));
    let native = onefold_job::Testing::new(wordcount::job).input("all", text.repeat(3)).reducers(3);
    assert!(native.run().unwrap().parts == parts.clone().map(String::into_bytes));
    let mut counts = BTreeMap::<_, u64>::new();
    text.split_whitespace().for_each(|word| *counts.entry(word).or_default() += 3);
    let mut lines: Vec<_> = parts.iter().flat_map(|part| part.lines()).collect();
    lines.sort_unstable();
    assert!(counts.iter().map(|(word, count)| format!("{word}\t{count}")).eq(lines));
    let counted = ["modules_compiled", "map_input_records", "reduce_input_groups"];
    assert_eq!(
        counted.map(|it| counters.get(Counters::TASK, it)),
        [1, 90_000, counts.len() as u64]
    );
}

#[test]
#[ignore = "slow"]
fn a_table_is_joined_sorted_and_compressed() {
    let Some(mut job) = TestJob::example("top_orders") else { return };
    job.write("in/a.csv", "total;note;city;id\n9.5;\"two\nlines\";Lyon;1\n-7;;Oslo;2\n1;;Ys;3\n");
    job.write("in/b.csv", "id,city,total\n4,Paris,100\n5,Lyon,20\n");
    job.spec.configure(Setting::Table, "csv");
    job.spec.configure(Setting::Columns, "id,city,total");
    job.fail(&["before reading", "no side file cities.tsv"]);

    let cities = "\u{feff}Lyon\tFR\r\nParis\tFR\r\nOslo\tNO".encode_utf16();
    let content = cities.flat_map(u16::to_le_bytes).collect();
    job.spec.files.push(ShippedFile { name: "cities.tsv".to_owned(), content });
    job.spec.environment.insert("top".to_owned(), "two".to_owned());
    job.fail(&["before its first key", r#"the parameter top is "two""#]);
    job.spec.environment.insert("top".to_owned(), "2".to_owned());
    job.spec.reducers = Some(0);
    job.fail(&["needs --reducers 1 or more"]);

    job.spec.reducers = Some(5);
    job.spec.configure(Setting::Compress, "true");
    job.spec.configure(Setting::Codec, "gzip");
    assert_eq!(job.succeed().get("job", "unknown cities"), 1);
    job.shell("gzip -dc out/part-* | sort -s -k1,1 >all");
    assert_eq!(job.read("all"), "FR\t4\t100\nFR\t5\t20\nNO\t2\t-7\n");
}

#[test]
#[ignore = "slow"]
fn one_key_may_have_more_values_than_fit_into_memory() {
    let Some(mut job) = TestJob::example("sums") else { return };
    job.limit_memory(2 << 20);
    job.write("in/a", "7\t1\n".repeat(500_000) + "10\t2\n-3\t4\n");
    job.write("in/b", "7\t-500001\n");
    job.fail(&[r#"at the key "7", job.wasm failed: "#]);
    job.write("in/b", "10\t-3\n");
    job.fail(&[r#"at the key "10""#]);
    job.write("in/b", "");
    job.succeed();
    assert_eq!(job.read("out/part-r-00000"), "-3\t4\n7\t500000\n10\t2\n");
}

#[test]
fn records_are_what_the_input_format_says() {
    let mapped = |choose: fn(&mut JobSpec)| {
        let mut job = TestJob::example("faulty")?;
        job.write("in/a", "z;\r\n\ny");
        job.spec.reducers = Some(0);
        choose(&mut job.spec);
        job.succeed();
        Some(job.read("out/part-m-00000"))
    };
    let Some(lines) = mapped(|_| {}) else { return };
    assert_eq!(lines, "z;\t0\n\t4\ny\t5\n");
    assert_eq!(mapped(|it| it.set_input_format(InputFormat::Raw)).unwrap(), "z;\r\n\ny\t0\n");
    assert_eq!(
        mapped(|it| it.configure(Setting::RecordBytes, "3")).unwrap(),
        "z;\r\t0\n\n\ny\t3\n"
    );
    assert_eq!(
        mapped(|it| it.configure(Setting::RecordDelimiter, ";")).unwrap(),
        "z\t0\n\r\n\ny\t2\n"
    );
}

#[test]
fn a_module_reads_only_what_was_sent_along() {
    let Some(mut job) = TestJob::example("faulty") else { return };
    job.write("lists/inside", "found");
    job.write("outside", "not sent");
    job.shell(r#"ln -s "$PWD/outside" lists/link; tar cf packed -C lists ."#);
    job.send_along("packed");
    job.spec.configure(Setting::Archives, "packed");
    let outside = job.folder.path().join("outside");
    for name in ["packed", "packed/link", "../files.lock", outside.to_str().unwrap()] {
        job.write("in/a", format!("<{name}"));
        job.fail(&["there is no side file"]);
    }
    job.write("in/a", "<packed/inside");
    job.succeed();
    assert!(job.read("out/part-r-00000").ends_with("found\t0\n"));
}
