//! Encrypted clusters: how they come about, whom they refuse, and real clients at them.

mod at_rest;
mod bad_input;
mod claim;
mod console;
mod copies;
mod entry_points;
mod hadoop;
mod https;
mod identity;
mod owners;
mod programs;
mod revocation;
mod rights;
mod sandbox;
mod secrets;
pub mod site;
mod tenant_services;
mod transfers;

use onefold_hypervisor::simulated;
use site::Site;

/// `ctl LOGIN ARGUMENTS` is etcdctl at node 2.
const CTL: &str = r#"ctl() { /usr/bin/etcdctl --endpoints https://$ETCD2 --cacert ${CA:-n1/tls/ca.pem} --cert $1 --key $1 "${@:2}"; };"#;

/// `s3 USER METHOD PATH ARGUMENTS` is curl at node 2, with the access key of that name.
pub const S3: &str = r#"s3() { /usr/bin/curl -sS --fail-with-body --cacert n1/tls/ca.pem --aws-sigv4 aws:amz:us-east-1:s3 -u $1:$1-secret -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -X $2 "https://$S32/$3" "${@:4}"; };"#;

/// Whether these programs are installed where Debian puts them. If not, the test counts as skipped.
pub fn has(programs: &[&str]) -> bool {
    programs.iter().all(|name| onefold_untested::program(&format!("/usr/bin/{name}")).is_some())
}

#[simulated]
#[test]
fn a_token_lets_one_node_in_and_nobody_else() {
    let mut site = Site::of_three("");
    let fourth = |flags| Site::start_command(4, flags);
    site.must("onefold kv put colour blue; onefold node invite --valid-for 2s >brief");
    site.refuses(&fourth("--token $(<token2)"), "used already");
    site.refuses(&fourth("--token $(head -c 70 token2)"), "not a complete token");
    site.refuses(&fourth("--token $(onefold user add ann)"), "is for a login");
    site.refuses(&fourth("--join $(<token2)"), "a token belongs in");
    site.refuses(&fourth("--join $PEER1"), "that node is encrypted");
    site.refuses("onefold status --login none --endpoint $PEER1", "onefold login");
    site.until("(onefold login --login x <brief 2>&1 || true) | grep expired");

    site.start(4, "--tls");
    site.until("grep 'is ready' n4.log");
    site.refuses("onefold status --login n4/tls/admin.pem --endpoint $PEER1", "another cluster");
    site.kill(4);
    site.refuses(&fourth("--token $(onefold node invite)"), "another cluster");

    // A used token may stay in a unit file; lost keys never make a node plain.
    site.start(2, "--token $(<token2)");
    site.kill(3);
    site.must("rm -r n3/tls");
    site.refuses(&Site::start_command(3, ""), "this node is encrypted");
    site.until("onefold node invite >token3");
    site.start(3, "--token $(<token3)");
    site.until("onefold --login n3/tls/admin.pem kv get colour | grep blue");
    site.until("onefold node remove 3");
    site.until("[ ! -e n3/tls/authority.pem -a ! -e n3/tls/admin.pem ]");
    site.must("absent -rF -f token2 n?.log n1/audit");
}

#[test]
#[ignore = "slow"]
fn users_may_do_what_their_role_says_until_they_are_removed() {
    let site = Site::of_three("");
    site.must("for role in admin operator client; do onefold user add $role --role $role | onefold login --login $role; done");
    site.must("onefold --login admin kv put a 1; onefold --login operator node list; onefold --login operator fs scrub");
    site.refuses("onefold --login operator fs mkdir /data", "operator may not do s3:CreateBucket");
    site.must("onefold s3 key create --output json | grep -oE '[A-Za-z0-9]{20}' | sed -n 1p >made; [ -z \"$(find n1/{log,table,chunks,mapreduce,services} -prune -perm /077)\" ]");
    site.until(
        "cat n?/audit/changes.jsonl >changes; grep -Ff made changes; grep node.scrub_files changes",
    );
    site.refuses("onefold --login operator kv get a", "onefold user list");
    for verb in ["s3 key create --user admin", "node invite", "user add eve"] {
        site.refuses(&format!("onefold --login operator {verb}"), "role operator does not allow");
    }
    site.refuses("onefold --login client status", "role client does not allow");
    site.refuses("onefold user add root", "choose another name");
    site.refuses("onefold user add client --role admin", "another role");
    site.must(
        "onefold user add operator | onefold login --login again; onefold --login again node list",
    );
    if has(&["etcdctl"]) {
        site.must(&format!(
            "{CTL} for step in 'user add root:x' 'user grant-role root root' 'user add client:x' 'role add r' \
             'role grant-permission r read a' 'user grant-role client r' 'auth enable'; do ctl admin $step; done
             CA=client.ca.pem ctl client get a | grep 1; ctl n1/tls/admin.pem member list | grep https://$ETCD1"
        ));
        site.refuses(&format!("{CTL} ctl client put a 2"), "permission denied");
        site.refuses(&format!("{CTL} ctl operator get a --command-timeout 1s"), "");
        site.must("onefold kv snapshot save saved.db");
    }
    site.must("onefold user add admin --role admin >late; onefold user remove admin; onefold user add admin --role admin");
    site.until("(onefold --login admin kv get a 2>&1 || true) | grep 'may have been removed'");
    site.refuses("onefold login --login x <late", "withdrawn");
    site.until(
        r#"cat n?/audit/changes.jsonl | grep user.remove | grep '"user":"root"' | grep done"#,
    );
    site.until(r#"cat n?/audit/refusals.jsonl | grep node.invite | grep '"user":"operator"'"#);
}

#[test]
#[ignore = "slow"]
fn every_port_serves_while_its_certificates_are_renewed() {
    if !has(&["etcdctl", "aws", "curl"]) {
        return;
    }
    let site = Site::of_three("--certificate-lifetime 30s");
    let (port, module) = (
        site.base_port + 50,
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/modules/counter.wat"),
    );
    site.must(&format!("onefold service deploy '{module}' --name counter --port {port}"));
    let counter =
        format!("/usr/bin/curl -fsS --cacert n1/tls/ca.pem https://localhost:{}/", port + 3);
    site.until(&counter);
    site.must(&format!(
        r#"{CTL}
        export AWS_ACCESS_KEY_ID=tester AWS_SECRET_ACCESS_KEY=tester-secret AWS_DEFAULT_REGION=us-east-1
        aws="/usr/bin/aws --ca-bundle n1/tls/ca.pem --endpoint-url https://$S32"
        onefold s3 key create --access-key tester --secret-key tester-secret
        head -c 20M /dev/urandom >large
        onefold fs mkdir /data
        $aws s3api put-bucket-policy --bucket data --policy '{{"Statement":{{"Effect":"Allow","Principal":"*",
          "Action":"s3:GetObject","Resource":"arn:aws:s3:::data/*","Condition":{{"Bool":{{"aws:SecureTransport":true}}}}}}}}'
        $aws s3 cp --quiet large s3://data/large
        # Until every certificate of the beginning has expired.
        for load in 'kv put --keys 100' 'fs create'; do
            onefold bench $load --clients 2 --seconds 32 --output json >"load-${{load%% *}}" &
        done
        while :; do
            cp n2/tls/admin.pem now; ctl now put time $SECONDS; onefold kv get time; {counter}
            /usr/bin/curl -fsS --cacert n1/tls/ca.pem https://$S33/data/large | cmp - large
            [ $(grep -c 'new certificates' n3.log) -lt 4 ] || break
            sleep 1
        done
        for job in $(jobs -p); do wait $job; done; grep -E '"failed": ?0' load-kv; grep -E '"failed": ?0' load-fs"#
    ));
    site.must("/usr/bin/curl -fsS --cacert n1/tls/ca.pem https://$HTTP1/metrics | grep certificate_expiry");
    site.must("/usr/bin/curl -s http://$S31/ | grep 'use https'");
    site.refuses("/usr/bin/curl -sS --cacert n1/tls/ca.pem https://$ETCD1/version", "");
    site.until("grep 'no client certificate' n1/audit/refusals.jsonl");
    site.must("absent -r tester-secret n?.log n?/audit");
}

#[test]
fn certificates_of_another_authority_work_and_are_read_again() {
    if !has(&["openssl", "etcdctl", "curl"]) {
        return;
    }
    let mut site = Site::new();
    site.must(
        r#"umask 077
        new() { /usr/bin/openssl req -x509 -newkey rsa:2048 -nodes -keyout $1.key -out $1.crt -subj $2 "${@:3}"; }
        leaf() {
            new $1 $2 -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1
            cat $1.crt ca.crt $1.key >$1
        }
        new ca /CN=company; leaf node /O=onefold:node; leaf ann /O=onefold:admin; leaf web /CN=old; leaf next /CN=next"#,
    );
    let flags = |name| {
        format!(
            "--join $PEER1,$PEER2 --peer-cert-file {name}.crt --peer-key-file {name}.key --peer-trusted-ca-file ca.crt \
             --cert-file web.crt --key-file web.key --trusted-ca-file ca.crt --client-cert-auth=true \
             --https-cert-file web.crt --https-key-file web.key"
        )
    };
    site.refuses(&Site::start_command(1, &flags("ann")), "O=onefold:node");
    site.refuses(
        &Site::start_command(1, &(flags("node") + " --advertise localhost:7000")),
        "does not name the host",
    );
    site.start(1, &flags("node"));
    site.start(2, &flags("node"));
    site.until(&format!("{CTL} CA=ca.crt ctl web put a/1 blue"));
    site.refuses(
        "onefold --login web --endpoint $PEER1 kv get a/1",
        "needs a certificate with a role",
    );
    site.must(
        "export ONEFOLD_LOGIN=ann ONEFOLD_ENDPOINT=$PEER1
         onefold kv mirror --once --from https://$ETCD2 --cacert ca.crt --cert web.crt --key web.key --prefix a/ --dest-prefix b/
         onefold kv get b/1 | grep blue",
    );
    for flags in ["", "--cacert ca.crt"] {
        let mirror =
            format!("onefold --login ann --endpoint $PEER1 kv mirror --once --from $ETCD2 {flags}");
        site.refuses(&mirror, "--cert and --key");
    }
    let shows = |name| {
        format!(
            "/usr/bin/curl -sv --cacert ca.crt https://$HTTP1/livez 2>&1 | grep 'subject.*{name}'"
        )
    };
    site.must("cp next.key web.key; head -c 500 next.crt >web.crt");
    site.until("grep 'former certificate stays' n1.log");
    site.must(&shows("old"));
    site.must("cp next.crt web.crt");
    site.until(&shows("next"));
}

#[simulated]
#[test]
fn a_plain_cluster_is_encrypted_with_its_data() {
    let mut site = Site::new();
    site.start(1, "--join $PEER1,$PEER2");
    site.start(2, "--join $PEER1,$PEER2");
    site.until("onefold --endpoint $PEER1 kv put colour blue");
    site.refuses("onefold --endpoint $PEER1 node invite", "not encrypted");
    site.kill(2);
    site.start(1, "--tls");
    site.until("install -Dm600 n1/tls/authority.pem n2/tls/authority.pem");
    site.start(2, "");
    site.until("onefold --login n2/tls/admin.pem kv get colour | grep blue");
}
