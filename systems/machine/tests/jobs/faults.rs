//! Modules that fail, exceed a bound, or break the interface.

use std::time::Duration;

use onefold_mapreduce::{Counters, Demands, Setting};

use super::TestJob;

#[test]
#[ignore = "slow"]
fn a_failure_names_its_file_and_record() {
    let cases = [
        ("error", "failed: no good"),
        ("panic", "out of luck"),
        ("trap", "unreachable"),
        ("recurse", "call stack exhausted, in faulty::recurse <"),
        ("grow", "needs more than 16 MiB of memory"),
        ("emit", "more than 1000000 bytes without reading on"),
        ("count", "up to 120 counters"),
        ("loop", "ran for more than 3 s"),
        ("log", "made no progress for 3 s"),
    ];
    for (record, reason) in cases {
        let Some(mut job) = TestJob::example("faulty") else { return };
        job.write("in/a", "fine\n");
        job.write("in/b", format!("{}{record}\nfine\n", "fine\n".repeat(10_000)));
        job.limit_memory(16 << 20);
        job.spec.configure(Setting::ModuleOutputBytes, "1000000");
        match record {
            "loop" => job.spec.set_demands(&Demands { seconds: Some(3), ..Demands::default() }),
            "log" => job.spec.task_timeout = Duration::from_secs(3),
            _ => {}
        }
        job.fail(&[&format!("in/b: at record 10001 (byte 50000, {record:?}), job.wasm "), reason]);
    }
}

#[test]
#[ignore = "slow"]
fn skipped_records_are_kept_and_leave_no_other_trace() {
    let Some(mut job) = TestJob::example("faulty") else { return };
    job.write("in/a", format!("panic\ntrap\n{}error", "fine\n".repeat(10_000)));
    job.write("in/b", "grow\n");
    job.limit_memory(16 << 20);
    job.spec.configure(Setting::SkipBadRecords, "2");
    job.fail(&["at record 10003", "one more than --skip-bad-records allows"]);
    job.spec.configure(Setting::SkipBadRecords, "4");
    job.fail(&["16 MiB of memory"]);
    job.write("in/b", "recurse\nlast\n");
    assert_eq!(job.succeed().get("job", "seen"), 10_001);
    let fine: String = (0..10_000).map(|line| format!("fine\t{}\n", 11 + 5 * line)).collect();
    assert!(job.read("out/part-r-00000") == fine + "last\t8\n");
    assert_eq!(job.read("out/_skipped-m-00000"), "panic\ntrap\nerror\nrecurse\n");
}

#[test]
fn a_resumed_job_keeps_its_finished_maps() {
    let Some(mut job) = TestJob::example("sums") else { return };
    job.write("in/a", "1\t5\n");
    job.write("in/b", "1\t-6\n");
    job.spec.configure(Setting::LinesPerMap, "1");
    job.spec.configure(Setting::Resumable, "true");
    job.fail(&["at the key"]);
    job.write("in/b", "1\t6\n");
    assert_eq!(job.succeed().get(Counters::TASK, "resumed_maps"), 1);
    assert_eq!(job.read("out/part-r-00000"), "1\t11\n");
}

#[test]
fn breaches_of_the_interface_are_explained() {
    let module = r#"(module
        (import "onefold_job_1" "emit" (func $emit (param i32 i32)))
        (import "onefold_job_1" "write" (func $write (param i32 i32)))
        (memory (export "memory") 1)
        (data (i32.const 12) "\07\00\00\00\00\00\00\00\00\00\00\00ok\n")
        (func (export "map") (call $emit (i32.const 0) (i32.const 12)))
        (func (export "reduce") (call $write (i32.const 24) (i32.const 3))))"#;
    let changed = |from, to| {
        let job = TestJob::of(module.replace(from, to).as_bytes());
        job.write("in/a", "line\n");
        job
    };
    let intact = changed("", "");
    intact.succeed();
    assert_eq!(intact.read("out/part-r-00000"), "ok\n");
    let cases = [
        ("(module", "module", "neither a WebAssembly module"),
        ("job_1", "job_2", "this release's interface, onefold_job_1"),
        ("onefold_job_1", "onefold", "it is a service"),
        ("onefold_job_1", "wasi_snapshot_preview1", "jobs have no WASI"),
        (r#""emit""#, r#""read""#, "but that is (i32, i32) -> i32"),
        (r#""map""#, r#""main""#, "does not export `map()`"),
        (r#""map")"#, r#""map") (param i32)"#, "exports `map` as (i32)"),
        (") 1)", ") 20000)", "more than 1024 MiB of memory"),
        ("(data", "(table 2000000 funcref) (data", "table"),
        ("(data", "(func $s unreachable) (start $s) (data", "before reading"),
        ("const 0)", "const -1)", "its memory has only 65536 bytes"),
        ("const 0)", "const 12)", "chose partition 7"),
        ("12)))", "11)))", "ends within a pair"),
        ("const 3)", "const 2)", "without its line feed"),
        ("call $emit", "call $write", "has to `emit`"),
        ("call $write", "call $emit", "has to `write`"),
    ];
    for (from, to, reason) in cases {
        changed(from, to).fail(&["job.wasm", reason]);
    }
}
