//! What protects a bucket holds at every node from the moment at which it is acknowledged.

use std::process::Command;

use bytes::Bytes;
use onefold_client::Client;
use onefold_files::{CreateOptions, FinishOptions};
use onefold_hypervisor::simulated;

use crate::local_cluster::LocalCluster;
use crate::planned::ask;

/// Each round is one chance for a node to answer by what it knew a moment before.
const ROUNDS: usize = 6;

const ENCRYPTION: &str = "<ServerSideEncryptionConfiguration><Rule>\
    <ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>\
    </ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";

const BLOCK: &str = "<PublicAccessBlockConfiguration>\
    <RestrictPublicBuckets>true</RestrictPublicBuckets></PublicAccessBlockConfiguration>";

/// A signed request that has to succeed; the headers of its answer.
fn signed(curl: &str, method: &str, url: &str, body: &str) -> String {
    let output = Command::new(curl)
        .args(["-sSi", "--fail-with-body", "--aws-sigv4", "aws:amz:us-east-1:s3"])
        .args(["-u", "onefold:onefold-secret", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"])
        .args(["-X", method, "--data-binary", body, &format!("http://{url}")])
        .output()
        .expect("curl starts");
    let answer = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{method} {url}: {answer}");
    answer
}

#[simulated]
#[test]
fn the_next_request_at_any_node_heeds_a_setting() {
    let Some(curl) = onefold_untested::program("/usr/bin/curl") else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start(folder.path(), 3);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let _entered = runtime.enter();
    for round in 0..ROUNDS {
        let (here, there) = (&cluster.nodes[round % 3].s3, &cluster.nodes[(round + 1) % 3]);
        let bucket = format!("bucket-{round}");
        let set = |setting: &str, body: &str| {
            signed(&curl, "PUT", &format!("{here}/{bucket}?{setting}="), body)
        };
        let anonymous = || {
            let answer = ask(&there.s3, &format!("GET /{bucket}/first"), "");
            answer.expect("the node answers").0
        };
        signed(&curl, "PUT", &format!("{here}/{bucket}"), "");
        signed(&curl, "PUT", &format!("{}/{bucket}/first", there.s3), "plain");

        set("encryption", ENCRYPTION);
        let client = Client::new(vec![there.peer.clone()]).expect("an address");
        let stored = runtime.block_on(async {
            let mut writer = client.files().create(&bucket, "k", CreateOptions::default()).await?;
            writer.write(Bytes::from_static(b"secret")).await?;
            writer.finish(FinishOptions::default()).await
        });
        assert!(stored.expect("it is stored").attributes.is_encrypted());
        let answer = signed(&curl, "PUT", &format!("{}/{bucket}/second", there.s3), "secret");
        assert!(answer.contains("x-amz-server-side-encryption: AES256"), "{answer}");

        let public = format!(
            r#"{{"Version": "2012-10-17", "Statement": [{{"Effect": "Allow", "Principal": "*",
                "Action": "s3:GetObject", "Resource": "arn:aws:s3:::{bucket}/*"}}]}}"#
        );
        set("policy", &public);
        assert_eq!(anonymous(), "HTTP/1.1 200 OK");
        match round % 2 {
            0 => set("publicAccessBlock", BLOCK),
            _ => signed(&curl, "DELETE", &format!("{here}/{bucket}?policy="), ""),
        };
        assert_eq!(anonymous(), "HTTP/1.1 403 Forbidden");
    }
    cluster.stop();
}
