//! Onefold on three nodes.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use clap::ValueEnum;
use onefold_bench_common::tls::{Certificates, Transport, create_authority_key};
use onefold_bench_common::{NODES, free_addresses};
use serde_json::Value;

use crate::processes::{Processes, run, until_ready};
use crate::signature::{ACCESS_KEY, SECRET_KEY};

/// The value of `--pack-after` in [`Variant::Packed`]. By default it is a day.
const PACK_AFTER: &str = "5s";
/// What the fragments of a chunk may take beyond their share: its last stripe need not be whole.
const CHUNK_SLACK_BYTES: f64 = (1 << 19) as f64;

/// How Onefold stores the objects.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Variant {
    /// Three copies, which is the default on three nodes.
    Copies,
    /// The erasure code 2+1.
    #[value(name = "2+1")]
    Coded,
    /// Three copies, and objects of 512 bytes to 4 KiB move into chunks after seconds, not a day.
    Packed,
}

impl Variant {
    /// Bytes that it has to store for each byte of an object.
    pub(crate) fn redundancy(self) -> f64 {
        if self == Self::Coded { 1.5 } else { 3.0 }
    }
}

/// A cluster; dropping it kills it and removes its data.
pub(crate) struct Onefold {
    pub(crate) processes: Processes,
    program: PathBuf,
    variant: Variant,
    has_tls: bool,
    peers: Vec<String>,
    s3: Vec<String>,
}

impl Onefold {
    /// What it runs with, in words.
    pub(crate) const SETTINGS: &str = "default settings; an answered write is on the disks of all three \
                                       nodes, or of a majority where it is part of the namespace (names, \
                                       and objects of up to 4 KiB)";

    /// Whether this version of the program has erasure coding.
    pub(crate) fn has_codes(program: &Path) -> bool {
        let help = Command::new(program).args(["fs", "storage", "--help"]).output();
        help.is_ok_and(|help| help.status.success())
    }

    /// Starts it with its data below a folder.
    ///
    /// # Errors
    ///
    /// The program cannot be started or does not get ready.
    pub(crate) fn start(
        program: &Path,
        variant: Variant,
        below: &Path,
        transport: Transport,
    ) -> Result<Self> {
        let has_tls = transport == Transport::Tls;
        let addresses = free_addresses(4 * NODES)?;
        let [peers, s3, etcd, http] =
            [0, 1, 2, 3].map(|at| addresses[at * NODES..][..NODES].to_vec());
        let processes = Processes::new("onefold", below)?;
        let key = processes.folder().join("authority.key");
        if has_tls {
            create_authority_key(&key)?;
        }
        let mut cluster =
            Self { processes, program: program.to_owned(), variant, has_tls, peers, s3 };
        for node in 0..NODES {
            let mut command = cluster.command();
            command
                .args(["start", "--no-initial-s3-key", "--data-dir"])
                .arg(cluster.data_dir(node))
                .args(["--listen", &cluster.peers[node], "--join", &cluster.peers.join(",")])
                .args(["--s3-listen", &cluster.s3[node]])
                .args(["--etcd-listen", &etcd[node], "--http-listen", &http[node]])
                // All are on one host, and each needs a port of its own for each keyspace.
                .args(["--keyspace-port-offset", &node.to_string()]);
            if has_tls {
                // TLS is the default at any address but loopback.
                command.args(["--tls", "--authority-key-file"]).arg(&key);
            }
            if variant == Variant::Packed {
                command.args(["--pack-after", PACK_AFTER]);
            }
            cluster.processes.spawn(command)?;
        }
        until_ready(|| cluster.ask(&["fs", "ls", "/"]))?;
        cluster.ask(&[
            "s3",
            "key",
            "create",
            "--access-key",
            ACCESS_KEY,
            "--secret-key",
            SECRET_KEY,
        ])?;
        Ok(cluster)
    }

    /// The program, kept away from the user's own login.
    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.envs(["XDG_CONFIG_HOME", "XDG_CACHE_HOME"].map(|it| (it, self.processes.folder())));
        command
    }

    fn data_dir(&self, node: usize) -> PathBuf {
        self.processes.folder().join(format!("node-{node}"))
    }

    /// Runs a verb of the command line against the cluster.
    pub(crate) fn ask(&self, arguments: &[&str]) -> Result<String> {
        let mut command = self.command();
        command.args(arguments).args(["--endpoint", &self.peers.join(",")]);
        if self.has_tls {
            command.arg("--login").arg(Certificates::of_onefold(&self.data_dir(0)).certificate);
        }
        run(command, "")
    }

    /// Whether objects still wait to be coded or packed.
    ///
    /// It compares the bytes in chunks with those of the objects, since `fs storage` leaves out
    /// the chunks that are still open.
    pub(crate) fn has_deferred_work(&self) -> Result<bool> {
        if self.variant == Variant::Copies {
            return Ok(false);
        }
        let usage: Value = serde_json::from_str(&self.ask(&["fs", "df", "--output=json"])?)?;
        let number = |value: &Value| value.as_f64().context("`fs df` lacks a number");
        let servers = usage["servers"].as_array().context("`fs df` lists no servers")?;
        let used: f64 =
            servers.iter().map(|server| number(&server["used_bytes"])).sum::<Result<_>>()?;
        let present = number(&usage["file_bytes"])?;
        if self.variant == Variant::Packed {
            return Ok(used < present * self.variant.redundancy());
        }
        let kept = present + number(&usage["removed"]["bytes"])? + number(&usage["garbage_bytes"])?;
        let slack = number(&usage["chunks"])? * CHUNK_SLACK_BYTES;
        Ok(used > kept * self.variant.redundancy() + slack)
    }

    /// The certificate that clients trust, if it has TLS.
    pub(crate) fn authority(&self) -> Option<PathBuf> {
        self.has_tls.then(|| Certificates::of_onefold(&self.data_dir(0)).authority)
    }

    /// Where the nodes speak S3.
    pub(crate) fn s3(&self) -> &[String] {
        &self.s3
    }
}
