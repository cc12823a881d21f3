//! `onefold fs import`: from a real MinIO, and from a store that misbehaves.

use std::process::Command;

use crate::encrypted::has;
use crate::encrypted::site::Site;
use crate::etcd_clients::prepared;
use crate::s3_clients::python;

pub const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/clients");
/// The access key is the only source of credentials.
pub const AWS: &str =
    "unset ${!AWS_@}; export HOME=$PWD AWS_EC2_METADATA_DISABLED=true AWS_CA_BUNDLE=n1/tls/ca.pem \
                   AWS_ACCESS_KEY_ID=mover AWS_SECRET_ACCESS_KEY=mover-secret;
                   onefold s3 key create --access-key mover --secret-key mover-secret;";

#[test]
#[ignore = "slow: needs MinIO, of `.ci/tools long`"]
fn minio_is_imported_under_writes_and_boto3_finds_no_difference() {
    let Some(python) = python() else { return };
    if prepared("MinIO", Command::new("minio").arg("--version")) {
        Site::of_three("")
            .must(&format!("{AWS} {python:?} {SCRIPTS}/import_minio.py $S34 https://$S32"));
    }
}

#[test]
#[ignore = "slow"]
fn a_faulty_source_loses_nothing_and_only_administrators_import() {
    if !has(&["curl", "openssl", "python3"]) {
        return;
    }
    let mut site = Site::new();
    site.start(1, "--tls");
    site.until("grep 'is ready' n1.log");
    site.must(&format!(
        "{AWS} python3 {SCRIPTS}/import_faults.py
         copy() {{ onefold \"$@\" fs import s3://new /again --s3-endpoint https://$S31 2>&1; }}
         onefold user add ann --role operator | onefold --login ann login; onefold user grant ann own:bucket/again
         openssl req -x509 -newkey ed25519 -nodes -keyout other.key -out other.pem -subj /CN=other
         (AWS_CA_BUNDLE=other.pem copy || true) | grep 'certificate of .* is refused'
         (copy --login ann || true) | grep 'does not allow'; copy
         /usr/bin/curl -sSf -D - -o good --cacert n1/tls/ca.pem -H origin:https://app.example https://$S31/again/good >head
         grep -i 'allow-origin: https://app.example' head; grep '02 Feb 2020 02:02:02' head"
    ));
}

#[test]
#[ignore = "slow"]
fn an_import_outlasts_an_outage_shows_in_the_status_and_keeps_version_ids() {
    let Some(python) = python() else { return };
    let mut site = Site::new();
    site.start(1, "--tls");
    site.until("grep 'is ready' n1.log");
    site.must(&format!(
        "{AWS} {python:?} {SCRIPTS}/import_versions.py https://$S31
         onefold status >status; grep 'import of s3://old into /kept: finished' status
         onefold user add ann --role operator | onefold --login ann login
         onefold --login ann status >status; test $(grep -c kept status) = 0"
    ));
}
