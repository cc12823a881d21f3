//! Commands that were not meant: each can be undone, or is refused.

use crate::encrypted::site::Site;
use onefold_hypervisor::simulated;

fn with_one_node(flags: &str) -> Site {
    let mut site = Site::new();
    site.found(1, flags);
    site.until("onefold upgrade finish");
    site
}

#[simulated]
#[test]
fn a_removed_bucket_comes_back_from_any_group_also_if_its_name_was_taken() {
    let site = with_one_node("--namespace-groups 1");
    site.until("onefold fs groups | grep files/1");
    site.must(
        "onefold fs mkdir /photos; onefold fs quota /photos --files 77; seq 5000 >cat
         onefold fs put cat /photos/2026/cat; onefold fs rm -r /photos/
         onefold fs ls --removed / | grep /photos/",
    );
    site.refuses("onefold fs ls /photos", "no bucket");
    site.refuses("onefold fs undelete /photos/2026/cat", "`onefold fs undelete /photos`");
    site.must("onefold user add ann --role reader | onefold --login ann login");
    site.refuses("onefold --login ann fs undelete /photos", "ann");
    let is_back = "onefold fs cat /photos/2026/cat | cmp - cat";
    site.must(&format!(
        "onefold fs undelete /photos; {is_back}; onefold fs quota /photos | grep 77"
    ));

    site.must("onefold fs rm -r /photos; onefold fs mkdir /photos; onefold fs put cat /photos/new");
    site.must(&format!("onefold fs undelete /photos; {is_back}"));
    site.must("onefold fs undelete /photos; onefold fs stat /photos/new");

    site.must("onefold fs rm -r --for-good /photos");
    site.refuses("onefold fs undelete /photos", "no bucket");
}

#[simulated]
#[test]
fn each_content_of_a_bucket_that_was_removed_several_times_comes_back() {
    let site = with_one_node("");
    site.must(
        "for run in 1 2 3; do
             onefold fs mkdir /photos; echo $run | onefold fs put - /photos/cat; onefold fs rm -r /photos/
         done
         onefold fs mkdir /photos
         for run in 3 2 1; do
             onefold fs undelete /photos --to run$run/; onefold fs cat /photos/run$run/cat | grep $run
         done",
    );
}

#[simulated]
#[test]
fn the_files_and_the_log_of_a_service_go_only_with_the_service() {
    let site = with_one_node("");
    site.must("onefold user add ada --role admin");
    site.must("onefold s3 key create --user ada --access-key key --secret-key the-secret");
    let module = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/modules/counter.wat");
    let port = site.base_port + 50;
    site.must(&format!(
        "onefold service deploy {module} --name tally --mode durable --port {port}"
    ));
    site.must("onefold fs mkdir /attic; echo | onefold fs put - /onefold-services/stray");
    site.must(
        "onefold fs ls -r /onefold-services | grep -o '/onefold.*wasm' >module
         onefold fs get $(<module) same; onefold fs put same $(<module)",
    );
    let curl = "/usr/bin/curl -sS --fail-with-body --cacert n1/tls/ca.pem";
    let through_s3 = format!(
        "{curl} --aws-sigv4 aws:amz:us-east-1:s3 -u key:the-secret -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
         -X DELETE https://$S31$(onefold fs ls -r /onefold-services | grep -o '/onefold.*wasm')"
    );
    let through_etcd = format!(
        r#"{curl} --cert n1/tls/admin.pem -H 'onefold-keyspace: onefold-services' \
           https://$ETCD1/v3/kv/deleterange -d '{{"key": "AA==", "range_end": "AA=="}}'"#
    );
    for tidying in [
        "onefold fs rm -r /onefold-services",
        "onefold fs rm '/onefold-services/*/modules/*'",
        "onefold fs mv '/onefold-services/tally*' /attic/",
        "onefold kv keyspace delete onefold-services --force --discard-survivors",
        "onefold kv --keyspace onefold-services del --prefix",
        "echo junk | onefold fs put - $(<module)",
        "onefold fs cp /onefold-services/stray $(<module)",
        "onefold fs mv /onefold-services/stray $(<module)",
        &through_s3,
        &through_etcd,
    ] {
        site.refuses(tidying, "onefold service remove");
    }
    site.must(
        "onefold fs rm /onefold-services/stray; onefold service remove tally
         onefold fs rm -r /onefold-services; onefold kv keyspace delete onefold-services --force",
    );
}

#[simulated]
#[test]
fn deleting_all_keys_names_a_command_that_still_reads_them() {
    let site = with_one_node("");
    site.must("onefold kv put colour blue; onefold kv put shape round");
    assert_eq!(site.must("onefold kv del --prefix shape 2>&1"), "1\n");
    let warning = site.must("onefold kv del --prefix 2>&1");
    let command = warning.split('`').nth(1).expect(&warning);
    assert_eq!(site.must(command), "colour\nblue\n");
}

#[simulated]
#[test]
fn a_token_neither_converts_the_directory_of_another_cluster_nor_is_used_up_by_it() {
    let mut site = with_one_node("");
    site.must("onefold node invite >token");
    site.start(2, "");
    site.until("grep 'is ready' n2.log");
    site.start(2, "--token $(<token)");
    site.until("grep 'the token is of another cluster' n2.log");
    site.must("test ! -e n2/tls; test ! -e n2/encrypted");
    site.start(3, "--token $(<token)");
    site.until("grep 'is ready' n3.log");
}

#[simulated]
#[test]
fn a_sync_from_an_empty_source_can_be_undone_in_both_directions() {
    let site = with_one_node("");
    site.must("mkdir -p full/2026 empty; seq 9 >full/2026/a; onefold fs mkdir /box; onefold fs sync full /box");
    let warning = site.must("onefold fs sync empty /box --delete 2>&1");
    site.must("onefold fs sync /box full --delete; test ! -e full/2026");
    site.must(warning.split('`').nth(1).expect(&warning));
    site.must("onefold fs cat /box/2026/a | cmp - full.removed-*/2026/a");
}

#[simulated]
#[test]
fn an_empty_data_directory_beside_a_used_disk_is_refused_and_stays_empty() {
    let mut site = with_one_node("--chunk-dir disk");
    site.kill(1);
    site.must("mv n1 unmounted; mkdir n1");
    site.refuses(&Site::start_command(1, "--tls --chunk-dir disk"), "Mount the data directory");
    site.must("rmdir n1");
}

#[simulated]
#[test]
fn a_sync_deletes_a_link_in_its_target_and_not_the_files_behind_it() {
    let site = with_one_node("");
    site.must("onefold fs mkdir /site; echo | onefold fs put - /site/index");
    site.must("mkdir -p www home/deep; echo >home/deep/thesis; ln -s ../home www/uploads");
    site.must(
        "onefold fs sync --delete /site www; test -e home/deep/thesis; test ! -L www/uploads",
    );
    site.must(
        "ln -s ../home www/uploads; echo | onefold fs put - /site/uploads/new
         onefold fs sync --delete /site www 2>said; test -e home/deep/thesis; test -e home/new
         grep 'nothing is removed behind' said",
    );
}

#[simulated]
#[test]
fn a_sync_that_deletes_follows_a_file_that_becomes_a_folder_and_back() {
    let site = with_one_node("");
    site.must(
        "onefold fs mkdir /site; onefold fs mkdir /copy; mkdir www
         pass() { onefold fs sync --delete www /site; onefold fs sync --delete /site /copy
                  onefold fs sync --delete /copy back; diff -r www back; }
         echo 1 >www/a; echo 2 >www/a.txt; pass
         rm www/a; mkdir -p www/a/b; echo 3 >www/a/b/c; pass
         rm -r www/a; echo 4 >www/a; pass",
    );
}

#[simulated]
#[test]
fn a_sync_does_not_fail_at_what_it_leaves_out() {
    let site = with_one_node("");
    site.must("onefold fs mkdir /site; mkdir www; echo >www/index; ln -s nowhere www/broken");
    site.refuses("onefold fs sync www /site", "leads nowhere");
    site.must("onefold fs sync www /site --exclude broken");
}

#[simulated]
#[test]
fn a_backup_into_a_data_directory_is_warned_of() {
    let site = with_one_node("");
    site.must("onefold kv put colour blue; onefold backup create n1/backups 2>&1 | grep 'warning.*data directory'");
    site.until("(onefold doctor || :) | grep 'warning.*last backup.*data directory'");
}

#[simulated]
#[test]
fn a_schedule_goes_on_without_its_marker_and_doctor_misses_its_owner() {
    let site = with_one_node("");
    site.must(
        "onefold user add boss --role admin | onefold --login boss login; onefold kv put colour blue
         onefold --login boss backup schedule set $PWD/saved --every 2s",
    );
    site.until("ls saved/backups/*");
    site.must("echo damaged >saved/onefold-backups.json; ls saved/backups >before");
    site.until("[ $(ls saved/backups | grep -cvxFf before) -ge 2 ]");

    site.must("onefold --login boss backup schedule set $PWD/daily --every 24h");
    site.until("ls daily/backups/*");
    site.must("onefold user remove boss");
    site.until("(onefold doctor || true) | grep boss");
}

#[simulated]
#[test]
fn a_check_shows_older_versions_only_to_who_may_list_them() {
    let site = with_one_node("--s3-key tester:tester-secret");
    site.must(
        r#"onefold fs mkdir /staff
        /usr/bin/curl -sSf --cacert n1/tls/ca.pem --aws-sigv4 aws:amz:us-east-1:s3 -u tester:tester-secret -X PUT \
            -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -H 'content-type: text/xml' "https://$S31/staff?versioning=" \
            -d '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
        seq 60000 | onefold fs put - /staff/dismissal; onefold fs rm /staff/dismissal
        onefold user add ann | onefold --login ann login
        echo '{"Statement": {"Effect": "Allow", "Action": ["s3:ListBucket", "s3:GetObject"],
            "Resource": ["arn:aws:s3:::staff", "arn:aws:s3:::staff/*"]}}' >policy
        onefold user policy ann policy"#,
    );
    site.must("onefold fs check /staff 2>&1 | grep 'checked 1 file'");
    site.until("onefold --login ann fs check /staff 2>&1 | grep 'checked 0 files'");
}
