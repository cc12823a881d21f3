//! One set of rights at every port.

use std::time::Instant;

use onefold_client::files::{Content, FileInfo, Request};
use onefold_client::{Client, Login};
use onefold_hypervisor::simulated;
use rusty_s3::Method::{Delete, Get, Put};

use super::{CTL, Site, has};
use crate::local_cluster::TIMEOUT;

#[simulated]
#[test]
#[ignore = "slow"]
fn grants_groups_and_policies_hold_for_commands_etcd_s3_and_jobs() {
    let site = Site::of_three("");
    let shell = |commands: &str| format!(r#"as() {{ onefold --login "$@"; }}; {commands}"#);
    site.must(&shell(
        r#"for user in ann bob 'rita --role reader'; do name=${user%% *}
             onefold user add $user | as $name login; onefold s3 key create --user $name --access-key $name --secret-key $name-secret
           done
           onefold user grant ann 'own:bucket/ann-*' 'own:keyspace/ann-*'; onefold group add team ann bob
           onefold group grant team read:keyspace/default write:bucket/shared
           echo '{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::shared/in/hr/*"},
             {"Effect":"Allow","Action":"s3:*Object","Resource":"arn:aws:s3:::homes/${aws:username}/*"}]}' >policy
           onefold user policy bob policy; onefold fs mkdir /shared; onefold fs mkdir /homes; onefold kv put a 1; seq 400000 >large
           as ann fs mkdir /ann-data; as ann fs put large /ann-data/a; as ann fs cp /ann-data/a /shared/in/hr/a
           as ann kv keyspace create ann-keys; as ann kv --keyspace ann-keys put b 2
           as ann kv --keyspace ann-keys snapshot save saved; as ann kv keyspace create ann-copy; as ann kv --keyspace ann-copy snapshot restore saved
           as ann mr run wordcount /ann-data/ /ann-data/out; as ann mr list | grep wordcount; as ann s3 key create
           as rita fs cat /ann-data/a | cmp - large; as rita kv --keyspace ann-keys get b
           as bob fs mkdir -p /shared/b; as bob fs put large /shared/b/; as bob kv get a; as bob user list | grep team
           { as bob fs ls /; as bob kv keyspace list; as bob mr list; as bob s3 key list; } >seen; absent -E 'ann|wordcount' seen"#,
    ));
    let large = site.must("cat large");
    assert!(site.s3("rita", Get, "ann-data/a", "") == (200, large.clone()));
    assert_eq!(site.s3("bob", Put, "homes/bob/a", &large).0, 200);
    site.must(&shell("as bob fs cat /homes/bob/a | cmp - large"));
    let (_, buckets) = site.s3("bob", Get, "", "");
    assert!(buckets.contains("homes") && !buckets.contains("ann"), "{buckets}");
    for (method, path, words) in [
        (Get, "ann-data/a", "AccessDenied"),
        (Put, "homes/ann/a", "AccessDenied"),
        (Delete, "shared", "AccessDenied"),
        (Get, "shared/in/hr/a", "denies"),
    ] {
        let (status, body) = site.s3("bob", method, path, "");
        assert!(status == 403 && body.contains(words), "{method} {path}: {status} {body}");
    }

    // In base64, the key is `a` and its value `1`.
    let (status, body) = site.etcd("bob", "kv/range", r#"{"key":"YQ=="}"#);
    assert!(status == 200 && body.contains("MQ=="), "{status} {body}");
    for (path, request) in [
        ("kv/put", r#"{"key":"YQ=="}"#),
        ("kv/txn", r#"{"success":[{"request_put":{"key":"YQ=="}}]}"#),
        ("cluster/member/remove", r#"{"ID":"1"}"#),
    ] {
        let (status, body) = site.etcd("bob", path, request);
        assert!(status == 403 && body.contains("permission denied"), "{path}: {status} {body}");
    }

    for (command, words) in [
        ("as bob fs cat /ann-data/a", "bob may not do s3:"),
        ("as bob fs mv /shared/in /shared/out", "denies"),
        ("as bob fs snapshot /shared/in /shared/out", "denies"),
        ("as bob fs rm -r /shared/in", "denies"),
        ("as bob mr run wordcount '/shared/i*' /shared/out", "denies"),
        ("as bob mr run wordcount /shared/b/ /ann-data/x", "PutObject"),
        ("as bob mr run --network --mapper cat -i /shared/b/ --output /shared/out", "--network"),
        ("as bob mr logs job-000001", "has no job"),
        ("as rita fs rm /ann-data/a", "DeleteObject"),
        ("as ann fs mkdir /other", "CreateBucket"),
        ("as bob kv --keyspace ann-keys get b", "read:keyspace/ann-keys"),
        ("as bob kv put a 2", "permission denied"),
        ("as bob kv snapshot save stolen", "permission denied"),
        ("as bob service remove shop", "own:service/shop"),
        ("as bob user grant bob 'own:bucket/*'", "role member does not allow"),
        ("as bob s3 key create --access-key ann", "role member does not allow"),
        ("as bob s3 key remove ann", "role member does not allow"),
        ("onefold user revoke ann own:bucket/ann", "was not given"),
    ] {
        site.refuses(&shell(command), words);
    }

    // Knowing where bytes lie is not enough.
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let [ann, bob] = ["ann", "bob"].map(|name| {
            let login = Login::read(site.must(&format!("realpath {name}")).trim()).unwrap();
            Client::new(login.addresses.clone()).unwrap().with_login(&login).unwrap().files()
        });
        let opened = ann.call(Request::Open { bucket: "ann-data".into(), key: "a".into() }).await;
        let (info, content): (FileInfo, Content) = opened.unwrap().try_into().unwrap();
        let stolen = onefold_client::files::FileReader::new(info, bob.source(content).unwrap());
        assert!(stolen.read_bytes(0..9).await.unwrap_err().to_string().contains("does not allow"));
    });

    site.must("onefold group leave team bob; onefold user remove ann");
    let give_up = Instant::now() + TIMEOUT;
    while !site.s3("ann", Get, "ann-data/a", "").1.contains("InvalidAccessKeyId")
        || site.etcd("bob", "kv/range", r#"{"key":"YQ=="}"#).0 != 403
    {
        assert!(Instant::now() < give_up, "revoked rights still hold");
    }
    let eve = r#"{"name":"eve","password":"her-password"}"#;
    assert_eq!(site.etcd("n1/tls/admin.pem", "auth/user/add", eve).0, 200);
    site.until(
        "cat n?/audit/refusals.jsonl >refused; grep etcd.Put refused | grep bob; grep s3.GetObject refused | grep bob
         cat n?/audit/changes.jsonl | grep kv.import | grep ann-copy
         grep etcd.UserAdd n2/audit/changes.jsonl | grep eve; absent -rE 'her-password|bob-secret' n?/audit n?.log",
    );
}

#[test]
fn grants_hold_for_grpc_calls_and_end_open_watches() {
    if !has(&["etcdctl"]) {
        return;
    }
    let site = Site::of_three("");
    let shell = |commands: &str| format!("{CTL} {commands}");
    site.must(
        "onefold user add bob | onefold --login bob login; onefold group add team bob
         onefold group grant team read:keyspace/default; onefold kv put a 1; onefold kv keyspace create other",
    );
    site.until(&shell("ctl bob get a | grep 1"));
    for command in [
        "ctl bob put a 2",
        r"printf '\nput a 2\n\n\n' | ctl bob txn",
        "ctl bob --user other/x:x get b",
        "ctl bob member remove 1",
    ] {
        site.refuses(&shell(command), "permission denied");
    }
    site.must(&shell(
        "(exec timeout 60 /usr/bin/etcdctl --endpoints https://$ETCD2 --cacert bob.ca.pem --cert bob --key bob watch a >watched 2>&1) &
         until grep before watched; do onefold kv put a before; kill -0 $!; sleep 0.2; done
         onefold group leave team bob; while ctl bob get a; do kill -0 $!; done
         ctl n1/tls/admin.pem put a afterwards; ctl n1/tls/admin.pem user add eve:her-password; sleep 1; kill $! || true
         absent afterwards watched",
    ));
    site.until(
        "grep etcd.Put n2/audit/refusals.jsonl | grep bob; grep etcd.UserAdd n2/audit/changes.jsonl | grep eve
         absent -r her-password n?/audit n?.log",
    );
}

#[simulated]
#[test]
fn an_operator_sees_no_data_the_audit_log_sees_failures_and_terminals_see_text() {
    let mut site = Site::new();
    site.start(1, "--tls");
    site.until("grep 'is ready' n1.log");
    site.must(
        r#"onefold user add olga --role operator | onefold --login olga login
           onefold fs mkdir /data; echo row >row; onefold fs put row /data/in/row; onefold fs put row /data/in/_secret-file
           onefold mr run --mapper 'cat; printf "reporter:counter:names,secret-\033[2J,1\n\033[2J\n" >&2' --reducers 0 -i /data/in --output /data/out
           { onefold mr status 1; onefold mr logs 1; } >whole 2>&1; grep secret-file whole; grep 'names.secret' whole; absent $'\033' whole
           onefold --login olga mr status 1 --output json >seen 2>&1; grep map_input_bytes seen; absent secret seen"#,
    );
    for (command, operation) in
        [("fs storage /data 8+3", "files.set_storage"), ("user remove nobody", "user.remove")]
    {
        site.refuses(&format!("onefold {command}"), "error");
        site.until(&format!(r#"grep {operation} n1/audit/changes.jsonl | grep '"failed"'"#));
    }
}
