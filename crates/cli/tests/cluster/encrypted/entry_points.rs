//! Every kind of principal against every entry point of a real node. The rules alone are tested in `onefold-authz`,
//! and what running services and jobs may do in `owners`.

use bytes::Bytes;
use onefold_admin::DiscardGroup;
use onefold_client::{Client, Login};
use onefold_files::methods::{Call, LocateChunk, PurgeBucket, ReadAtHolder, UndeleteBucket};
use onefold_files::{Content, FileInfo, Request};
use onefold_import::methods::{GetStop, SetStop};
use onefold_standby::api::GetUncopied;
use onefold_transport::{Class, Method, RemoteCode, Sessions};

use super::{Site, has};
use crate::local_cluster::TIMEOUT;

/// Each is a login, an access key and a session of the console, as far as it can have them. `grantee` is a member
/// who owns the keyspace `default`, the buckets `data`, `gone` and `never`, and the service `shop`. `revoked` was an administrator.
const PRINCIPALS: [(char, &str); 9] = [
    ('A', "admin"),
    ('O', "operator"),
    ('R', "reader"),
    ('C', "client"),
    ('M', "member"),
    ('G', "grantee"),
    ('K', "key"),
    ('X', "revoked"),
    ('N', "nobody"),
];

/// The clients, which act as `$who`. `nobody` and `key` have no certificate.
const CLIENTS: &str = r#"
    login() { if [ -e $who ]; then echo $who; else echo none; fi; }
    peer() { onefold --endpoint $PEER1 --login $(login) "$@"; }
    web() { /usr/bin/curl -sS --fail-with-body --cacert n1/tls/ca.pem "$@"; }
    etcd() { web $([ ! -e $who ] || echo --cert $who) https://$ETCD1/v3/$1 -d "$2"; }
    s3() {
        sign=; [ $who = nobody ] || sign="--aws-sigv4 aws:amz:us-east-1:s3 -u $who:$who-secret"
        web $sign -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -X $1 "https://$S31/$2" "${@:3}"
    }
    console() {
        web -b $who.jar -c $who.jar -H 'content-type: application/json' \
            -H "onefold-proof: $(cut -d'"' -f4 $who.proof)" "https://$HTTP1/api/$1" "${@:2}"
    }
    # Past the authorizer, the call finds that there is no such thing.
    finds_no() { if "${@:2}" 2>said; then return 1; fi; cat said; grep -q "no $1" said; };"#;

const SET_UP: &str = r#"
    onefold fs mkdir /data; echo a b >text; onefold fs put text /data/a; onefold fs mkdir /data/d; onefold kv put a 1
    onefold fs mkdir /gone; onefold fs put text /gone/a; onefold fs rm -r /gone
    for who in admin operator reader client member grantee revoked; do
        role=$who; [ $who != grantee ] || role=member; [ $who != revoked ] || role=admin
        onefold user add $who --role $role | onefold --login $who login
        [ $who = revoked ] || onefold s3 key create --user $who --access-key $who --secret-key $who-secret
        touch $who.proof; console session -d "{\"link\": \"$(peer console | cut -d= -f2)\"}" >made; mv made $who.proof
    done
    onefold user grant grantee own:keyspace/default own:bucket/data own:bucket/gone own:bucket/never own:service/shop
    onefold user revoke-login revoked --all
    onefold s3 key create --access-key key --secret-key key-secret; touch key.proof nobody.proof; who=key
    console session -d '{"key": {"access_key": "key", "secret_key": "key-secret"}}' >made; mv made key.proof"#;

/// A request, and who may make it.
const TABLE: &[(&str, &str)] = &[
    ("peer console", "AORCMG---"),
    ("peer node list", "AOR------"),
    ("peer fs scrub", "AO-------"),
    ("peer disk list 1", "AOR------"),
    ("peer disk add 1 $PWD/disk-$who", "A--------"),
    ("peer disk add 1 $PWD/taken-$who --take-over", "A--------"),
    ("peer disk drain 1 $PWD/disk-admin --undo", "A--------"),
    ("(who=admin; peer disk add 1 $PWD/spare); peer disk remove 1 $PWD/spare --force", "A--------"),
    ("peer fs groups", "A--------"),
    ("peer fs mounts", "AOR------"),
    ("peer fs storage", "AOR------"),
    ("peer fs unavailable", "AORCMG---"),
    ("peer fs check", "AORCMG---"),
    ("peer fs check /data", "A-R--G---"),
    ("peer fs check /data --read", "A-R--G---"),
    ("peer fs ls --removed / | grep gone", "A-R--G---"),
    ("peer status --events", "AOR------"),
    (
        r#"{ peer status --placement --output json || true; } | grep '"busiest_buckets": \['"#,
        "A-R------",
    ),
    (r#"{ peer doctor --output json || true; } | grep '"mounts"'"#, "A-R------"),
    ("{ peer doctor || true; } | grep '^skipped.*quotas of accounts'", "-O-------"),
    ("peer node maintenance 1 --end", "AO-------"),
    ("peer node revive", "A--------"),
    ("peer node revive --accept-rollback", "A--------"),
    ("peer rebalance resume", "AO-------"),
    ("peer zone list", "AOR------"),
    ("peer zone preferences", "A--------"),
    ("peer zone prefer --clear", "A--------"),
    ("peer zone tie-breaker --clear", "A--------"),
    ("peer node invite", "A--------"),
    ("peer s3 account limit onefold --objects 1000000", "A--------"),
    ("peer s3 account usage", "A-R------"),
    ("peer s3 kms create ledger", "A--------"),
    ("peer s3 kms list", "AOR------"),
    ("peer s3 kms rotate ledger", "A--------"),
    ("peer s3 kms enable ledger", "A--------"),
    ("finds_no key peer s3 kms disable other", "A--------"),
    ("finds_no key peer s3 kms remove other", "A--------"),
    ("console call/backup.list -d null", "AOR------"),
    ("peer s3 webhook add hook http://$HTTP1/unused", "A--------"),
    ("peer s3 webhook list", "A--------"),
    ("peer s3 webhook status", "A-R------"),
    ("finds_no node peer s3 webhook skip hook data", "A--------"),
    ("finds_no webhook peer s3 webhook remove other", "A--------"),
    ("peer provider list", "A--------"),
    ("finds_no URL peer provider add corp https:// --audience sts", "A--------"),
    ("finds_no provider peer provider bind corp subject member", "A--------"),
    ("finds_no provider peer provider remove corp", "A--------"),
    ("peer user set-role member member", "A--------"),
    ("peer user can $who discover cluster", "AORCMG---"),
    ("peer user logins member", "A---M----"),
    ("peer kv get a", "A-RC-G---"),
    ("peer kv put a 1", "A--C-G---"),
    ("peer fs quota /data/d --files 9", "A--------"),
    ("peer fs quota /data/d", "A-R--G---"),
    ("peer fs watch /data --no-wait", "A-R--G---"),
    ("peer fs cat /data/a", "A-R--G---"),
    ("peer fs cp /data/a /data/$who", "A----G---"),
    ("finds_no service peer service logs shop", "A-R--G---"),
    ("finds_no service peer service move shop", "AO---G---"),
    ("finds_no service peer service restart shop", "A----G---"),
    ("finds_no service peer service set shop --remove-host a.test", "A----G---"),
    ("finds_no service peer service set shop --allow https://a.test", "A--------"),
    ("peer user grant grantee serve:a.test", "A--------"),
    ("finds_no service peer service get shop / copy", "A----G---"),
    ("finds_no service peer service take-over shop", "A----G---"),
    ("peer mr run wordcount /data/a /data/out-$who", "A----G---"),
    ("peer mr status job-000001", "AOR------"),
    ("peer mr logs job-000001", "A-R------"),
    ("etcd cluster/member/list {}", "AORCMG---"),
    (r#"etcd kv/range '{"key":"YQ=="}'"#, "A-RC-G---"),
    (r#"etcd kv/put '{"key":"Yg=="}'"#, "A--C-G---"),
    (r#"etcd kv/txn '{"success":[{"request_put":{"key":"Yg=="}}]}'"#, "A--C-G---"),
    ("etcd auth/user/list {}", "A----G---"),
    ("s3 GET data/a", "A-R--GK--"),
    ("s3 PUT data/b -T text", "A----GK--"),
    ("s3 DELETE data/b", "A----GK--"),
    ("s3 PUT new-$who", "A-----K--"),
    ("console session", "AORCMGK--"),
    ("console call/keyspace.list -d null", "AORCMG---"),
    ("console call/node.scrub_files -d null", "AO-------"),
    ("console call/health -d null", "AOR------"),
    ("console call/cluster.busiest_buckets -d null | grep '^\\['", "A-R------"),
    ("console call/s3.account_usage -d null", "A-R------"),
    ("console call/audit.read -d false | grep s3.account_limit", "A--------"),
    ("console 's3?bucket=data&key=a'", "A-R--GK--"),
    ("console call/audit.read -d false | grep user.add", "A--------"),
    (r#"console may -d '[{"files":["PutObject","data","a"]}]' | grep true"#, "A----GK--"),
    (r#"console may -d '[{"keyspace":["write","default"]}]' | grep true"#, "A--C-G---"),
    ("web https://$HTTP1/metrics", "AORCMGKXN"),
    ("onefold user can $who write keyspace/default/a", "A--C-G-X-"),
    ("onefold user can $who delete bucket/data/a", "A----G-X-"),
];

/// Who may locate a chunk and read at its holder: with the capability token that `grantee` got by opening the file, and without.
/// No command shows that, since a client falls back to an ordinary read.
const DIRECT_READS: [(bool, &str); 2] = [(true, "A----G---"), (false, "A--------")];

async fn call<M: Method>(
    client: &Client,
    request: &M::Request,
    body: Bytes,
) -> Option<(M::Response, Bytes)> {
    let address = &client.addresses()[0];
    let peers = client.any_node().peers();
    peers.call_address::<M>(address, Class::Bulk, request, body, TIMEOUT).await.ok()
}

fn client_of(site: &Site, name: &str) -> Client {
    let plain = Client::new(vec![site.must("printf $PEER1")]).expect("there is an address");
    match Login::read(site.path(name)) {
        Ok(login) => plain.with_login(&login).expect("the node has issued it"),
        Err(_) => plain,
    }
}

/// The principals whose call gets past the authorizer, written as in the table.
async fn admitted<M: Method>(site: &Site, request: &M::Request) -> String {
    let mut marks = String::new();
    for (mark, name) in PRINCIPALS {
        let client = client_of(site, name);
        let address = &client.addresses()[0];
        let peers = client.any_node().peers();
        let answer =
            peers.call_address::<M>(address, Class::Call, request, Bytes::new(), TIMEOUT).await;
        let is_refused = answer
            .is_err_and(|error| matches!(error.remote_code(), None | Some(RemoteCode::Denied)));
        marks.push(if is_refused { '-' } else { mark });
    }
    marks
}

/// Commands make these calls only after others, whose refusal would hide theirs.
async fn check_later_calls(site: &Site) {
    let never = "never".to_owned();
    assert_eq!(admitted::<UndeleteBucket>(site, &never).await, "A----G---");
    assert_eq!(admitted::<PurgeBucket>(site, &never).await, "A----G---");
    assert_eq!(admitted::<DiscardGroup>(site, &never).await, "A--------");
    assert_eq!(admitted::<GetStop>(site, &("data".into(), never.clone())).await, "A--------");
    assert_eq!(admitted::<SetStop>(site, &("data".into(), never, None)).await, "A--------");
    assert_eq!(admitted::<GetUncopied>(site, &()).await, "A--------");
}

async fn check_direct_reads(site: &Site) {
    site.must("seq 9999 | onefold fs put - /data/large");
    let owner = client_of(site, "grantee");
    let cluster = owner.members().await.expect("the node answers").cluster;
    let open = Request::Open { bucket: "data".into(), key: "large".into() };
    let open = (open, (&Sessions::new(1).turn()).into());
    let (opened, token) = call::<Call>(&owner, &open, Bytes::new()).await.expect("it may read");
    let answer = opened.answer.expect("the file is there");
    let (_, content): (FileInfo, Content) = answer.try_into().expect("it is an open file");
    let extent = content.extents[0];
    let token: [u8; 16] = token[..].try_into().expect("one extent has one token");
    let token = Bytes::from(postcard::to_allocvec(&vec![(extent, token)]).expect("it serializes"));
    for (has_token, expected) in DIRECT_READS {
        let token = if has_token { token.clone() } else { Bytes::new() };
        for (mark, name) in PRINCIPALS {
            let client = client_of(site, name);
            let located = call::<LocateChunk>(&client, &extent, token.clone()).await;
            let read = call::<ReadAtHolder>(&client, &(cluster, vec![extent]), token.clone()).await;
            let found = [matches!(located, Some((Ok(_), _))), matches!(read, Some((Ok(()), _)))];
            assert_eq!(found, [expected.contains(mark); 2], "{name}, with a token: {has_token}");
        }
    }
}

#[test]
fn every_kind_of_principal_gets_at_each_entry_point_what_the_table_says() {
    if !has(&["curl"]) {
        return;
    }
    let mut site = Site::new();
    site.start(1, "--tls");
    site.until("grep 'is ready' n1.log");
    site.must(&format!("{CLIENTS} {SET_UP}"));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(check_direct_reads(&site));
    runtime.block_on(check_later_calls(&site));
    let mut wrong = Vec::new();
    for (request, expected) in TABLE {
        let attempt = |(mark, name): &(char, &str)| {
            format!(
                "who={name}; if ({request}) >{name}.said 2>&1; then printf {mark}; else printf -- -; fi;"
            )
        };
        let found =
            site.must(&format!("{CLIENTS} {}", PRINCIPALS.iter().map(attempt).collect::<String>()));
        if found != *expected {
            wrong.push(format!(
                "{request}: {found}, not {expected}\n{}",
                site.must("tail -n2 *.said")
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));

    site.must(
        r#"echo '{"Statement":{"Effect":"Deny","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::data/keep/*"}}' >policy
           onefold group add team grantee; onefold group policy team policy
           (onefold user can grantee delete /data/keep/a --output json || true) >said
           grep '"allowed": false' said; grep 'the policy of the group team' said"#,
    );
    site.must(&format!(
        r#"{CLIENTS} who=admin; etcd auth/user/add '{{"name":"root","password":"x"}}'; etcd auth/role/add '{{"name":"r"}}'
           etcd auth/user/grant '{{"user":"root","role":"root"}}'; etcd auth/user/add '{{"name":"client","password":"x"}}'
           etcd auth/role/grant '{{"name":"r","perm":{{"permType":"READ","key":"YQ=="}}}}'
           etcd auth/user/grant '{{"user":"client","role":"r"}}'; etcd auth/enable {{}}
           onefold user can client read keyspace/default/a | grep 'roles of the etcd user client'
           (onefold user can client write keyspace/default/a || true) | grep 'denied: as the etcd user client'"#
    ));
    site.refuses("onefold --login client kv put a 2", "permission denied");
}

#[tokio::test]
async fn a_login_renews_only_itself_and_stays_revocable() {
    let mut site = Site::new();
    site.start(1, "--tls");
    site.until("grep 'is ready' n1.log");
    site.must("for login in laptop phone; do onefold user add ann | onefold --login $login login; done; cp laptop former");
    let key_of = |name| Login::read(site.path(name)).unwrap().keys.public_key().unwrap();
    let laptop = client_of(&site, "laptop");
    assert!(laptop.renew_login(key_of("phone")).await.is_err());
    let root = "n1/tls/admin.pem";
    assert!(client_of(&site, root).renew_login(key_of(root)).await.is_err());

    let certificates = laptop.renew_login(key_of("laptop")).await.unwrap();
    Login::replace_certificates(&site.path("laptop"), &certificates).unwrap();
    site.must("fails cmp laptop former; onefold --login laptop user logins ann");
    site.must("onefold user revoke-login ann --certificate former");
    site.refuses("onefold --login laptop user logins ann", "revoked");
    assert!(laptop.renew_login(key_of("laptop")).await.is_err());
}
