//! Real mounts. The system calls are made by the Python tests in `tests/mount`.

use std::path::Path;

use crate::encrypted::site::Site;
use crate::local_cluster::free_base_port;
use crate::readme::shell;

/// For unittest, which then also finds the modules that are added later.
const ALL_MODULES: &str = "discover";

pub fn has_fuse() -> bool {
    let may_mount = rustix::process::geteuid().is_root() && Path::new("/dev/fuse").exists();
    onefold_untested::require(may_mount, "root and /dev/fuse")
}

fn run_module(module: &str) {
    run_on_buckets(module, "plain");
}

/// The system's own. One that was built for any Linux lacks calls such as `os.copy_file_range`.
const PYTHON: &str = "/usr/bin/python3";

fn run_on_buckets(module: &str, kind: &str) {
    if has_fuse()
        && [PYTHON, "curl", "rsync", "sqlite3"]
            .iter()
            .all(|it| onefold_untested::program(it).is_some())
    {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/mount");
        let command = format!(
            "BUCKET_KIND={kind} BASE_PORT={} {PYTHON} -B -m unittest {module}",
            free_base_port()
        );
        let output = shell(&folder, &command).output().expect("bash");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}

#[test]
#[ignore = "needs root"]
fn mounts_behave_as_a_disk_and_share_files_with_s3() {
    run_module("test_sharing test_tools");
}

#[test]
#[ignore = "needs root"]
fn mounts_that_race_lose_and_invent_nothing() {
    run_module("test_races");
}

#[test]
#[ignore = "needs root"]
fn mounts_outlive_nodes_and_each_other() {
    run_module("test_faults");
}

#[test]
#[ignore = "needs root"]
fn mounts_keep_the_users_of_a_machine_apart() {
    run_module("test_users");
}

#[test]
#[ignore = "needs root"]
fn a_mount_reads_again_from_its_local_disk() {
    run_module("test_cache");
}

#[test]
#[ignore = "needs root"]
fn an_exclusive_mount_is_the_only_writer_and_loses_nothing_closed() {
    run_module("test_exclusive");
}

#[test]
#[ignore = "needs root"]
fn copies_share_bytes_and_puts_keep_modes() {
    run_module("test_copies");
}

#[test]
#[ignore = "needs root"]
fn encrypted_files_behave_as_others() {
    run_on_buckets(ALL_MODULES, "encrypted");
}

#[test]
#[ignore = "needs root"]
fn files_with_versions_behave_as_others() {
    run_on_buckets(ALL_MODULES, "versioned");
}

#[test]
#[ignore = "needs root"]
fn the_quota_of_a_folder_binds_every_writer() {
    run_module("test_quotas");
}

#[test]
#[ignore = "needs root"]
fn a_mount_has_the_rights_of_its_login() {
    if has_fuse() {
        let mut site = Site::new();
        // One mount's clock is five months ahead.
        site.start(1, "--tls --certificate-lifetime 200d");
        site.until("grep 'is ready' n1.log");
        site.must(include_str!("../../../../tests/mount/rights.sh"));
        site.must(include_str!("../../../../tests/mount/links.sh"));
        site.must(include_str!("../../../../tests/mount/members.sh"));
    }
}

#[test]
#[ignore = "needs root"]
fn everyday_work_and_a_build_outlive_killed_nodes() {
    run_module("test_work");
}
