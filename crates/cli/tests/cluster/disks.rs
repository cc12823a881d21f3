//! Nodes with several disks, as their operator meets them.

use crate::disk::Disk;
use crate::encrypted::site::Site;
use crate::surface::try_send;
use onefold_hypervisor::simulated;

/// `is NODE FOLDER STATE`; `put NAME` stores the file `numbers`, and `has NAME` compares with it.
const SHELL: &str = r#"export ONEFOLD_ENDPOINT=$PEER1
    is() { onefold disk list $1 | grep -E "$PWD/$2 +$3"; }
    put() { onefold fs put numbers /data/$1; }; has() { onefold fs cat /data/$1 | cmp - numbers; }"#;
const FILL: &str = "seq 1000000 1060000 >numbers; onefold fs mkdir /data; put first";

fn sh(commands: &str) -> String {
    format!("{SHELL}\n{commands}")
}

fn start(site: &mut Site, flags: &str) {
    site.start(1, flags);
    site.until("grep 'is ready' n1.log");
}

#[simulated]
#[test]
fn a_lost_disk_is_shown_everywhere_costs_no_file_and_is_replaced_through_another_node() {
    let (mut site, join) = (Site::new(), "--join $PEER1,$PEER2,$PEER3");
    site.must(r#"printf '[start]\nchunk-dir = ["a3", "b3"]' >config"#);
    site.start(1, &format!("{join} --chunk-dir a1 --chunk-dir b1"));
    site.start_after("export ONEFOLD_CHUNK_DIR=a2,b2", 2, join);
    site.start(3, &format!("{join} --config config"));
    site.until(&sh("onefold status | grep '6 disks: 6 active'"));
    site.must(&sh(&format!(
        "onefold disk drain 2 $PWD/b2; {FILL}; onefold disk drain 2 $PWD/b2 --undo"
    )));
    site.until("ls a2/*.chunk");

    site.must("mv a2 pulled; mkdir a2");
    site.until(&sh("is 2 a2 missing; ls b2/*.chunk; has first"));
    site.refuses(&sh("onefold status"), "a2 is not there; mount it");
    site.refuses(&sh("onefold doctor"), "a2 is not there; mount it");
    site.must(&sh(
        "onefold fs scrub 2>said; grep 'not all replicas of node 2' said; absent 'node 1' said",
    ));
    let http = format!("127.0.0.1:{}", site.base_port + 23);
    let (_, metrics) = try_send(&http, "GET", "/metrics", "").expect("it answers");
    let is_told =
        |it: &str| it.starts_with("onefold_disk_out_of_service") && it.ends_with("a2\"} 1");
    assert!(metrics.lines().any(is_told), "{metrics}");

    site.refuses(&sh("onefold disk add 3 $PWD/pulled"), "is a disk of node 2");
    site.refuses(&sh("onefold disk add 2 relative"), "not an absolute path");
    site.refuses(&sh("onefold disk add 9 $PWD/c9"), "has no node 9");
    site.refuses(&sh("onefold disk remove 2 $PWD/b2"), "last disk");
    site.must(&sh(
        "put second; rmdir a2; onefold disk add 2 $PWD/c2; onefold disk remove 2 $PWD/a2
        timeout 100 onefold disk remove 2 $PWD/b2; rmdir b2; ls c2/*.chunk; has first; has second",
    ));
    site.until(&sh("onefold status | grep '5 disks: 5 active'"));
}

#[simulated]
#[test]
fn an_encrypted_node_moves_to_its_disks_hides_them_from_jobs_and_is_read_when_stopped() {
    let (mut site, key) = (Site::new(), "--encryption-key-file key");
    site.must("(umask 077; head -c 32 /dev/urandom | base64 >key)");
    start(&mut site, &format!("--tls {key}"));
    site.must(&sh(FILL));
    site.kill(1);
    site.refuses(
        &Site::start_command(1, &format!("--tls {key} --chunk-dir a,./a/")),
        "the same disk",
    );
    start(&mut site, &format!("--tls {key} --chunk-dir a --job-sandbox relaxed"));
    site.until(&sh("is 1 n1/chunks drained"));
    site.must(&sh("has first; ls a/*.chunk; absent -r 1059999 a
        onefold disk add 1 $PWD/b; put second"));
    site.until("grep disk.add n1/audit/changes.jsonl");
    let seen = site.must(&sh(r#"onefold mr run --mapper "wc -l; ls $PWD/a $PWD/b" --reducers 0 -i /data/first --output /data/out >&2
        onefold fs cat /data/out/part-m-00000"#));
    if onefold_untested::require(!site.must("cat n1.log").contains("cannot contain"), "namespaces")
    {
        assert!(seen.contains("/b:") && !seen.contains("chunk"), "{seen}");
    }
    site.kill(1);
    site.must(&format!(
        "onefold backup create whole --data-dir n1 {key}; onefold backup verify whole"
    ));
    site.refuses(
        &format!("mv a away; onefold backup create part --data-dir n1 {key}"),
        "a is not there",
    );
}

#[test]
#[ignore = "mounts a file system, which takes root"]
fn a_disk_that_hangs_fills_or_fails_costs_only_its_own_chunks() {
    let mut site = Site::new();
    let disk = Disk::mount(&site.path("a.img"), &site.path("a"));
    start(&mut site, "--chunk-dir a");
    site.must(&sh(&format!("{FILL}; onefold disk add 1 $PWD/b")));

    disk.freeze();
    site.until(&sh("put second"));
    site.must(&sh("onefold fs scrub --no-wait"));
    site.until(&sh("is 1 a hanging"));
    site.must(&sh(
        "onefold mr run --mapper 'wc -l' --reducers 0 -i /data/second --output /data/out",
    ));
    disk.thaw();
    site.until(&sh("is 1 a active; has first"));

    site.kill(1);
    disk.freeze();
    start(&mut site, "");
    site.until(&sh("has second"));
    disk.thaw();
    site.until(&sh("is 1 a active; has first"));

    site.must("fails fallocate -l 2G a/ballast");
    site.until(&sh("is 1 a full; put third; has first"));

    // As after an error of the device: ext4 refuses every write.
    site.must(&sh("rm a/ballast; mount -o remount,abort a; onefold fs scrub --no-wait"));
    site.until(&sh("is 1 a failed; put fourth; has second; has third"));
    site.until("umount a");
    site.until(&sh("is 1 a missing"));
    site.must("mount -o loop a.img a");
    site.until(&sh("is 1 a '(active|full)'; has first; has fourth"));
    site.kill(1);
}

#[test]
#[ignore = "mounts a file system, which takes root"]
fn what_has_no_room_on_the_other_disks_is_drained_to_another_node() {
    let (mut site, join) = (Site::new(), "--join $PEER1,$PEER2,$PEER3,$PEER4");
    let _disk = Disk::mount(&site.path("b.img"), &site.path("b"));
    site.must("mkdir b/chunks; fallocate -l 800M b/ballast");
    site.start(1, &format!("{join} --chunk-dir a,b/chunks"));
    (2..=4).for_each(|node| site.start(node, join));
    site.until(&sh("onefold status; is 1 b/chunks full"));
    site.must(&sh(&format!(
        "{FILL}; ls a/*.chunk; timeout 110 onefold disk remove 1 $PWD/a; has first"
    )));
    site.until(&sh("ls n2/chunks/*.chunk n3/chunks/*.chunk n4/chunks/*.chunk"));
    site.kill(1);
}
