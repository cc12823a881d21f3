//! What all commands share: examples, questions, contexts, and help with a mistake.

use std::fs;

use crate::encrypted::site::Site;
use crate::local_cluster::{LocalCluster, free_base_port};
use crate::readme::shell;

fn with_plaintext_node() -> Site {
    let mut site = Site::new();
    site.start(1, "");
    site.until("grep 'is ready' n1.log");
    site
}

#[test]
#[ignore = "slow"]
fn the_examples_of_help_that_need_only_a_local_cluster_run() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start_with(folder.path(), 3, free_base_port(), &["--zones", "3"]);
    fs::write(folder.path().join("counter.wat"), include_str!("modules/counter.wat"))
        .expect("writable");
    let lines = include_str!("../../src/help/examples.txt").lines();
    let lines = lines.filter(|line| !line.starts_with('?'));
    let script = Vec::from_iter(lines.map(|line| line.trim_start_matches("+ ")))
        .join("\n")
        .replace("/tmp/onefold", cluster.data_dir().to_str().expect("a plain path"))
        .replace("8000", &(cluster.base_port() + 50).to_string());
    let output = shell(folder.path(), &format!("set -v\n{script}"))
        .env("ONEFOLD_ENDPOINT", cluster.endpoints())
        .env("XDG_CONFIG_HOME", folder.path())
        .output()
        .expect("bash");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    cluster.stop();
}

#[test]
fn what_destroys_asks_on_a_terminal_and_nowhere_else() {
    let site = with_plaintext_node();
    site.must(
        r#"export ONEFOLD_ENDPOINT=$PEER1
        answer() { echo "$1" | script -qec "onefold $2" /dev/null >said; }
        for key in a/1 b/1 c/1 d; do onefold kv put $key v; done
        fails answer n 'kv del --prefix a/'; grep 'all keys that begin with "a/"' said
        fails answer '' 'kv del --prefix a/'; onefold kv get a/1
        answer y 'kv del --prefix a/'; fails onefold kv get a/1
        answer n 'kv del --prefix b/ --yes'; absent Continue said; fails onefold kv get b/1
        echo n | onefold kv del --prefix c/; fails onefold kv get c/1
        answer n 'kv del d'; fails onefold kv get d

        onefold s3 key create --access-key app --bucket photos --read-only
        fails answer n 's3 key create --access-key app --objects-only'; grep 'replaces the secret' said
        onefold s3 key show app | grep 'may do *read in photos$'
        answer n 's3 key create --access-key other'
        fails answer n 'service restart notes --lose-memory'; grep 'in its memory' said

        onefold kv keyspace create one; onefold kv keyspace create two
        fails onefold kv keyspace remove one
        fails answer y 'kv keyspace remove one'
        answer one 'kv keyspace remove one'; fails onefold kv keyspace show one
        onefold kv keyspace remove two --yes"#,
    );
}

#[test]
fn contexts_switch_between_clusters_and_keep_logins_secret() {
    let mut site = with_plaintext_node();
    site.found(2, "");
    site.must(
        r#"which_one() { onefold kv get name --print-value-only "$@"; }
        onefold user create ann --role admin >token; rm onefold/login.pem
        onefold login --context safe <token
        onefold context create plain --endpoint $PEER1
        fails onefold context create plain --endpoint $PEER2
        for name in safe plain; do onefold kv put name $name --context $name; done
        [ "$(stat -c %a onefold/contexts.json onefold/contexts/safe/login.pem | sort -u)" = 600 ]

        onefold context use safe; [ $(which_one) = safe ]
        onefold context show --json | grep '"current": true'
        [ $(which_one --context plain) = plain ]
        [ $(ONEFOLD_CONTEXT=plain which_one) = plain ]
        [ $(ONEFOLD_ENDPOINT=$PEER1 which_one) = plain ]
        [ $(ONEFOLD_CONTEXT=safe which_one --endpoint $PEER1) = plain ]
        [ $(ONEFOLD_ENDPOINT=$PEER1 ONEFOLD_LOGIN=none which_one --context safe) = safe ]
        [ $(which_one --context safe --endpoint $PEER2) = safe ]

        onefold context remove safe; [ ! -e onefold/contexts/safe ]
        fails onefold context show"#,
    );
    site.refuses("onefold status --context plian", r#"did you mean "plain"?"#);
    site.must("exits 2 2 onefold login --context ../up </dev/null");
}

#[test]
fn a_login_does_not_destroy_that_of_another_cluster() {
    let mut site = Site::new();
    site.found(1, "");
    site.found(2, "");
    site.must(
        r#"log_in() { onefold user create ann --role admin --login n$1/tls/admin.pem | onefold login --login ann.pem; }
        log_in 1; log_in 1; [ ! -e ann.1.pem ]
        onefold kv put name first --login ann.pem
        log_in 2 2>said; grep ann.1.pem said
        fails onefold kv get name --login ann.pem
        onefold kv get name --login ann.1.pem"#,
    );
}

#[test]
fn the_login_of_an_earlier_trial_is_left_out_only_while_the_users_plaintext_node_runs() {
    let mut site = Site::new();
    site.found(1, "");
    site.stop(1);
    site.must("mv n1 first; ln -sf $PWD/first/tls/admin.pem onefold/login.pem");
    site.start(1, "");
    site.until("grep 'is ready' n1.log");
    site.must("onefold kv put colour blue --endpoint $PEER1");

    // As another user would run it.
    site.start_after("export XDG_CONFIG_HOME=/dev/null", 1, "");
    site.until("onefold kv get colour --endpoint $PEER1 --login none");
    site.refuses("onefold kv get colour --endpoint $PEER1", "--login none");
}

#[test]
fn errors_name_the_flag_or_the_name_that_helps() {
    let site = with_plaintext_node();
    for (flag, taken) in [
        ("--listen", "$PEER1"),
        ("--etcd-listen", "$ETCD1"),
        ("--s3-listen", "$S31"),
        ("--http-listen", "$HTTP1"),
    ] {
        let second = Site::start_command(2, &format!("{flag} {taken}"));
        site.refuses(&second, &format!("give {flag} another address"));
    }
    let onefold = "onefold --endpoint $PEER1";
    site.must(&format!(
        "{onefold} fs mkdir /photos; {onefold} kv keyspace create billing; {onefold} user create alice"
    ));
    site.refuses(&format!("{onefold} fs ls /phtoos"), r#"did you mean "photos"?"#);
    site.refuses(&format!("{onefold} kv get k --keyspace biling"), r#"did you mean "billing"?"#);
    site.refuses(&format!("{onefold} user remove alcie"), r#"did you mean "alice"?"#);
    site.refuses(&format!("{onefold} user show alcie"), r#"did you mean "alice"?"#);
    site.until(&format!("{onefold} node list | grep 'system default files billing'"));
    site.must(&format!("exits 2 2 {onefold} node maintenance 1 --for 8d"));
    site.must("exits 2 2 onefold status --endpoint http://$PEER1");
    site.refuses(&format!("{onefold} fs ls /videos"), "`onefold fs mkdir`");
    site.refuses("onefold bucket list", "`fs ls /`");
    site.refuses("ONEFOLD_KV_GET_LIMIT=x onefold kv get k", "ONEFOLD_KV_GET_LIMIT: invalid value");
    site.must(&format!(
        "{onefold} kv role create reader; {onefold} backup create saved
         {onefold} s3 key create --bucket phtoos 2>&1 | grep 'did you mean'"
    ));
    site.refuses(&format!("{onefold} kv role show raeder"), r#"did you mean "reader"?"#);
    site.refuses(&format!("{onefold} backup restore saved --path /photos"), "--to");
    site.refuses(&format!("{onefold} backup restore saved --path /fotos"), r#"mean "photos"?"#);
}

#[test]
fn the_time_that_a_backup_is_listed_with_chooses_it() {
    with_plaintext_node().must(
        r#"export ONEFOLD_ENDPOINT=$PEER1
        onefold fs mkdir /shop
        for day in old new; do
            echo $day | onefold fs put - /shop/file; onefold kv put key $day; onefold backup create saved; sleep 1
        done
        listed=$(onefold backup list saved | awk 'END { print $2, $3 }')
        onefold backup restore saved --at "$listed" --path /shop --to then
        onefold fs cat /then/file | grep new
        onefold backup restore saved --at "$listed" --keyspace default --to then
        onefold kv get key --keyspace then | grep new"#,
    );
}

#[test]
fn json_is_printed_unless_a_stronger_source_asks_for_a_table() {
    Site::new().must(
        r#"onefold version --json | grep '"version"'
        ONEFOLD_OUTPUT=table onefold version --json | grep '"version"'
        [ "$(ONEFOLD_JSON=1 onefold version --output table)" = "$(onefold --version)" ]"#,
    );
}
