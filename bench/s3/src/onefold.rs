//! Onefold on three nodes.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use onefold_bench_common::{NODES, free_addresses};

use crate::processes::{Processes, run, until_ready};
use crate::signature::{ACCESS_KEY, SECRET_KEY};

/// A cluster; dropping it kills it and removes its data.
pub(crate) struct Onefold {
    pub(crate) processes: Processes,
    program: PathBuf,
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
    pub(crate) fn start(program: &Path, below: &Path, has_tls: bool) -> Result<Self> {
        let addresses = free_addresses(4 * NODES)?;
        let [peers, s3, etcd, http] =
            [0, 1, 2, 3].map(|at| addresses[at * NODES..][..NODES].to_vec());
        let processes = Processes::new("onefold", below)?;
        let key = processes.folder().join("authority.key");
        if has_tls {
            let mut openssl = Command::new("openssl");
            openssl.args(["genrsa", "-out"]).arg(&key).arg("2048");
            run(openssl, "")?;
        }
        let mut cluster = Self { processes, program: program.to_owned(), has_tls, peers, s3 };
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
                command.args(["--tls", "--authority-key-file"]).arg(&key);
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
            command.arg("--login").arg(self.data_dir(0).join("tls/admin.pem"));
        }
        run(command, "")
    }

    /// The certificate that clients trust, if it has TLS.
    pub(crate) fn authority(&self) -> Option<PathBuf> {
        self.has_tls.then(|| self.data_dir(0).join("tls/ca.pem"))
    }

    /// Where the nodes speak S3.
    pub(crate) fn s3(&self) -> &[String] {
        &self.s3
    }
}
