//! What is taken away has ended at every node when the command returns: no step here waits or tries again.

use super::{S3, Site, has};
use onefold_hypervisor::simulated;

/// `everywhere LOGIN ARGUMENTS` needs a command to succeed at each node, `nowhere WORDS LOGIN ARGUMENTS` to fail so.
const AT_EACH_NODE: &str = r#"
    everywhere() { for at in $PEER1 $PEER2 $PEER3; do onefold --endpoint $at --login "$@"; done; }
    nowhere() {
        for at in $PEER1 $PEER2 $PEER3; do
            if onefold --endpoint $at --login "${@:2}" 2>said; then echo "allowed at $at: $*"; exit 1; fi
            grep "$1" said || { cat said; exit 1; }
        done
    };"#;

#[simulated]
#[test]
#[ignore = "slow"]
fn a_withdrawn_grant_key_role_or_login_ends_at_every_node() {
    if !has(&["curl"]) {
        return;
    }
    let site = Site::of_three("");
    let must = |commands: &str| site.must(&format!("{S3} {AT_EACH_NODE} {commands}"));
    let each_s3 = "for S32 in $S31 $S32 $S33; do";
    must(
        r#"onefold user add ann --role admin | onefold --login laptop login --output json | grep '"id"' | cut -d'"' -f4 >id
           for login in desktop phone; do onefold user add ann | onefold --login $login login; done
           onefold user grant ann read:keyspace/default read:bucket/data; onefold fs mkdir /data; onefold kv put a 1
           onefold s3 key create --user ann --access-key ann --secret-key ann-secret"#,
    );
    site.until(&format!("{AT_EACH_NODE} everywhere laptop kv put a 2"));

    must(
        "onefold user set-role ann member
         nowhere 'role member does not allow' laptop node list; everywhere laptop kv get a
         onefold user can ann read keyspace/default | grep 'allowed by the grant read:keyspace/default'",
    );
    must(&format!(
        r#"onefold --login laptop console >link
           api() {{ /usr/bin/curl -sS --cacert n1/tls/ca.pem -b jar -c jar -H 'content-type: application/json' -H "onefold-proof: $(cut -d'"' -f4 proof)" https://$HTTP3/api/session "$@"; }}
           touch proof; api -d "{{\"link\": \"$(cut -d= -f2 link)\"}}" >made; mv made proof; api | grep '"role":"member"'
           onefold user revoke-login ann $(<id)
           nowhere revoked laptop kv get a; everywhere desktop kv get a; api | grep 'has ended'
           onefold user logins ann | grep $(<id) | grep yes; {each_s3} s3 ann GET data; done"#
    ));
    site.refuses("onefold user revoke-login ann 0123456789abcdef", "has no login");
    must("onefold user revoke-login ann --certificate phone; nowhere revoked phone kv get a");
    must(
        "onefold user add ann >token; onefold user revoke-login ann --all; nowhere revoked desktop kv get a
         onefold user add ann | onefold --login new login; everywhere new kv get a",
    );
    site.refuses("onefold --login late login <token", "withdrawn");

    must("onefold user revoke ann read:keyspace/default; nowhere 'permission denied' new kv get a");
    must(&format!(
        "onefold s3 key remove ann; {each_s3} (s3 ann GET data || true) | grep InvalidAccessKeyId; done"
    ));
    must(
        "onefold user set-role ann reader; everywhere new kv get a; nowhere revoked laptop kv get a",
    );
    site.until(
        r#"cat n?/audit/changes.jsonl >changes; grep user.set_role changes; grep user.revoke_login changes
           grep -h node.list n?/audit/refusals.jsonl | grep '"role":"member"'; grep 'login was revoked' n?/audit/refusals.jsonl"#,
    );
}

#[simulated]
#[test]
fn a_revoked_login_of_root_does_not_come_back() {
    let mut site = Site::new();
    site.found(1, "");
    site.add(&[2], "");
    site.must(
        "cp n2/tls/admin.pem stolen; onefold --login stolen user list
         onefold user add root --role admin | onefold --login own login
         onefold --login own user revoke-login root --certificate stolen
         fails onefold --login own user revoke-login root --all
         fails onefold --login own user remove root
         fails onefold --login stolen user list
         onefold --login own user list",
    );
}

#[simulated]
#[test]
fn a_watch_shows_only_what_its_user_may_list_and_ends_with_that_right() {
    let mut site = Site::new();
    site.start(1, "--tls");
    site.until("grep 'is ready' n1.log");
    site.must(
        r#"onefold user add ann --role member | onefold --login ann login; onefold fs mkdir /data
         echo '{"Statement":{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::data",
                "Condition":{"StringLike":{"s3:prefix":"ann/*"}}}}' >policy; onefold user policy ann policy
         fails onefold --login ann fs watch /data --no-wait
         timeout 300 onefold --login ann fs watch /data/ann/ >told 2>said &"#,
    );
    site.until("grep watching said");
    site.must("echo a >a; onefold fs put a /data/bob/a; onefold fs put a /data/ann/a");
    site.until("grep /data/ann/a told");
    site.must(
        "sed -i s/ann/cid/ policy; onefold user policy ann policy; onefold fs put a /data/ann/b",
    );
    site.until("grep 'may not do s3:ListBucket' said");
    assert_eq!(site.must("cat told").lines().count(), 1);
}

#[simulated]
#[test]
fn a_watch_shows_versions_only_to_who_may_list_them() {
    if !has(&["curl"]) {
        return;
    }
    let mut site = Site::new();
    site.start(1, "--tls --s3-key tester:tester-secret");
    site.until("grep 'is ready' n1.log");
    site.must(
        r#"onefold user add ann --role member | onefold --login ann login; onefold fs mkdir /data
         curl --fail --cacert n1/tls/ca.pem --aws-sigv4 aws:amz:us-east-1:s3 --user tester:tester-secret \
           --header x-amz-content-sha256:UNSIGNED-PAYLOAD --request PUT "https://$S31/data?versioning=" \
           --data '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
         echo '{"Statement":{"Effect":"Allow","Action":"s3:ListBucket","Resource":"*"}}' >policy
         onefold user policy ann policy
         timeout 300 onefold --login ann fs watch /data --output json >told 2>said &"#,
    );
    site.until("echo a | onefold fs put - /data/a; grep created told");
    site.must(r#"fails grep '"version":"' told; onefold user grant ann read:bucket/data"#);
    site.until(r#"echo a | onefold fs put - /data/a; grep '"version":"' told"#);
    site.must("onefold user policy ann --none; onefold user revoke ann read:bucket/data");
    site.until("echo a | onefold fs put - /data/a; grep 'may not' said");
}

#[simulated]
#[test]
fn commands_that_follow_changes_end_with_their_login() {
    let mut site = Site::new();
    site.found(1, "");
    // Nothing listens at the second address, which must not hide the refusal at the first.
    site.must(
        r#"onefold user add ann --role reader | onefold --login ann login; onefold fs mkdir /data
         follow() { timeout 300 onefold --login ann --endpoint $PEER1,$PEER2 "$@" || echo "exit $?"; }
         follow kv watch colour >keys 2>&1 &
         follow fs watch /data >files 2>&1 &"#,
    );
    site.until("onefold kv put colour blue; grep blue keys; grep watching files");
    site.must("onefold user revoke-login ann --all");
    for said in ["keys", "files"] {
        site.until(&format!(
            "cat {said}; grep -x 'exit 1' {said}; grep 'no longer accepted' {said}"
        ));
    }
}

#[simulated]
#[test]
fn a_restore_into_the_same_cluster_undoes_no_revocation() {
    let mut site = Site::new();
    site.found(1, "");
    site.until("onefold upgrade finish");
    site.must(
        "onefold user add ann | onefold --login ann login; onefold user grant ann read:bucket/data
         onefold user add bob | onefold --login bob login; onefold user grant bob read:bucket/data
         onefold s3 kms create ledger; onefold fs mkdir /data; echo text | onefold fs put - /data/a
         onefold backup create saved
         onefold user revoke-login ann --all; onefold user revoke bob read:bucket/data
         onefold s3 kms disable ledger; onefold s3 kms remove ledger; onefold fs rm -r /data
         onefold backup restore saved 2>said; grep 'ledger was removed here' said
         onefold fs cat /data/a | grep text; onefold s3 kms list >keys; fails grep ledger keys
         fails onefold --login ann fs cat /data/a; fails onefold --login bob fs cat /data/a",
    );
}

#[simulated]
#[test]
fn a_restore_ends_a_declared_key_whose_secret_the_backup_has_revoked() {
    let (mut first, mut second) = (Site::new(), Site::new());
    for site in [&mut first, &mut second] {
        site.found(1, "--s3-key app:leaked-secret");
        site.until("onefold upgrade finish; onefold s3 key list | grep app");
    }
    let folder = first.must("onefold s3 key remove app >&2; onefold backup create saved >&2; pwd");
    second.must(&format!("onefold backup restore {}/saved", folder.trim()));
    second.must("onefold s3 key list >keys; fails grep app keys");
}

#[simulated]
#[test]
fn an_administrators_key_works_after_a_restore_beside_her_namesake() {
    if !has(&["curl"]) {
        return;
    }
    let (mut first, mut second) = (Site::new(), Site::new());
    for site in [&mut first, &mut second] {
        site.found(1, "");
        site.until("onefold upgrade finish");
        site.must("onefold user create ann --role admin");
    }
    let folder = first.must(
        "{ onefold s3 key create --user ann --access-key ann --secret-key ann-secret
           onefold fs mkdir /data; onefold backup create saved; } >&2; pwd",
    );
    second.must(&format!("onefold backup restore {}/saved", folder.trim()));
    second.until(&format!("{S3} S32=$S31; s3 ann GET data"));
    second.must(&format!(
        "{S3} S32=$S31; onefold s3 key list | grep 'what ann may'; onefold user remove ann
         (s3 ann GET data || true) | grep InvalidAccessKeyId"
    ));
}

#[simulated]
#[test]
fn a_key_for_objects_cannot_open_its_bucket_to_others() {
    if !has(&["curl"]) {
        return;
    }
    let mut site = Site::new();
    site.found(1, "");
    site.until("onefold upgrade finish");
    site.must(&format!(
        r#"{S3} S32=$S31; onefold fs mkdir /data
           onefold s3 key create --bucket data --objects-only --access-key app --secret-key app-secret
           s3 app PUT data/a -d 1; s3 app GET data/a; s3 app GET data; s3 app DELETE data/a
           s3 app PUT data/b -d 1 -H 'x-amz-acl: private'
           (s3 app PUT data/b -d 1 -H 'x-amz-acl: public-read' || true) | grep AccessDenied
           for setting in policy acl lifecycle versioning; do
               (s3 app PUT "data?$setting=" -d '{{}}' || true) | grep AccessDenied
           done
           (s3 app DELETE data || true) | grep AccessDenied"#
    ));
}

#[simulated]
#[test]
fn a_former_primary_keeps_what_it_has_narrowed_and_a_removal_reaches_the_standby() {
    let mut site = Site::new();
    let start = |site: &mut Site, node: u16| {
        site.start(node, "");
        site.until(&format!("onefold --endpoint $PEER{node} upgrade finish"));
    };
    let at = |node: u16, commands: &str| format!("export ONEFOLD_ENDPOINT=$PEER{node}; {commands}");
    start(&mut site, 1);
    start(&mut site, 2);
    site.must(&at(
        1,
        "for name in ann eve; do onefold user add $name; done; onefold user grant ann read:bucket/data
         onefold s3 kms create ledger; onefold s3 key create --access-key app --secret-key app-secret",
    ));
    site.must(&at(
        2,
        "onefold user add eve --role admin; onefold standby follow --from $PEER1 --interval 200ms",
    ));
    site.until(&at(2, "onefold user can ann read bucket/data"));
    site.until(&at(1, "onefold standby status | grep '^standby'"));
    site.must(&at(1, "onefold user remove eve 2>said; grep 'its own administrator' said"));
    site.until(&at(2, "onefold user list >users; absent eve users"));

    site.kill(2);
    site.must(&at(
        1,
        "onefold user revoke ann read:bucket/data; onefold s3 kms disable ledger
         onefold s3 key create --access-key app --secret-key app-secret --bucket narrow",
    ));
    site.kill(1);
    site.start(2, "");
    site.until(&at(2, "onefold standby promote"));
    site.must(&at(2, "onefold user grant ann read:bucket/new; onefold kv put later 1"));
    start(&mut site, 1);
    site.must(&at(1, "onefold standby follow --from $PEER2 --interval 200ms --overwrite"));
    site.until(&at(1, "onefold kv get later | grep 1"));
    site.until(&at(1, "onefold standby switch"));
    site.must(&at(
        1,
        "fails onefold user can ann read bucket/data; onefold s3 kms list | grep 'ledger.*disabled'
         onefold user can ann read bucket/new; onefold s3 key list --output json | grep narrow",
    ));
}

#[simulated]
#[test]
fn a_second_restore_of_a_backup_gives_no_right_back() {
    let (mut first, mut second) = (Site::new(), Site::new());
    for site in [&mut first, &mut second] {
        site.found(1, "");
        site.until("onefold upgrade finish");
    }
    let folder = first.must(
        "{ onefold user add ann; onefold user grant ann read:bucket/data; onefold backup create saved; } >&2; pwd",
    );
    let restore = format!("onefold backup restore {}/saved", folder.trim());
    second.must(&format!(
        "{restore}; onefold user can ann read bucket/data; onefold user revoke ann read:bucket/data
         {restore}; fails onefold user can ann read bucket/data"
    ));
}

#[simulated]
#[test]
fn a_standby_that_follows_with_a_leavers_login_hears_of_the_removal() {
    end_the_login_of_a_standby("user remove eve");
}

#[simulated]
#[test]
fn a_standby_that_follows_with_a_demoted_administrators_login_hears_of_it() {
    end_the_login_of_a_standby("user set-role eve member");
}

#[simulated]
#[test]
fn a_standby_that_follows_with_a_revoked_login_hears_of_it() {
    end_the_login_of_a_standby("user revoke-login eve --all");
}

/// After the command at the primary, the standby's own login of that person does nothing there.
fn end_the_login_of_a_standby(command: &str) {
    let mut site = Site::new();
    for node in [1, 2] {
        site.start(node, "--tls");
        site.until(&format!(
            "onefold --endpoint $PEER{node} --login n{node}/tls/admin.pem upgrade finish"
        ));
    }
    let must = |commands: &str| {
        format!(
            r#"a() {{ onefold --endpoint $PEER1 --login n1/tls/admin.pem "$@"; }}
           b() {{ onefold --endpoint $PEER2 --login n2/tls/admin.pem "$@"; }}; {commands}"#
        )
    };
    site.must(&must(
        "a user add eve --role admin | onefold --endpoint $PEER1 --login eve login
         b user add eve --role admin | onefold --endpoint $PEER2 --login eve-at-b login
         b standby follow --from $PEER1 --from-login eve --interval 200ms",
    ));
    site.until(&must("a standby status | grep '^standby'"));
    let as_eve = "onefold --endpoint $PEER2 --login eve-at-b s3 key list";
    site.must(&must(&format!("{as_eve}; a {command}")));
    site.until(&format!("fails {as_eve}"));
}

#[simulated]
#[test]
fn a_namesake_gets_nothing_from_a_buckets_policy() {
    if !has(&["curl"]) {
        return;
    }
    let site = Site::of_three("");
    let key = "onefold s3 key create --user ann --access-key ann --secret-key ann-secret";
    site.must(&format!(
        r#"{S3} onefold user add ann; {key}; onefold s3 key create --access-key owner --secret-key owner-secret
           s3 owner PUT data; s3 owner PUT data/a -d pay
           s3 owner PUT data?policy= -d '{{"Statement":{{"Effect":"Allow","Action":"s3:GetObject",
             "Principal":{{"AWS":"arn:aws:iam::onefold:user/ann"}},"Resource":"arn:aws:s3:::data/*"}}}}'
           s3 ann GET data/a; onefold user remove ann; onefold user add ann; {key}
           (s3 ann GET data/a || true) | grep AccessDenied"#
    ));
}

#[simulated]
#[test]
fn tags_that_a_policy_denies_show_at_no_port_and_in_no_copy() {
    if !has(&["curl"]) {
        return;
    }
    let site = Site::of_three("");
    site.must(&format!(
        r#"{S3} onefold user add ann | onefold --endpoint $PEER1 --login ann.pem login
           ann() {{ onefold --endpoint $PEER1 --login ann.pem "$@"; }}
           onefold s3 key create --user ann --access-key ann --secret-key ann-secret
           onefold s3 key create --access-key owner --secret-key owner-secret
           s3 owner PUT data; s3 owner PUT own; onefold user grant ann read:bucket/data write:bucket/own read:bucket/own
           s3 owner PUT data/in/tagged -d pay -H x-amz-tagging:grade=hidden; s3 owner PUT data/in/plain -d pay
           ann fs stat /data/in/tagged | grep hidden
           s3 owner PUT data?policy= -d '{{"Statement":{{"Effect":"Deny","Action":"s3:GetObjectTagging",
             "Principal":{{"AWS":"arn:aws:iam::onefold:user/ann"}},"Resource":"arn:aws:s3:::data/*"}}}}'
           ann fs stat /data/in/tagged >shown; absent hidden shown; ann fs cat /data/in/tagged | grep pay
           fails ann fs cp /data/in/tagged /own/a; ann fs cp /data/in/plain /own/b
           fails ann fs cp -r /data/in /own/all; ann fs stat /own/all/plain; fails ann fs stat /own/all/tagged
           (s3 ann PUT own/c -H x-amz-copy-source:data/in/tagged || true) | grep AccessDenied
           s3 ann PUT own/c -H x-amz-copy-source:data/in/tagged -H x-amz-tagging-directive:REPLACE
           s3 ann PUT own/d -H x-amz-copy-source:data/in/plain"#
    ));
}

#[simulated]
#[test]
fn a_restored_keyspace_has_the_etcd_users_that_it_had_last() {
    let mut site = Site::new();
    site.start(1, "--tls");
    site.until("onefold upgrade finish");
    site.must(
        "onefold kv keyspace create app; kv() { onefold kv \"$@\" --keyspace app; }; kv put a 1
         for name in root leaver; do echo first | kv user add $name; kv user grant $name root; done
         kv auth enable; onefold backup create backups; kv user delete leaver
         onefold backup restore backups --keyspace app --to copy
         onefold kv user list --keyspace copy >users; grep root users; absent leaver users
         onefold kv keyspace delete app --force",
    );
    site.until("onefold backup restore backups --keyspace app 2>said; grep 'had last' said");
    site.must("onefold kv user list --keyspace app >users; grep root users; absent leaver users");
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_keyspace_that_was_lost_is_restored_with_the_etcd_users_that_it_had_last() {
    let mut site = Site::new();
    site.found(1, "");
    site.add(&[2, 3, 4, 5], "");
    site.until("onefold upgrade finish");
    site.must(
        "onefold kv keyspace create app; kv() { onefold kv \"$@\" --keyspace app; }; kv put a 1
         for name in root leaver; do echo first | kv user add $name; kv user grant $name root; done
         kv auth enable; onefold backup create backups; kv user delete leaver; sleep 5",
    );
    let holders = site.must("onefold kv keyspace list --output json");
    let keyspaces: serde_json::Value = serde_json::from_str(&holders).expect("JSON");
    let app = keyspaces.as_array().expect("a list").iter().find(|known| known["name"] == "app");
    let holders = app.and_then(|app| app["members"].as_array()).expect("its nodes");
    let others = holders.iter().filter_map(|node| node.as_u64()).filter(|node| *node != 1);
    for node in others.take(2) {
        site.kill(node as u16);
    }
    site.until("onefold kv keyspace delete app --force --discard-survivors");
    site.until("onefold backup restore backups --keyspace app 2>said; grep 'had last' said");
    site.must("onefold kv user list --keyspace app >users; grep root users; absent leaver users");
}
