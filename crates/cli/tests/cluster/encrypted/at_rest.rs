//! What a thief finds in a data directory.

use super::{S3, Site, has};
use onefold_hypervisor::simulated;

#[simulated]
#[test]
fn a_node_with_a_key_leaves_neither_data_nor_names_on_its_disk() {
    let mut site = Site::new();
    let start = |flags| Site::start_command(1, flags);
    site.must("for key in one two; do head -c 32 /dev/urandom | base64 >$key; done; chmod 644 one");
    site.refuses(&start("--encryption-key-file one"), "chmod");
    site.refuses(&start("--encryption-key-command 'echo password'"), "is not a key");
    site.refuses(&start("--encryption-key-command false"), "failed");
    site.must("chmod 600 one two");
    site.start(1, "--tls --encryption-key-file one --job-sandbox relaxed");
    site.until("grep 'is ready' n1.log");
    site.must(
        "onefold kv put TOPSECRET-key TOPSECRET-value; onefold kv snapshot save saved; grep TOPSECRET saved
         seq -f 'TOPSECRET%g' 200000 >large; onefold fs mkdir /data; onefold fs put large /data/TOPSECRET-name
         onefold mr run --mapper 'echo TOPSECRET >&2; cat' --reducer 'sleep 3; wc -l' --reducers 1 -i /data/TOPSECRET-name --output /data/out &
         until [ -n \"$(find n1 -name fetched)\" ] || ! kill -0 $!; do sleep 0.1; done
         [ -z \"$(grep -rls TOPSECRET n1)\" ]; wait $!; onefold fs cat /data/out/part-r-00000 | grep 200000",
    );
    site.kill(1);
    site.must("absent -rE 'TOPSECRET|PRIVATE KEY|secret_key' n1");
    site.refuses(&start(""), "is encrypted");
    site.refuses(&start("--encryption-key-file two"), "does not open");
    site.must("echo damage >n1/data.key");
    site.start(1, "--encryption-key-command 'cat two' --old-encryption-key-file one");
    site.until("onefold kv get TOPSECRET-key | grep TOPSECRET-value");
    site.kill(1);
    site.refuses(&start("--encryption-key-file one"), "does not open");
    site.start(1, "--encryption-key-file two");
    site.until("onefold fs cat /data/TOPSECRET-name | cmp - large");
    site.must("onefold mr logs job-000001 | grep TOPSECRET");
}

#[cfg(target_os = "linux")]
#[simulated]
#[test]
fn the_root_login_of_a_node_with_a_key_is_renewed_and_ends_with_the_process() {
    let mut site = Site::new();
    site.must("(umask 077; head -c 32 /dev/urandom >key)");
    site.start(1, "--tls --encryption-key-file key --certificate-lifetime 30s");
    site.until("grep 'is ready' n1.log");
    site.must("onefold kv put a 1; cp n1/tls/admin.pem first");
    site.until("differ first n1/tls/admin.pem");
    site.must("onefold kv put a 2; [ -e $(readlink n1/tls/admin.pem) ]");
    site.kill(1);
    site.must("[ ! -e $(readlink n1/tls/admin.pem) ]");

    // What an earlier release left behind goes at the next start.
    site.must("cp first onefold-login-left; ln -sf $PWD/onefold-login-left n1/tls/admin.pem");
    site.start(1, "--encryption-key-file key");
    site.until("grep 'is ready' n1.log");
    site.must("[ ! -e onefold-login-left ]; onefold kv get a | grep 2");
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_running_cluster_gets_encrypted_objects_and_an_encrypted_node() {
    if !has(&["curl"]) {
        return;
    }
    let mut site = Site::of_three("");
    site.must(&format!(
        "{S3} onefold s3 key create --access-key all --secret-key all-secret; s3 all PUT data
         s3 all PUT 'data?encryption=' -d '<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
           <SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>'
         seq -f 'TOPSECRET %g' 200000 >large; s3 all PUT data/a -T large; onefold fs put large /data/b
         onefold fs cat /data/a | cmp - large; s3 all GET data/b | cmp - large; onefold fs stat /data/b | grep SSE-S3
         onefold mr run wordcount --reducers 1 /data/ /data/out; onefold fs cat /data/out/part-r-00000 | grep TOPSECRET.400000
         onefold kv put colour ultramarine; (umask 077; head -c 32 /dev/urandom >key); absent -r TOPSECRET n?/{{chunks,log,table}}"
    ));
    site.must(
        "echo TOPSECRET more | tee -a large | onefold fs append /data/a; onefold fs cat /data/a | cmp - large
         onefold mr run wordcount --reducers 1 /data/a /data/again; onefold fs cat /data/again/part-r-00000 | grep TOPSECRET.200001
         absent -r TOPSECRET n?/{chunks,log,table}",
    );
    site.kill(3);
    site.refuses(&Site::start_command(3, "--encryption-key-file key"), "--renew");
    site.until("onefold node repair --renew --data-dir n3");
    site.must("rm -r n3/set-aside");
    site.start(3, "--encryption-key-file key");
    site.until("grep 'is ready' n3.log; onefold --endpoint $PEER3 --login n3/tls/admin.pem kv get colour | grep ultramarine");
    site.must("absent -rE 'ultramarine|PRIVATE KEY' n3");
    // While the node's former self is a voter too, the other two are no majority without it.
    site.until("onefold node list --all | grep removed");
    // No login is left of it, so its key has to open the way to the others.
    site.kill(3);
    site.until("onefold node repair --renew --data-dir n3 --encryption-key-file key");
}
