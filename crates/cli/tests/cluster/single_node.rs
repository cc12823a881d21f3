//! Damage on the disks of a cluster's only node, where no peer can make up for it.

use onefold_hypervisor::simulated;
use std::fs::File;
use std::os::unix::fs::FileExt;

use crate::encrypted::site::Site;

const REPAIR: &str = "onefold node repair --data-dir n1";
const KEY: &str = "--encryption-key-file key";
const READ_ALL: &str =
    "onefold fs cat /docs/first | cmp - text; onefold kv --keyspace shop get a | grep apple";

fn filled(flags: &str) -> Site {
    let mut site = Site::new();
    site.must("printf %064d 7 >key; chmod 600 key");
    site.found(1, flags);
    site.until("onefold upgrade finish");
    site.must("seq 40000 >text; onefold fs mkdir /docs; onefold fs put text /docs/first; onefold kv keyspace create shop");
    site.until("onefold kv --keyspace shop put a apple");
    site
}

/// Flips the bits of `mask` in the largest file that matches a pattern.
fn damage(site: &Site, pattern: &str, offset: u64, mask: u8) {
    let names = site.must(&format!("ls -S {pattern}"));
    let path = site.path(names.lines().next().expect("a file matches"));
    let file = File::options().read(true).write(true).open(path).expect("it is writable");
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).expect("it is long enough");
    file.write_all_at(&[byte[0] ^ mask], offset).expect("it is writable");
}

fn offset_in_log(site: &Site, text: &str) -> u64 {
    let found = site.must(&format!("grep -m1 -habo {text} n1/log/*.log"));
    found.split(':').next().and_then(|offset| offset.parse().ok()).expect(&found)
}

#[simulated]
#[test]
fn flipped_bits_in_the_log_the_identity_and_the_table_cost_nothing() {
    let mut site = filled(KEY);
    site.kill(1);
    damage(&site, "n1/log/*.log", 100, 1);
    // This makes the format look like a newer one.
    damage(&site, "n1/onefold.json", 14, 1);
    site.must(&format!("{REPAIR} {KEY} | grep 'nothing is lost'; ls n1/set-aside/*/log/*.log"));
    site.found(1, KEY);
    site.until(READ_ALL);

    site.stop(1);
    damage(&site, "n1/table/data/store/keyspaces/1/current", 10, 0xff);
    site.must(&format!("onefold backup create saved --data-dir n1 {KEY}"));
    site.found(1, KEY);
    site.until(READ_ALL);
}

#[simulated]
#[test]
fn damage_that_shows_only_when_the_groups_are_restored_stops_one_start_and_no_more() {
    let mut site = Site::new();
    site.found(1, "");
    site.until("onefold kv put a apple");
    site.stop(1);
    // The first file has the records of the groups, which opening the table does not read.
    damage(&site, "n1/table/data/store/keyspaces/1/tables/1", 60, 0xff);
    site.refuses(&Site::start_command(1, "--tls"), "is damaged");
    site.found(1, "");
    site.until("onefold kv get a | grep apple");
}

#[simulated]
#[test]
fn a_lost_batch_costs_only_what_the_table_lacks_and_that_needs_consent() {
    let mut site = filled("");
    site.stop(1);
    site.found(1, "");
    site.until("onefold kv put b banana");
    site.must("onefold kv put c cherry; onefold kv put d date");
    site.kill(1);
    for fruit in ["apple", "cherry"] {
        damage(&site, "n1/log/*.log", offset_in_log(&site, fruit), 0xff);
    }
    for file in ["format", "store/keyspaces/1/current", "store/keyspaces/0/v*"] {
        damage(&site, &format!("n1/table/data/{file}"), 10, 1);
    }
    site.refuses(REPAIR, "the latest writes to default are lost");
    site.refuses("onefold backup create saved --data-dir n1", "--allow-missing");
    site.must("onefold backup create saved --data-dir n1 --allow-missing; onefold backup ls saved /docs | grep first");
    site.must(&format!("{REPAIR} --force"));
    site.found(1, "");
    site.until(READ_ALL);
    assert_eq!(site.must("onefold kv get --prefix ''"), "b\nbanana\n");
}

#[simulated]
#[test]
fn the_intact_files_of_a_damaged_chunk_leave_a_disk_that_is_removed() {
    let site = filled(&format!("--chunk-dir old {KEY}"));
    site.must("onefold fs put text /docs/second");
    damage(&site, "old/*.chunk", 350_000, 1);
    site.must("onefold disk add 1 $PWD/new; onefold disk remove 1 $PWD/old; rm -r old");
    site.must(READ_ALL);
    let said = site.must("onefold fs unavailable / --output json 2>/dev/null || true");
    assert_eq!(serde_json::from_str::<Vec<String>>(&said).expect(&said), ["/docs/second"]);
}
