//! `onefold fs export`: to a real MinIO, and to a store that misbehaves.

use std::process::Command;

use crate::encrypted::has;
use crate::encrypted::site::Site;
use crate::etcd_clients::prepared;
use crate::importing::{AWS, SCRIPTS};
use crate::namespace_groups::with_groups;
use crate::readme::must;
use crate::s3_clients::python;

#[test]
#[ignore = "slow: needs MinIO, of `.ci/tools long`"]
fn minio_equals_its_source_although_nodes_die_and_the_bucket_moves() {
    let Some(python) = python() else { return };
    if !prepared("MinIO", Command::new("minio").arg("--version")) {
        return;
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = with_groups(folder.path(), 3, 4);
    let commands = format!(
        "unset ${{!AWS_@}}; export HOME=$PWD AWS_EC2_METADATA_DISABLED=true
         export AWS_ACCESS_KEY_ID=onefold AWS_SECRET_ACCESS_KEY=onefold-secret ONEFOLD_ENDPOINT={}
         {python:?} {SCRIPTS}/export_minio.py 127.0.0.1:{} http://{} {:?}",
        cluster.endpoints(),
        cluster.base_port() + 60,
        cluster.nodes[0].s3,
        cluster.data_dir(),
    );
    must(&cluster, folder.path(), &commands);
}

#[test]
#[ignore = "slow"]
fn a_faulty_target_loses_nothing_and_a_reader_exports_what_it_may_read() {
    if !has(&["python3"]) {
        return;
    }
    let mut site = Site::new();
    site.start(1, "--tls");
    site.until("grep 'is ready' n1.log");
    site.must(&format!(
        "{AWS} onefold user add ann | onefold --login ann login
         python3 {SCRIPTS}/export_faults.py https://$S31"
    ));
}
