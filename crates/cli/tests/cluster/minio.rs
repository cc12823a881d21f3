//! What people who come from MinIO bring along: its clients, a compose file, and nginx.

use std::process::Command;

use crate::encrypted::site::Site;
use crate::etcd_clients::{prepared, scripts};

const CURL: &str = "curl -sS --fail-with-body --aws-sigv4 aws:amz:us-east-1:s3 -H x-amz-content-sha256:UNSIGNED-PAYLOAD";

fn started(site: &mut Site, flags: &str) {
    site.start(1, flags);
    site.until("grep 'is ready' n1.log");
}

/// Fetches a client, and runs its script of `tests/clients/minio` against a node.
fn drive(client: &str, fetch: &str, run: &str) {
    let mut site = Site::new();
    site.must(&format!("cp {:?}/* .", scripts("minio")));
    if prepared(client, Command::new("sh").args(["-c", fetch]).current_dir(site.path(""))) {
        started(&mut site, "--s3-key onefold:onefold-secret");
        site.must(&format!("AWS_EC2_METADATA_DISABLED=true timeout 600 {run} $S31"));
    }
}

#[test]
#[ignore = "slow: fetches the SDK"]
fn the_sdk_for_python() {
    let fetch = "python3 -m venv venv && venv/bin/pip install --no-compile -r requirements.txt";
    drive("MinIO's SDK for Python", fetch, "venv/bin/python calls.py");
}

#[test]
#[ignore = "slow: fetches the SDK"]
fn the_sdk_for_javascript() {
    drive(
        "MinIO's SDK for JavaScript",
        "npm install --no-audit --ignore-scripts",
        "node calls.mjs",
    );
}

#[test]
#[ignore = "slow: fetches Maven's plugins and the SDK"]
fn the_sdk_for_java() {
    let fetch = "mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath -Dmdep.outputFile=paths";
    drive("MinIO's SDK for Java", fetch, "java -ea -cp \"$(<paths)\" Calls.java");
}

#[test]
#[ignore = "slow: needs mc, of `.ci/tools long`"]
fn mc() {
    drive("MinIO's mc", "mc --version | grep MinIO", "bash mc.sh");
}

#[test]
#[ignore = "slow: needs nginx, of `.ci/tools long`"]
fn the_page_on_proxies_runs_as_it_stands() {
    if !prepared("nginx", Command::new("nginx").arg("-v")) {
        return;
    }
    let mut site = Site::new();
    started(&mut site, "--s3-key app:app-secret --s3-bucket shelf");
    let page = include_str!("../../../../docs/s3/proxy.md");
    let configuration = page.split("```").find_map(|it| it.strip_prefix("nginx")).expect("a block");
    std::fs::write(site.path("page.conf"), configuration).expect("writable");
    site.must(&format!(
        r#"sed "s/127.0.0.1:9000/$S31/; s/8443/$S32/" page.conf >nginx.conf
           openssl req -x509 -newkey ed25519 -nodes -keyout key.pem -out cert.pem \
               -subj /CN=proxy -addext subjectAltName=IP:127.0.0.1
           nginx -c "$PWD/nginx.conf" -g "user $(id -un) $(id -gn); pid $PWD/nginx.pid;"; trap 'kill $(<nginx.pid)' EXIT
           s3() {{ {CURL} -u app:app-secret --cacert cert.pem "$@"; }}
           s3 -X PUT "http://$S31/shelf?policy=" -d '{{"Statement": {{"Effect": "Allow", "Principal": "*",
               "Action": "s3:GetObject", "Resource": "arn:aws:s3:::shelf/*",
               "Condition": {{"Bool": {{"aws:SecureTransport": true}}, "IpAddress": {{"aws:SourceIp": "127.0.0.7"}}}}}}}}'
           head -c 3000000 /dev/urandom >large; url=https://$S32/shelf/a//b%20c
           s3 -T large -H x-amz-meta-a_b:c $url
           curl -sS --cacert cert.pem --interface 127.0.0.7 $url | cmp large
           curl -sS --cacert cert.pem $url | grep AccessDenied"#
    ));
}

#[test]
fn declared_buckets_and_keys_are_there_when_the_node_is_ready() {
    let Some(_) = onefold_untested::program("/usr/bin/curl") else { return };
    let mut site = Site::new();
    let put = |secret| format!("{CURL} -u a.b@c:{secret} -T n1.log http://$S31/logs/first");
    started(&mut site, "--s3-key a.b@c:first-secret --s3-bucket logs,site:versioned");
    site.must(&put("first-secret"));
    started(&mut site, "--s3-key a.b@c:second-secret --s3-bucket logs");
    site.must(&put("second-secret"));
    site.refuses(&put("first-secret"), "SignatureDoesNotMatch");
    site.refuses(&Site::start_command(2, "--s3-key hunter2"), "--s3-key: write a key as");
}
