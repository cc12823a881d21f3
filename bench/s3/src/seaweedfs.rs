//! SeaweedFS on three nodes, each a server with a master, volumes and a filer, and an S3 gateway. It keeps
//! three copies of data and syncs them, once told to. A name is written and synced by one node alone, into
//! the `LevelDB` of its filer; those of the others follow.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use onefold_bench_common::tls::{Certificates, Transport};
use onefold_bench_common::{NODES, free_addresses};

use crate::processes::{Processes, run};
use crate::signature::{ACCESS_KEY, SECRET_KEY};

/// What a node consists of. Each part has a port for HTTP and one for gRPC.
const PARTS: [&str; 4] = ["master", "volume", "filer", "s3"];
/// Places of some of them.
const MASTER: usize = 0;
const FILER: usize = 2;
const GATEWAY: usize = 3;
/// Two more copies, on other servers of the same rack.
const REPLICATION: &str = "002";
/// Has all that is written below buckets synced before it is answered, names as well as data.
const SYNC: &str = "fs.configure -locationPrefix=/buckets/ -fsync -apply\n";

/// A cluster; dropping it kills it and removes its data.
pub(crate) struct SeaweedFs {
    pub(crate) processes: Processes,
    certificates: Option<Certificates>,
    /// Those of all parts of the first node, then of the next.
    ports: Vec<[u16; 2]>,
}

impl SeaweedFs {
    /// What it runs with, in words.
    pub(crate) const SETTINGS: &str = "replication 002 and fsync; data of an answered write is on the \
                                       disks of all three nodes, its name on that of one, which the \
                                       others follow";

    /// Starts it with its data below a folder.
    ///
    /// # Errors
    ///
    /// The program cannot be started, or there is no cluster after a minute.
    pub(crate) fn start(program: &Path, below: &Path, transport: Transport) -> Result<Self> {
        let processes = Processes::new("seaweedfs", below)?;
        let ports = free_addresses(2 * PARTS.len() * NODES)?
            .iter()
            .map(|address| Ok(address.parse::<SocketAddr>()?.port()))
            .collect::<Result<Vec<_>>>()?;
        let ports = ports.chunks_exact(2).map(|pair| [pair[0], pair[1]]).collect();
        let has_tls = transport == Transport::Tls;
        let certificates = has_tls.then(|| Certificates::create(processes.folder())).transpose()?;
        // Also an empty one hides that of the user.
        let security = certificates.as_ref().map(security_settings).unwrap_or_default();
        fs::write(processes.folder().join("security.toml"), security)?;
        let mut seaweedfs = Self { processes, certificates, ports };
        let key = format!(r#"{{"accessKey": "{ACCESS_KEY}", "secretKey": "{SECRET_KEY}"}}"#);
        let user = format!(r#"{{"name": "bench", "credentials": [{key}], "actions": ["Admin"]}}"#);
        let users = format!(r#"{{"identities": [{user}]}}"#);
        fs::write(seaweedfs.processes.folder().join("s3.json"), users)?;
        for node in 0..NODES {
            let server = seaweedfs.server(program, node)?;
            seaweedfs.processes.spawn(server)?;
        }
        for node in 0..NODES {
            let gateway = seaweedfs.gateway(program, node);
            seaweedfs.processes.spawn(gateway)?;
        }
        // It waits for a master that leads, and for a filer.
        let mut shell = seaweedfs.command(program);
        shell.arg("-logdir").arg(seaweedfs.processes.folder());
        shell.args(["shell", "-master", &seaweedfs.masters()]);
        shell.args(if_known(program, "shell", "-connectTimeout=1m"));
        run(shell, SYNC)?;
        Ok(seaweedfs)
    }

    /// The program, with the folder of its `security.toml`.
    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.arg("-config_dir").arg(self.processes.folder());
        command
    }

    fn server(&self, program: &Path, node: usize) -> Result<Command> {
        let folder = self.processes.folder();
        let data = folder.join(format!("node-{node}"));
        fs::create_dir(&data)?;
        let mut command = self.command(program);
        command
            .args(["-logtostderr", "server", "-ip=127.0.0.1", "-filer", "-dir"])
            .arg(data)
            .args(["-master.peers", &self.masters()])
            .args(["-master.defaultReplication", REPLICATION])
            .arg("-master.telemetry=false");
        // The port of gRPC is 10,000 above the other unless told, which may be more than there are.
        for (part, [http, grpc]) in PARTS.iter().zip(self.node_ports(node)).take(GATEWAY) {
            command.arg(format!("-{part}.port={http}")).arg(format!("-{part}.port.grpc={grpc}"));
        }
        Ok(command)
    }

    fn gateway(&self, program: &Path, node: usize) -> Command {
        let [http, grpc] = self.node_ports(node)[GATEWAY];
        let mut command = self.command(program);
        command
            .args(["-logtostderr", "s3", "-ip.bind=127.0.0.1", "-config"])
            .arg(self.processes.folder().join("s3.json"))
            .args([format!("-port={http}"), format!("-port.grpc={grpc}")])
            // Further services, whose ports would be the same on all nodes.
            .args(if_known(program, "s3", "-port.iceberg=0"))
            .args(if_known(program, "s3", "-port.lance=0"))
            // All ask the same one: with one each, some uploads in parts over several gateways fail, as
            // another filer does not know of them yet. Names still go to the filer that has them.
            .args(["-filer", &address(&self.node_ports(0)[FILER])]);
        if let Some(files) = &self.certificates {
            // Without `-port.https`, its one port then takes only TLS.
            command.arg("-cert.file").arg(&files.certificate).arg("-key.file").arg(&files.key);
        }
        command
    }

    /// The ports of a node's parts.
    fn node_ports(&self, node: usize) -> &[[u16; 2]] {
        &self.ports[node * PARTS.len()..][..PARTS.len()]
    }

    /// The ports of a part on all nodes.
    fn part_ports(&self, part: usize) -> impl Iterator<Item = &[u16; 2]> {
        self.ports.iter().skip(part).step_by(PARTS.len())
    }

    fn masters(&self) -> String {
        self.part_ports(MASTER).map(address).collect::<Vec<_>>().join(",")
    }

    /// The certificate that clients trust, if it has TLS.
    pub(crate) fn authority(&self) -> Option<PathBuf> {
        self.certificates.as_ref().map(|files| files.authority.clone())
    }

    /// Where the nodes speak S3.
    pub(crate) fn s3(&self) -> Vec<String> {
        self.part_ports(GATEWAY).map(|[http, _]| format!("127.0.0.1:{http}")).collect()
    }
}

/// Mutual TLS for gRPC and HTTP of all parts, in the form of `weed scaffold -config=security`.
fn security_settings(files: &Certificates) -> String {
    let authority = format!("ca = {:?}\n", files.authority);
    let identity = format!("cert = {:?}\nkey = {:?}\n", files.certificate, files.key);
    let mut settings = format!("[grpc]\n{authority}");
    for part in PARTS.iter().chain(&["client"]) {
        settings += &format!("[grpc.{part}]\n{identity}");
    }
    for part in &PARTS[..GATEWAY] {
        settings += &format!("[https.{part}]\n{identity}{authority}");
    }
    settings + &format!("[https.client]\nenabled = true\n{identity}{authority}")
}

/// A flag with its value, unless this version's verb does not have it.
fn if_known(program: &Path, verb: &str, flag: &'static str) -> Option<&'static str> {
    let help = Command::new(program).args([verb, "-h"]).output().ok()?;
    let help = String::from_utf8([help.stdout, help.stderr].concat()).ok()?;
    help.contains(flag.split_once('=')?.0).then_some(flag)
}

/// Where a part is, as the others want to be told.
fn address([http, grpc]: &[u16; 2]) -> String {
    format!("127.0.0.1:{http}.{grpc}")
}

impl Drop for SeaweedFs {
    fn drop(&mut self) {
        // It leaves its sockets, whose folder cannot be chosen. Not every port has one.
        for (part, [http, grpc]) in PARTS.iter().cycle().zip(&self.ports) {
            let _ = fs::remove_file(format!("/tmp/seaweedfs-{part}-{http}.sock"));
            let _ = fs::remove_file(format!("/tmp/seaweedfs-{part}-grpc-{grpc}.sock"));
        }
    }
}
