//! SSE-KMS: named keys in the cluster and in Vault, for every way to a file.

use std::io::Read;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use onefold_client::kv::DeleteRangeRequest;

use crate::encrypted::has;
use crate::encrypted::site::Site;
use crate::etcd_clients::prepared;
use crate::images::{reach, refuses};
use crate::importing::{AWS, SCRIPTS};
use crate::local_cluster::LocalCluster;
use crate::readme::must;
use crate::s3_clients::python;
use crate::standby::{caught_up, follow, record_level, until};

/// `s3 USER METHOD PATH ARGUMENTS` is curl. `put PATH KEY ARGUMENTS` puts under a named key, and
/// `encrypt BUCKET KEY` sets a default. `refused CODE COMMAND` expects that error.
const FUNCTIONS: &str = r#"
    s3() { /usr/bin/python3 $scripts/signed_curl.py $1 $1-secret $2 "$url/$3" ${ca:+--cacert $ca} "${@:4}"; }
    put() { s3 all PUT $1 -H x-amz-server-side-encryption:aws:kms -H x-amz-server-side-encryption-aws-kms-key-id:$2 "${@:3}"; }
    encrypt() {
        rule="<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>$2</KMSMasterKeyID>"
        rule="<Rule><ApplyServerSideEncryptionByDefault>$rule</ApplyServerSideEncryptionByDefault></Rule>"
        s3 all PUT "$1?encryption=" -d "<ServerSideEncryptionConfiguration>$rule</ServerSideEncryptionConfiguration>"
    }
    refused() { if "${@:2}" >said 2>&1; then echo "taken: ${*:2}" >&2; exit 1; fi; grep -a "$1" said || { cat said >&2; exit 1; }; };"#;

const SET_UP: &str =
    "onefold s3 key create --access-key all --secret-key all-secret; onefold fs mkdir /data
    seq -f 'TOPSECRET %g' 200000 >large";

/// Commands for node 2 of a [`Site`].
fn script(commands: &str) -> String {
    format!("scripts={SCRIPTS} url=https://$S32 ca=n1/tls/ca.pem; {FUNCTIONS} {commands}")
}

fn plain_script(cluster: &LocalCluster, commands: &str) -> String {
    format!("scripts={SCRIPTS} url=http://{} ca=; {FUNCTIONS} {commands}", cluster.nodes[0].s3)
}

/// A process that ends with the test.
struct Server(Child);

impl Server {
    /// `clients/vault.py`.
    fn mock_vault(folder: &Path) -> Self {
        let mut command = Command::new("/usr/bin/python3");
        command.args(["-c", include_str!("clients/vault.py")]).current_dir(folder);
        let process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut server = Self(process.expect("Python starts"));
        let output = server.0.stdout.as_mut().expect("a pipe");
        output.read_exact(&mut [0]).expect("it listens");
        server
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

#[test]
#[ignore = "slow"]
fn a_named_key_holds_for_s3_for_fs_and_for_jobs() {
    if !has(&["curl", "python3"]) {
        return;
    }
    let site = Site::of_three("");
    site.must(SET_UP);
    site.must(&script(
        r#"refused KMS.NotFoundException encrypt data ledger; onefold s3 kms create ledger; encrypt data ledger
           s3 all PUT data/in/a -T large -D head; grep -i 'kms-key-id: ledger' head
           onefold s3 kms rotate ledger; onefold fs put large /data/in/b; onefold s3 kms list | grep 'ledger.*enabled.* 2 '
           onefold fs cat /data/in/a | cmp - large; s3 all GET data/in/b | cmp - large
           s3 all GET data/in/b -r 5000-5099 | cmp - <(tail -c +5001 large | head -c 100)
           onefold mr run wordcount --reducers 1 /data/in/ /data/out
           onefold fs cat /data/out/part-r-00000 | grep TOPSECRET.400000
           for file in in/a in/b out/part-r-00000; do onefold fs stat /data/$file | grep 'SSE-KMS with ledger'; done
           absent -r TOPSECRET n?/{chunks,log,table}; absent -r x-onefold-sse-key n?/{log,table}
           onefold status | grep 'named keys: 1'; grep s3.kms_rotate n?/audit/changes.jsonl"#,
    ));
    // Copies between keys and kinds, and what a request must not combine.
    site.must(&script(
        r#"onefold fs mkdir /plain; from='-H x-amz-copy-source:data/in/a'
           s3 all PUT plain/same $from; put plain/other default $from
           s3 all PUT plain/managed $from -H x-amz-server-side-encryption:AES256
           onefold fs stat /plain/same | grep 'with ledger'; onefold fs stat /plain/other | grep 'with default'
           for file in same other managed; do s3 all GET plain/$file | cmp - large; done
           put plain/a alias/ledger -d text -H "x-amz-server-side-encryption-context:$(printf '{"a":"b"}' | base64)"
           s3 all GET plain/a | grep text
           refused InvalidArgument put plain/b ledger -d text -H x-amz-server-side-encryption-context:WzFd
           refused InvalidArgument s3 all PUT plain/b -d text -H x-amz-server-side-encryption-aws-kms-key-id:ledger
           refused KMS.NotFoundException put plain/b ../ledger -d text"#,
    ));
    // A policy says who may choose which key. Reading takes the right on the file.
    site.must(&script(
        r#"onefold user add ann | onefold --login ann login; onefold user grant ann write:bucket/plain
           onefold s3 key create --user ann --access-key ann --secret-key ann-secret
           onefold --login ann fs cat /plain/same | cmp - large; refused 'may not' onefold --login ann fs cat /data/in/a
           s3 all PUT 'plain?policy=' -d '{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject",
               "Resource": "arn:aws:s3:::plain/*",
               "Condition": {"Null": {"s3:x-amz-server-side-encryption-aws-kms-key-id": false},
                   "StringNotEquals": {"s3:x-amz-server-side-encryption-aws-kms-key-id": "default"}}}}'
           choose='-H x-amz-server-side-encryption:aws:kms -H x-amz-server-side-encryption-aws-kms-key-id'
           s3 ann PUT plain/c -d text $choose:default; refused AccessDenied s3 ann PUT plain/c -d text $choose:ledger
           s3 ann PUT plain/c -d text"#,
    ));

    site.refuses("onefold s3 kms remove ledger", "is enabled");
    site.must("onefold s3 kms disable ledger");
    site.until(&script("refused KMS.DisabledException s3 all GET data/in/a"));
    site.until(&script(
        "refused 'is disabled' onefold fs cat /data/in/b; refused 'is disabled' onefold fs put large /data/c
         refused KMS.DisabledException s3 all PUT data/c -d text; s3 all GET plain/other | cmp - large",
    ));
    site.must(&script("onefold s3 kms enable ledger; s3 all GET data/in/a | cmp - large"));
    site.must("for verb in disable remove create; do onefold s3 kms $verb ledger; done");
    site.until(&script("refused 'was removed' s3 all GET data/in/a; s3 all DELETE data/in/a"));
}

#[test]
#[ignore = "slow"]
fn a_key_in_vault_is_useless_without_vault_and_nodes_start_without_it() {
    if !has(&["curl", "python3"]) {
        return;
    }
    let mut site = Site::new();
    let _vault = Server::mock_vault(&site.path(""));
    let flags = "--tls --vault-address http://127.0.0.1:$(<port) --vault-token-file token";
    // The functions reach node 2, and trust the authority in `n1`.
    let restart = |site: &mut Site, flags: &str| {
        site.start(2, flags);
        site.until("grep 'is ready' n2.log; ln -sfn n2 n1");
    };
    site.must("echo s.wrong >token");
    restart(&mut site, flags);
    site.must(SET_UP);
    site.must(&script(
        r#"refused 'permission denied' onefold s3 kms create ledger --vault-key main; echo s.right >token
           refused 'key not found' onefold s3 kms create ledger --vault-key absent
           refused KMS.NotFoundException put data/a default -d text
           onefold s3 kms create ledger --vault-key main; refused 'another key' onefold s3 kms create ledger
           put data/a ledger -T large; onefold s3 kms rotate ledger; grep rewrap calls; put data/b ledger -T large
           for turn in $(seq 20); do s3 all GET data/a -r 0-8 | grep TOPSECRET; done
           [ $(grep -c decrypt calls) -lt 20 ]
           onefold backup create backups; absent -rF -f plaintexts -e s.right n2 n2.log backups
           touch sealed; s3 all GET data/a | cmp - large"#,
    ));

    restart(&mut site, flags);
    site.must(&script("refused ServiceUnavailable s3 all GET data/a; s3 all PUT data/c -d text"));
    site.until("{ onefold doctor || true; } | grep 'cannot use keys in Vault.*sealed'");
    site.must(
        "curl -sS --cacert n2/tls/ca.pem https://$HTTP2/metrics | grep 'kms_vault_failing.* 1'",
    );
    site.must("rm sealed");
    site.until(&script("s3 all GET data/a | cmp - large; onefold fs cat /data/b | cmp - large"));
    site.until("grep renew-self calls");
    site.must("echo s.revoked >token");
    site.until(&script("refused KMS.AccessDeniedException s3 all GET data/a"));

    restart(&mut site, "");
    site.must(&script("refused 'without --vault-address' s3 all GET data/a"));
    site.until("{ onefold doctor || true; } | grep 'without --vault-address'");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_check_names_the_files_of_a_lost_key_and_not_those_of_a_removed_one() {
    if !has(&["curl", "python3"]) {
        return;
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let cluster = LocalCluster::start(here, 1);
    let run = |commands| must(&cluster, here, &plain_script(&cluster, commands));
    run(SET_UP);
    run("for key in lost removed; do onefold s3 kms create $key; put data/$key $key -d text; done
         for verb in disable remove; do onefold s3 kms $verb removed; onefold fs check; done
         onefold backup create saved");

    let records = DeleteRangeRequest::prefix("s3/kms/lost/");
    reach(&cluster).system().delete_range(records).await.expect("the system keyspace answers");
    run("for n in $(seq 100); do onefold fs check >found || break; sleep 0.1; done
         grep '/data/lost: the cluster has lost its version' found; absent /data/removed found");
    run("onefold backup restore saved --path /data/lost --to again --restore-key lost
         onefold fs check; onefold fs cat /data/lost");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn keys_come_along_to_a_standby_and_with_what_is_restored() {
    if !has(&["curl", "python3"]) {
        return;
    }
    let folders = [(); 3].map(|()| tempfile::tempdir().expect("a temporary folder"));
    let here = folders[0].path();
    let [primary, mut standby, mut other] =
        folders.each_ref().map(|folder| LocalCluster::start(folder.path(), 1));
    let run =
        |cluster: &LocalCluster, commands| must(cluster, here, &plain_script(cluster, commands));
    run(&primary, SET_UP);
    run(
        &primary,
        "for key in ledger unused; do onefold s3 kms create $key; done
         encrypt data ledger; onefold fs put large /data/a; onefold s3 kms rotate ledger; onefold backup create saved",
    );
    must(&standby, here, &follow(&primary, ""));
    caught_up(&mut standby, here);
    run(&standby, "s3 all GET data/a | cmp - large; fails onefold s3 kms rotate ledger");

    record_level(&other, "3").await;
    other.act("stop", 1);
    other.act("start", 1);
    until(&mut other, here, "onefold upgrade status | grep 'uses level 3'");
    refuses(&other, here, "onefold s3 kms create ledger", "upgrade finish");
    refuses(&other, here, "onefold backup restore saved --path /data", "upgrade finish");
    // Its own key of that name is another one, and stays the current one.
    run(
        &other,
        "onefold s3 key create --access-key all --secret-key all-secret
         onefold fs mkdir /own; refused NotImplemented put own/a default -d text; onefold upgrade finish
         onefold s3 kms create ledger; put own/a ledger -T large; onefold backup restore saved --path /data
         for file in own/a data/a; do onefold fs cat /$file | cmp - large; done
         onefold s3 kms list >keys; absent unused keys",
    );
    run(
        &primary,
        "for verb in disable remove; do onefold s3 kms $verb ledger; done
         refused 'add --restore-key ledger' onefold backup restore saved --path /data --to again
         onefold backup restore saved --path /data --to again --restore-key ledger; onefold fs cat /again/a | cmp - large
         onefold fs put large /again/b",
    );
}

#[test]
#[ignore = "needs root"]
fn a_mount_keeps_files_under_their_named_keys() {
    if !has(&["curl", "python3"]) || !crate::mount::has_fuse() {
        return;
    }
    let site = Site::of_three("");
    site.must(SET_UP);
    site.must(&script(
        r#"for key in ledger other; do onefold s3 kms create $key; done; encrypt data ledger; put data/a other -T large
           mkdir at; trap 'umount -l at' EXIT; onefold fs mount --background /data at
           cmp at/a large; cp large at/b; echo more | tee -a at/a at/b large
           onefold fs stat /data/a | grep 'with other'; onefold fs stat /data/b | grep 'with ledger'
           for file in a b; do s3 all GET data/$file | cmp - large; cmp at/$file large; done
           absent -r TOPSECRET n?/{chunks,log,table}; absent -r x-onefold-sse-key n?/{log,table}"#,
    ));
}

#[test]
#[ignore = "slow: needs Vault, of `.ci/tools long`"]
fn boto3_and_the_real_vault() {
    let Some(python) = python() else { return };
    if !has(&["curl", "python3"]) || !prepared("Vault", Command::new("vault").arg("version")) {
        return;
    }
    let mut site = Site::new();
    let address = format!("127.0.0.1:{}", site.base_port + 5);
    let mut command = Command::new("vault");
    command.args(["server", "-dev-tls", "-dev-root-token-id=root", "-dev-no-store-token"]);
    command.args(["-dev-tls-cert-dir=.", "-dev-listen-address", &address]);
    let server = Server(command.current_dir(site.path("")).spawn().expect("Vault starts"));
    let vault = format!(
        "export HOME=$PWD VAULT_ADDR=https://{address} VAULT_TOKEN=root VAULT_CACERT=vault-ca.pem;"
    );
    site.until(&format!("{vault} vault status"));
    let page = include_str!("../../../../docs/security/kms.md");
    site.must(&format!("{vault} {}", crate::readme::block(page, "vault secrets enable")));
    // It would end within the test, if the nodes did not renew it.
    site.must(&format!(
        "{vault} vault token create -policy=onefold -period=30s -field=token >token"
    ));
    let flags = format!(
        "--vault-address https://{address} --vault-token-file token --vault-ca-bundle vault-ca.pem"
    );
    site.found(1, &flags);
    site.add(&[2, 3], &flags);
    site.must(SET_UP);
    site.must(&script(&format!(
        "onefold s3 kms create ledger --vault-key onefold; put data/a ledger -T large
         {AWS} SSL_CERT_FILE=n1/tls/ca.pem {python:?} {SCRIPTS}/boto3_kms.py $S31 $S33"
    )));
    site.must(&format!("{vault} {}", crate::readme::block(page, "min_decryption_version")));
    site.must("sleep 35");
    let restart = |site: &mut Site| {
        site.start(2, &flags);
        site.until("grep 'is ready' n2.log");
    };
    restart(&mut site);
    site.until(&script("s3 all GET data/a | cmp - large"));

    site.must(&format!("{vault} vault policy delete onefold"));
    site.until(&script("refused KMS.AccessDeniedException s3 all GET data/a"));
    drop(server);
    restart(&mut site);
    site.until(&script(
        "refused 'Vault does not answer' s3 all GET data/a; s3 all PUT data/b -d text",
    ));
}
