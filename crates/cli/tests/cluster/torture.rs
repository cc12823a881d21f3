//! A cluster under faults, and the histories of its clients.

use std::path::Path;
use std::process::Output;

use serde_json::{Value, json};

use crate::local_cluster::{free_base_port, onefold};

/// Runs the verb in a folder. No test depends on how fast this machine is.
fn run(folder: &Path, flags: &str) -> Output {
    onefold()
        .args(["torture", "--seed", "5", "--liveness-seconds", "120", "--output", "json"])
        .args(flags.split(' '))
        .args(["--base-port", &free_base_port().to_string(), "--data-dir"])
        .arg(folder.join("data"))
        .output()
        .expect("the program starts")
}

fn report(output: &Output, code: i32) -> Value {
    let (report, messages) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(code), "{report}\n{messages}");
    serde_json::from_str(&report).unwrap_or_else(|_| panic!("no report: {messages}"))
}

/// The report of a run that found nothing, although there was something at each of these places.
fn clean_run(flags: &str, looked_at: &[&str]) -> Value {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let report = report(&run(folder.path(), flags), 0);
    assert_eq!((&report["violations"], &report["ended"]), (&json!([]), &json!([])));
    for place in looked_at {
        let count = report.pointer(place).and_then(Value::as_u64);
        assert!(count.is_some_and(|count| count > 0), "nothing at {place}: {report}");
    }
    report
}

const ALL_SYSTEMS: [&str; 11] = [
    "/looked/answered",
    "/looked/revisions",
    "/looked/register_operations",
    "/looked/watch_events",
    "/looked/lease_ends",
    "/checked/s3/puts",
    "/checked/s3/objects read back",
    "/checked/appends/records acknowledged",
    "/checked/jobs/results compared",
    "/services/pair/acknowledged",
    "/services/durable/acknowledged",
];

#[test]
#[ignore = "slow"]
fn clients_of_all_systems_see_nothing_wrong_under_kills_and_partitions() {
    let report = clean_run("--seconds 20 --faults kill,partition", &ALL_SYSTEMS);
    assert_eq!(report["looked"]["copies"], 3);
    assert!(
        report["faults"]["kill"].is_u64() && report["faults"]["partition"].is_u64(),
        "{report}"
    );
    // After the faults, and during an outage.
    assert_eq!(report["liveness"]["checks"], 2);
}

#[test]
#[ignore = "takes a minute on the real clock"]
fn a_ledger_that_runs_as_a_service_loses_and_doubles_nothing() {
    for flags in [
        "--service pair --faults kill,pause,partition",
        "--service durable --faults kill,restart-all,partition --encrypted",
    ] {
        let looked_at = ["/ledger/acknowledged", "/ledger/repeated", "/ledger/looks"];
        let report = clean_run(&format!("--seconds 12 {flags}"), &looked_at);
        let ledger = &report["ledger"];
        assert!(ledger["listed"].as_u64() >= ledger["acknowledged"].as_u64(), "{report}");
        assert_eq!(ledger["losses_allowed"], 0);
        assert!(report["faults"].as_object().is_some_and(|faults| !faults.is_empty()), "{report}");
    }
}

#[test]
#[ignore = "takes a minute on the real clock"]
fn versions_rights_and_copies_outlast_failing_syncs_and_slow_disks() {
    let flags = "--seconds 12 --workloads keyspace,versions,rights,backups,standby \
                 --faults fail-sync,slow-disk";
    let looked_at = [
        "/faults/fail-sync",
        "/checked/keyspace/operations",
        "/checked/versions/locked versions",
        "/checked/rights/denied",
        "/checked/backups/restored",
        "/checked/standby/objects compared",
        "/checked/standby/switches",
        "/checked/standby/promotions",
    ];
    clean_run(flags, &looked_at);
}

#[test]
#[ignore = "takes a minute on the real clock"]
fn an_encrypted_cluster_serves_its_limited_users_through_wrong_clocks() {
    let flags =
        "--seconds 12 --encrypted --workloads versions,rights --faults kill,wrong-clock-all";
    let looked_at =
        ["/faults/wrong-clock-all", "/checked/versions/locked versions", "/checked/rights/denied"];
    clean_run(flags, &looked_at);
}

#[test]
#[ignore = "takes two minutes"]
fn an_encrypted_cluster_grows_and_shrinks_under_load() {
    let report = clean_run("--seconds 60 --encrypted --faults grow,shrink,kill", &ALL_SYSTEMS);
    assert!(report["faults"]["grow"].is_u64(), "{report}");
}

#[test]
#[ignore = "needs root, to mount a file system for each node"]
fn power_cuts_lose_nothing_while_logs_begin_new_segments() {
    let report = clean_run("--seconds 90 --faults power-cut,power-cut-all", &ALL_SYSTEMS);
    assert!(report["log_segments"].as_u64() > Some(1), "{report}");
}

#[test]
fn a_node_from_another_program_that_does_not_come_back_is_a_violation() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    // A shell writes it: this process must not hold open for writing what another one executes.
    let script = format!(
        "#!/bin/sh\n[ ! -d \"$3\" ] || {{ echo 'error: only once' >&2; exit 1; }}\nexec '{}' \"$@\"",
        crate::local_cluster::program_path()
    );
    let program = folder.path().join("once");
    let mut write = std::process::Command::new("sh");
    write.args(["-c", r#"printf '%s\n' "$1" >"$0" && chmod +x "$0""#]).arg(&program).arg(script);
    assert!(write.status().expect("a shell").success());
    let flags =
        format!("--nodes 1 --workloads kv --faults kill --node-program {}", program.display());
    assert_eq!(report(&run(folder.path(), &flags), 1)["ended"], json!([[1, "only once"]]));
}

#[test]
fn what_cannot_be_tortured_is_refused() {
    for (flags, words) in [
        ("--service pair --faults kill,restart-all", "survive restart-all; give --service durable"),
        ("--workloads kv,durable --nodes 2", "a service needs 3 nodes"),
        ("--faults shrink", "add grow to --faults"),
        ("--resize 12,2", "with --resize the cluster has 3 to 16 nodes"),
        ("--resize 5 --faults kill,grow", "take grow and shrink out of --faults"),
        ("--faults fill-all", "give --workloads without jobs"),
        ("--faults boot-unmounted --nodes 1", "boot-unmounted needs 3 nodes or more"),
        ("--node-program /nowhere/onefold", "--node-program /nowhere/onefold cannot be used"),
        ("--older-program /nowhere/onefold", "--older-program /nowhere/onefold cannot be used"),
    ] {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let output = run(folder.path(), flags);
        assert_eq!(output.status.code(), Some(1), "{flags}");
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(message.contains(words), "{message}");
    }
}

#[test]
fn a_folder_that_holds_something_is_not_tortured() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    std::fs::write(folder.path().join("mine"), "precious").expect("writable");
    let output =
        onefold().args(["torture", "--data-dir"]).arg(folder.path()).output().expect("it starts");
    assert_eq!(output.status.code(), Some(1));
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(message.contains("is not empty; choose another --data-dir"), "{message}");
}
