//! Other people's programs at an encrypted cluster. The libraries for etcd are in `etcd_clients.rs`.

use super::{Site, has};

#[test]
#[ignore = "slow"]
fn boto3_and_rclone_encrypt_objects_as_a_user() {
    let site = Site::for_clients("");
    site.must(
        "onefold user add ann; onefold user grant ann own:bucket/data; onefold fs mkdir /data
         onefold s3 key create --user ann --access-key ann --secret-key ann-secret",
    );
    let key = "unset AWS_CA_BUNDLE; export AWS_ACCESS_KEY_ID=ann AWS_SECRET_ACCESS_KEY=ann-secret AWS_DEFAULT_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true";
    if let Some(python) = crate::s3_clients::python() {
        let script =
            concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/clients/boto3_encrypted.py");
        site.must(&format!("{key}; {python:?} {script:?} n1/tls/ca.pem $S31 $S33"));
    }
    if has(&["rclone"]) {
        site.must(&format!(
            "{key}; mkdir tree; seq 9 >tree/a; seq 900000 >tree/b
             for verb in sync check 'check --download'; do /usr/bin/rclone $verb tree :s3:data/tree --ca-cert n1/tls/ca.pem --s3-env-auth \
               --s3-provider Other --s3-endpoint https://$S32 --s3-server-side-encryption AES256; done"
        ));
    }
}

#[test]
#[ignore = "needs kube-apiserver and prometheus on the PATH; docs/testing.md"]
fn kubernetes_stores_and_prometheus_scrapes() {
    Site::for_clients("").must(
        r#"onefold user add kube | onefold login --login kube; onefold user grant kube write:keyspace/default
           openssl genrsa -out accounts.key; echo token,tester,1,system:masters >tokens; trap 'kill -9 $(jobs -p) || true' EXIT
           kube-apiserver --etcd-servers https://$ETCD1,https://$ETCD2,https://$ETCD3 --etcd-cafile kube.ca.pem --etcd-certfile kube \
             --etcd-keyfile kube --cert-dir . --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --endpoint-reconciler-type none \
             --secure-port ${HTTP4#*:} --token-auth-file tokens --service-account-issuer test \
             --service-account-{,signing-}key-file=accounts.key >kube.log 2>&1 &
           echo "scrape_configs: [{job_name: onefold, scheme: https, scrape_interval: 10s, tls_config: {ca_file: kube.ca.pem},
             static_configs: [{targets: ['$HTTP1', '$HTTP2', '$HTTP3']}]}]" >prometheus.yml
           prometheus --config.file prometheus.yml --storage.tsdb.path series --web.listen-address $S34 >prometheus.log 2>&1 &
           curl -fk --retry 60 --retry-delay 1 --retry-all-errors -H 'Authorization: Bearer token' --json '{"metadata":{"name":"a"}}' \
             https://$HTTP4/api/v1/namespaces/default/configmaps
           onefold kv get /registry/configmaps/default/a | grep -a ConfigMap
           kill -9 %1; SECONDS=0
           until curl -s "http://$S34/api/v1/query?query=sum(up)" | grep '"3"'; do
             [ $SECONDS -lt 120 ] || { curl -s http://$S34/api/v1/targets; exit 1; }; sleep 1
           done"#,
    );
}
