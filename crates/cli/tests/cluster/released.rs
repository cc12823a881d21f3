//! What the last release wrote opens whole.

use std::process::Command;

use crate::local_cluster::{client_program, free_base_port};

#[test]
fn the_data_of_the_last_release_is_read_back_from_every_node() {
    let Some(python) = client_program("/usr/bin/python3", "python3") else { return };
    let check = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/check.py");
    let output = Command::new(python)
        .args(["-B", check, env!("CARGO_BIN_EXE_onefold")])
        .arg(format!("--base-port={}", free_base_port()))
        .output()
        .expect("Python starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
