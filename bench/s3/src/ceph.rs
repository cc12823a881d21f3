//! Ceph on three nodes, each an object store daemon on a file of its own and an S3 gateway, with one
//! monitor for all. It keeps three copies and syncs them by default.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Result;
use onefold_bench_common::{NODES, free_addresses};

use crate::processes::{Processes, run};
use crate::signature::{ACCESS_KEY, SECRET_KEY};

/// Bytes of a daemon's file, which only takes what is written.
const STORE_BYTES: u64 = 30 << 30;
/// Placement groups of a pool: as many as a monitor allows with so few daemons.
const PLACEMENT_GROUPS: usize = 16;

/// A cluster; dropping it kills it and removes its data.
pub(crate) struct Ceph {
    pub(crate) processes: Processes,
    s3: Vec<String>,
}

impl Ceph {
    /// What it runs with, in words.
    pub(crate) const SETTINGS: &str = "default settings, size 3 and TCP_NODELAY; an answered write is \
                                       on the disks of all three nodes, names as well as data";

    /// Starts it with its data below a folder. Its programs are those of the path.
    ///
    /// # Errors
    ///
    /// A program is missing or fails.
    pub(crate) fn start(below: &Path) -> Result<Self> {
        let mut addresses = free_addresses(2 + NODES)?;
        let s3 = addresses.split_off(2);
        let mut ceph = Self { processes: Processes::new("ceph", below)?, s3 };
        ceph.start_monitor(&addresses)?;
        for node in 0..NODES {
            ceph.start_store(node)?;
        }
        let keys = ["--access-key", ACCESS_KEY, "--secret-key", SECRET_KEY];
        let user = ["user", "create", "--uid=bench", "--display-name=bench"];
        ceph.run("radosgw-admin", &[user, keys].concat(), "")?;
        for node in 0..NODES {
            let frontend = format!("beast endpoint={} tcp_nodelay=1", ceph.s3[node]);
            let log = format!("--log-file=gateway-{node}.log");
            let frontend = format!("--rgw-frontends={frontend}");
            ceph.spawn("radosgw", &["-f", "-n", "client.admin", &log, &frontend])?;
        }
        Ok(ceph)
    }

    fn start_monitor(&mut self, addresses: &[String]) -> Result<()> {
        let cluster = fs::read_to_string("/proc/sys/kernel/random/uuid")?;
        let cluster = cluster.trim();
        let monitor = format!("[v2:{},v1:{}]", addresses[0], addresses[1]);
        let here = self.processes.folder().display();
        let settings = format!(
            "[global]\nfsid = {cluster}\nmon host = {monitor}\nadmin socket =\nrun dir = {here}\n\
             log file = {here}/$name.log\nmon cluster log file = {here}/cluster.log\n\
             mon data = {here}/mon\nosd data = {here}/store-$id\n\
             osd pool default size = 3\nosd crush chooseleaf type = 0\n\
             osd pool default pg num = {PLACEMENT_GROUPS}\n\
             osd pool default pg autoscale mode = off\nbluestore block size = {STORE_BYTES}\n\
             [client]\nkeyring = {here}/keyring\n"
        );
        fs::write(self.processes.folder().join("ceph.conf"), settings)?;
        fs::create_dir(self.processes.folder().join("mon"))?;
        let all = |who: &'static str| ["--cap", who, "allow *"];
        let monitor_key = ["--create-keyring", "keyring", "--gen-key", "-n", "mon."];
        self.run("ceph-authtool", &[&monitor_key[..], &all("mon")].concat(), "")?;
        let admin_key = ["keyring", "--gen-key", "-n", "client.admin"];
        let all = [all("mon"), all("osd"), all("mgr")].concat();
        self.run("ceph-authtool", &[&admin_key[..], &all].concat(), "")?;
        let map = ["--create", "--fsid", cluster, "--addv", "a", &monitor, "monmap"];
        self.run("monmaptool", &map, "")?;
        let make = ["--mkfs", "-i", "a", "--monmap", "monmap", "--keyring", "keyring"];
        self.run("ceph-mon", &make, "")?;
        self.spawn("ceph-mon", &["-f", "-i", "a"])
    }

    fn start_store(&mut self, node: usize) -> Result<()> {
        let id = node.to_string();
        let store = fs::read_to_string("/proc/sys/kernel/random/uuid")?;
        let store = store.trim();
        let key = self.run("ceph-authtool", &["--gen-print-key"], "")?;
        let key = key.trim();
        let secret = format!("{{\"cephx_secret\":\"{key}\"}}");
        self.run("ceph", &["osd", "new", store, "-i", "-"], &secret)?;
        let folder = self.processes.folder().join(format!("store-{id}"));
        fs::create_dir(&folder)?;
        fs::write(folder.join("keyring"), format!("[osd.{id}]\nkey = {key}\n"))?;
        self.run("ceph-osd", &["-i", &id, "--mkfs", "--key", key, "--osd-uuid", store], "")?;
        self.spawn("ceph-osd", &["-f", "-i", &id])
    }

    fn command(&self, program: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(program);
        command.args(arguments).current_dir(self.processes.folder()).env("CEPH_CONF", "ceph.conf");
        command
    }

    /// Runs a program to its end, and answers what it says.
    fn run(&self, program: &str, arguments: &[&str], input: &str) -> Result<String> {
        run(self.command(program, arguments), input)
    }

    fn spawn(&mut self, program: &str, arguments: &[&str]) -> Result<()> {
        let command = self.command(program, arguments);
        self.processes.spawn(command)
    }

    /// Where the nodes speak S3.
    pub(crate) fn s3(&self) -> &[String] {
        &self.s3
    }
}
