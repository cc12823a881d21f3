//! The demo, on a folder so small that it takes seconds.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::local_cluster::onefold;

fn small_input() -> TempDir {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let text = "one two three two three three\n".repeat(50_000);
    for number in 0..4 {
        std::fs::write(folder.path().join(format!("{number}.txt")), &text).expect("writable");
    }
    folder
}

#[test]
#[ignore = "slow"]
fn the_demo_counts_right_and_its_service_answers_through_the_death_of_its_primary() {
    let folder = small_input();
    let output = onefold()
        .args(["demo", "--input"])
        .arg(folder.path())
        .output()
        .expect("the program starts");
    let (report, messages) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{report}\n{messages}");
    assert!(report.contains("equal to a plain count"), "{report}");
    let line = |word: &str| report.lines().find(|line| line.starts_with(word)).unwrap_or_default();
    assert!(line("killed").contains("primary of the service"), "{report}");
    let answered = line("service").split_whitespace().nth(1).and_then(|it| it.parse::<u64>().ok());
    assert!(answered.is_some_and(|answered| answered > 0), "{report}");
    assert!(line("service").contains("each done once"), "{report}");
}

/// The command lines that name something in this folder.
fn processes_in(folder: &Path) -> Vec<String> {
    let folder = folder.to_str().expect("a plain path");
    let mut found = Vec::new();
    for process in std::fs::read_dir("/proc").expect("Linux has it").flatten() {
        let command = std::fs::read_to_string(process.path().join("cmdline")).unwrap_or_default();
        if command.contains(folder) {
            found.push(command);
        }
    }
    found
}

#[test]
fn a_signal_ends_the_demo_and_leaves_no_node_and_no_folder() {
    let input = small_input();
    // After the step `input:` the nodes are starting; after `cluster:` they serve.
    for (signal, step) in
        [(Signal::TERM, "] input:"), (Signal::TERM, "] cluster:"), (Signal::INT, "] cluster:")]
    {
        let scratch = tempfile::tempdir().expect("a temporary folder");
        let mut demo = onefold()
            .args(["demo", "--input"])
            .arg(input.path())
            .env("TMPDIR", scratch.path())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program starts");
        // Open until the demo has ended, which would otherwise end at a broken pipe.
        let mut lines = BufReader::new(demo.stdout.take().expect("it is piped")).lines();
        let has_reached_step = lines.any(|line| line.expect("it is text").contains(step));
        kill_process(Pid::from_child(&demo), signal).expect("it has not been waited for");
        let output = demo.wait_with_output().expect("it ends");

        let messages = String::from_utf8_lossy(&output.stderr);
        assert!(has_reached_step, "{messages}");
        assert_eq!(output.status.code(), Some(1), "{signal:?} after {step} {messages}");
        assert!(messages.contains("interrupted"), "{messages}");
        assert_eq!(processes_in(scratch.path()), Vec::<String>::new());
        for entry in std::fs::read_dir(scratch.path()).expect("it is readable").flatten() {
            let name = entry.file_name();
            assert!(!name.to_string_lossy().starts_with("onefold-demo-"), "{name:?} is left");
        }
    }
}
