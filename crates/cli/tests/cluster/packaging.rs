//! The files in `packaging/` agree with the program. What needs their own tools is in `tests/packaging`.

use std::collections::BTreeSet;

use crate::encrypted::site::Site;

const PACKAGING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packaging");
const COUNTER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/modules/counter.wat");

fn metrics_in(text: &str) -> BTreeSet<&str> {
    let words = text.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
    words.filter(|word| word.starts_with("onefold_") || word.starts_with("process_")).collect()
}

#[test]
fn nodes_run_on_the_sample_configuration_and_have_every_metric_that_is_watched() {
    let mut site = Site::new();
    site.must(&format!(
        "cp '{PACKAGING}/onefold.toml' sample.toml
         sed 's/^#\\([a-z]\\)/\\1/' sample.toml >all.toml
         umask 077; head -c 32 /dev/urandom >key"
    ));
    site.start(1, "--config sample.toml");
    site.until("onefold node invite >token");
    site.start(
        2,
        "--config all.toml --advertise $PEER2 --encryption-key-file key --access-log access --token $(<token)",
    );
    site.until("[ $(onefold node list | grep -c active) = 2 ] && onefold node list | grep north");
    site.must("absent secret n1.log");
    let port = site.base_port + 60;
    site.must(&format!("onefold service deploy --name counter --port {port} '{COUNTER}'"));
    site.until("mkdir -p backups; onefold backup schedule set backups --every 1h");

    let watched = site.must(&format!("cd '{PACKAGING}/monitoring'; cat alerts.yml dashboard.json"));
    let watched = metrics_in(&watched);
    assert!(watched.len() > 40, "{watched:?}");
    site.until(
        "rm -f b.tar.gz; onefold doctor --bundle b.tar.gz; tar -xf b.tar.gz
         grep onefold_backup_ */*/metrics.txt",
    );
    // Only a second site has those of a standby, only a bucket with rules those of notifications, and only a cluster
    // with an identity provider all of identities. A test of the page keeps the document true.
    let pages = site.must(&format!(
        "cat */*/metrics.txt; grep -E '^. `onefold_(standby|notifications|identity)_' '{PACKAGING}/../docs/metrics.md'"
    ));
    assert_eq!(watched.difference(&metrics_in(&pages)).collect::<Vec<_>>(), [] as [&&str; 0]);
}

#[test]
fn every_verb_has_a_man_page_with_its_flags_and_variables() {
    let site = Site::new();
    site.must(
        "ONEFOLD_TOKEN=planted onefold man a/man1; ls a/man1/onefold{,-doctor,-kv-lease-create}.1",
    );
    let page = site.must("cat a/man1/onefold-start.1");
    assert!(page.contains(r"\-\-data\-dir") && page.contains("ONEFOLD_DATA_DIR"), "{page}");
    site.must("absent -r planted a");
    site.refuses("onefold man a/man1/onefold.1", "cannot write in");
}

#[test]
fn nodes_with_one_key_form_an_encrypted_cluster_that_tokens_join_too() {
    let Some(openssl) = onefold_untested::program("/usr/bin/openssl") else { return };
    let mut site = Site::new();
    site.must(&format!(
        "{openssl} genrsa -out key 2048; {openssl} rsa -in key -traditional -out bare
         {openssl} genrsa -out other 2048; {openssl} genpkey -algorithm ed25519 -out curve"
    ));
    site.start(1, "--authority-key-file key --join $PEER1,$PEER2");
    site.start(2, "--authority-key-file bare --join $PEER1,$PEER2");
    site.until("onefold node invite >token");
    site.start(3, "--token $(<token)");
    site.until("[ $(onefold node list | grep -c active) = 3 ]");
    site.must("cmp n1/tls/ca.pem n2/tls/ca.pem");
    site.refuses("onefold status --login none --endpoint $PEER1", "encrypted");

    site.kill(2);
    let start = |node, key| Site::start_command(node, &format!("--authority-key-file {key}"));
    site.refuses(&start(2, "other"), "is not the key that");
    site.refuses(&start(4, "curve"), "no whole RSA key");
    site.refuses(&(start(4, "other") + " --join $PEER1"), "another cluster");
}
