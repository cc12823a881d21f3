//! Disks that are full, of bytes or of inodes, and the disks of dead nodes.

use onefold_hypervisor::simulated;
use std::path::PathBuf;
use std::process::Command;

use crate::encrypted::site::Site;
use crate::standby::COUNTER;

const JOIN: &str = "--join $PEER1,$PEER2,$PEER3";

/// `leave FOLDER MIB` shrinks a file system until so much is free.
const SHELL: &str = r#"export ONEFOLD_ENDPOINT=$PEER1
    leave() { mount -o remount,size=$(($(df -k --output=used $1 | tail -1) + $2 * 1024))k $1; }"#;

fn sh(commands: &str) -> String {
    format!("{SHELL}\n{commands}")
}

/// A file system in memory, whose size can be changed. Dropping it takes it away.
struct Tmpfs(PathBuf);

impl Tmpfs {
    fn mount(site: &Site, folder: &str) -> Self {
        site.must(&format!("mkdir {folder}; mount -t tmpfs -o size=1500m none {folder}"));
        Self(site.path(folder))
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        drop(Command::new("umount").arg("--lazy").arg(&self.0).status());
    }
}

#[test]
#[ignore = "mounts file systems, which takes root"]
fn full_data_directories_refuse_new_data_and_still_start_read_and_delete() {
    let mut site = Site::new();
    let _disks = ["n1", "n2", "n3"].map(|folder| Tmpfs::mount(&site, folder));
    (1..=3).for_each(|node| site.start(node, JOIN));
    site.until(&sh("onefold status; ls n{1,2,3}/reserve/20.reserve"));
    site.must(&sh("echo text >small; onefold fs mkdir /data; onefold fs put small /data/a; onefold kv put a 1"));

    site.must("fails cp /dev/zero n3/other");
    site.until(&sh("(onefold status || true) | grep 'data directory of node 3 is full'"));
    site.must(&sh("onefold fs put small /data/b; onefold kv put b 2"));

    site.must("fails cp /dev/zero n1/other; fails cp /dev/zero n2/other");
    site.until(&sh("fails onefold kv put c 3; fails onefold fs put small /data/c"));
    site.refuses(&sh("onefold kv put c 3"), "are full");
    site.refuses(&sh("onefold fs put small /data/c"), "are full");
    site.refuses(&sh("onefold doctor"), "data directory of node 2 is full");

    (1..=3).for_each(|node| site.kill(node));
    (1..=3).for_each(|node| site.start(node, JOIN));
    site.until(&sh("onefold fs cat /data/a | cmp - small; onefold kv get b | grep 2"));
    site.must(&sh("onefold fs rm /data/a; onefold kv del a; onefold disk add 2 $PWD/new"));

    site.must("rm n?/other");
    site.until(&sh("onefold status; onefold kv put c 3; onefold fs put small /data/c"));
    site.must("for n in 1 2; do mount -o remount,nr_inodes=$(df --output=iused n$n | tail -1 | tr -d ' ') n$n; done");
    site.until(&sh("(onefold status || true) | grep 'data directory of node 2 is out of inodes'"));
    site.until(&sh("fails onefold kv put d 4"));
    site.kill(1);
    site.start(1, JOIN);
    site.until(&sh("onefold kv del c"));
}

#[test]
#[ignore = "mounts a file system, which takes root"]
fn a_durable_service_whose_log_is_refused_is_named_until_there_is_room() {
    let mut site = Site::new();
    let _disk = Tmpfs::mount(&site, "n1");
    site.start(1, "");
    site.until(&sh("onefold status; ls n1/reserve/20.reserve"));
    let port = site.base_port + 60;
    site.must(&sh(&format!(
        "onefold service deploy {COUNTER} --name tally --port {port} --mode durable"
    )));
    let count = format!("/usr/bin/curl -sSf --max-time 2 -d '' http://127.0.0.1:{}/", port + 1);

    site.must("fails cp /dev/zero n1/other");
    site.until(&format!("fails {count}"));
    site.until(&sh("(onefold doctor || true) | grep 'tally does not answer.*log takes no writes'"));
    site.until(&sh(
        "onefold status --workers >shown || true; grep 'service-snapshots *failing' shown",
    ));

    site.must("rm n1/other");
    site.until(&count);
    site.until(&sh("onefold service list | grep alone"));
}

#[test]
#[ignore = "mounts a file system, which takes root"]
fn a_log_that_has_spent_the_reserve_waits_for_room() {
    let mut site = Site::new();
    let _disk = Tmpfs::mount(&site, "n3");
    (1..=3).for_each(|node| site.start(node, JOIN));
    site.until(&sh("onefold status; ls n3/reserve/20.reserve"));
    site.must(&sh("leave n3 0; head -c 750000 /dev/urandom | base64 -w0 >value"));
    site.until(&sh("for n in {1..10}; do onefold kv put key <value; done
        grep 'waits for room' n3.log"));
    site.must(&sh("onefold kv put key last; leave n3 1000"));
    site.until("ONEFOLD_ENDPOINT=$PEER3 onefold kv get key | grep last");
    site.until(&sh("onefold status; ls n3/reserve/00.reserve"));
}

#[test]
#[ignore = "mounts a file system, which takes root"]
fn a_node_starts_without_a_free_byte_or_a_reserve_and_says_that_it_is_full() {
    let mut site = Site::new();
    let _disk = Tmpfs::mount(&site, "n1");
    site.start(1, "");
    site.until(&sh("onefold kv put key kept"));
    site.kill(1);
    site.must("rm -f n1/reserve/*; fails cp /dev/zero n1/other");
    site.start(1, "");
    site.until(&sh("onefold kv get key | grep kept; grep 'data directory is full' n1.log"));
}

#[test]
#[ignore = "mounts a file system, which takes root"]
fn a_full_disk_for_chunks_is_compacted_in_the_room_that_new_data_leaves() {
    let mut site = Site::new();
    let _disk = Tmpfs::mount(&site, "chunks");
    site.start(1, "--chunk-dir chunks --undelete-hours 0");
    site.until(&sh("onefold status"));
    site.must(&sh("head -c 500000 /dev/urandom >file; onefold fs mkdir /data
        for n in {1..12}; do onefold fs put file /data/$n; done
        leave chunks 100; onefold fs rm /data/{1..4}"));
    site.until(&sh("fails onefold fs put file /data/new"));
    site.until("grep 'moved files out of' n1.log");
    site.must(&sh("for n in {5..12}; do onefold fs cat /data/$n | cmp - file; done"));
    site.refuses(&sh("onefold fs put file /data/new"), "no space is left");

    site.must(&sh("leave chunks 1000; mount -o remount,nr_inodes=100 chunks"));
    site.until(&sh("(onefold doctor || true) | grep 'chunks is out of inodes'"));
}

#[simulated]
#[test]
fn the_only_disk_with_a_file_serves_it_from_another_node() {
    let mut site = Site::new();
    site.start(1, "--chunk-dir old");
    site.until(&sh("onefold status"));
    site.must(&sh("seq 60000 >numbers; onefold fs mkdir /data; onefold fs put numbers /data/file"));
    // A node that has lost its disk stands for a dead one, and leaves the cluster its majority.
    site.must("mv old moved");
    site.until(&sh("onefold disk list | grep missing"));
    site.until(&sh("onefold fs df | grep 'no disk'"));
    site.start(2, "--join $PEER1 --chunk-dir own");
    site.until(&sh("onefold disk list 2 | grep active"));

    site.refuses(&sh("onefold disk add 1 $PWD/own --take-over"), "in service at another node");
    site.refuses(&sh("onefold disk add 2 $PWD/moved"), "--take-over");
    site.must(&sh("onefold disk add 2 $PWD/moved --take-over"));
    site.until(&sh("timeout 5 onefold fs cat /data/file | cmp - numbers"));
}
