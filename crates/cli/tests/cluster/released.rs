//! What each release wrote opens whole, and what it printed for programs is still printed.

use std::process::Command;

use crate::local_cluster::free_base_port;

fn check(script: &str, flags: &[&str]) {
    let Some(python) = onefold_untested::program("python3") else { return };
    let script = format!("{}/../../tests/released/{script}", env!("CARGO_MANIFEST_DIR"));
    let output = Command::new(python)
        .args(["-B", &script, crate::local_cluster::program_path()])
        .arg(format!("--base-port={}", free_base_port()))
        .args(flags)
        .output()
        .expect("Python starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
#[ignore = "slow"]
fn the_data_of_level_1_is_read_back_from_every_node() {
    check("level1.py", &[]);
}

#[test]
#[ignore = "slow"]
fn the_encrypted_nodes_and_the_backups_of_level_2_are_read_back() {
    check("level2.py", &[]);
}

#[test]
#[ignore = "slow"]
fn the_seven_nodes_and_the_backups_of_level_3_are_read_back() {
    check("level3.py", &[]);
}

#[test]
#[ignore = "needs root"]
fn the_tree_that_a_mount_wrote_at_level_3_is_read_back() {
    check("level3.py", &["--mount"]);
}

#[test]
#[ignore = "slow"]
fn the_last_backup_of_level_4_is_read_back() {
    check("level4.py", &["--only-backup"]);
}

#[test]
#[ignore = "needs root"]
fn the_six_nodes_the_standby_and_the_mounted_trees_of_level_4_are_read_back() {
    check("level4.py", &["--mount"]);
}

#[test]
fn every_json_field_and_metric_of_a_release_is_kept() {
    check("interface.py", &[]);
}

#[test]
fn every_exit_code_route_and_counter_of_a_release_is_kept() {
    check("behaviour.py", &[]);
}
