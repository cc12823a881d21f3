//! The console of an encrypted cluster.

use super::{Site, has};
use onefold_hypervisor::simulated;

#[simulated]
#[test]
fn a_link_signs_its_maker_in_and_what_is_done_is_audited() {
    if !has(&["curl"]) {
        return;
    }
    let mut site = Site::new();
    site.start(1, "--tls");
    site.until("grep 'is ready' n1.log");
    let shell = |commands: &str| {
        let api = r#"api() { /usr/bin/curl -sS --fail-with-body --cacert n1/tls/ca.pem -b jar -c jar -H 'content-type: application/json' -H "onefold-proof: $(cut -d'"' -f4 proof)" "https://$HTTP1/api/$1" "${@:2}"; }"#;
        format!("{api}; {commands}")
    };
    site.must(&shell(
        r#"onefold user add ann | onefold --login ann login; onefold user grant ann 'own:bucket/ann-*' 'own:keyspace/ann-*'
           onefold s3 key create --access-key near --secret-key near-secret --loopback-only
           onefold --login ann console >link; grep "^https://$HTTP1/#link=" link; touch proof
           api session -d "{\"link\": \"$(cut -d= -f2 link)\"}" -D head >made; mv made proof; grep Secure head
           api session | grep '"role":"member"'; api 's3?bucket=ann-data' -X PUT
           api ports | grep '"issuer":"cluster","needs_client_certificate":true'
           api call/keyspace.create -d '{"name": "ann-keys", "limits": {}}'"#,
    ));
    site.refuses(&shell("api call/node.scrub_files -d null"), "role member does not allow");
    site.until(
        r#"for action in console.link console.sign_in s3.CreateBucket keyspace.create; do grep $action n1/audit/changes.jsonl | grep '"user":"ann"'; done
           grep node.scrub_files n1/audit/refusals.jsonl | grep ann; absent -rF -e "$(cut -d= -f2 link)" n1/audit n1.log"#,
    );
    site.refuses(&shell("onefold user remove ann; api session"), "has ended");
    site.must(&shell(
        r#"api session -d '{"key": {"access_key": "near", "secret_key": "near-secret"}}' >made; mv made proof
           api session | grep '"role":null'"#,
    ));
}
