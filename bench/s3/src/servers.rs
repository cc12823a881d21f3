//! The servers that are measured beside each other.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Args;
use onefold_bench_common::fleet::Fleet;
use onefold_bench_common::tls::{TlsClient, Transport};

use crate::ceph::Ceph;
use crate::http::{Blocking, Connection};
use crate::minio::MinIo;
use crate::onefold::{Onefold, Variant};
use crate::processes::{Processes, until_ready};
use crate::seaweedfs::SeaweedFs;

/// The bucket that everything is done in.
pub(crate) const BUCKET: &str = "bench";

/// Which servers to measure, and where their data goes.
#[derive(Args, Clone)]
pub(crate) struct Servers {
    /// The product's program; several versions of it are measured beside each other.
    #[arg(long, required = true)]
    onefold: Vec<PathBuf>,
    /// Whether to measure Ceph, whose programs are in the path. It is measured only without TLS.
    #[arg(long, requires = "plain")]
    ceph: bool,
    /// The program of MinIO, to measure it as well.
    #[arg(long)]
    minio: Option<PathBuf>,
    /// The program of SeaweedFS, to measure it as well.
    #[arg(long)]
    seaweedfs: Option<PathBuf>,
    /// How Onefold stores the objects; each gets a cluster of its own.
    #[arg(long, value_delimiter = ',', default_value = "copies,2+1")]
    pub(crate) storage: Vec<Variant>,
    /// No TLS, neither for clients nor between the servers.
    #[arg(long)]
    plain: bool,
    /// Folder on the disk to measure.
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    pub(crate) data_dir: PathBuf,
}

/// A system with its program and settings.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum System<'a> {
    Onefold(&'a Path, Variant),
    Ceph,
    MinIo(&'a Path),
    SeaweedFs(&'a Path),
}

impl System<'_> {
    /// Bytes that it has to store for each byte of an object.
    pub(crate) fn redundancy(self) -> f64 {
        match self {
            Self::Onefold(_, variant) => variant.redundancy(),
            Self::MinIo(_) => 1.5,
            Self::Ceph | Self::SeaweedFs(_) => 3.0,
        }
    }
}

/// Three nodes of one kind. Dropping it ends them and removes their data.
pub(crate) struct Contender {
    pub(crate) name: String,
    /// Where the running nodes speak S3.
    pub(crate) addresses: Vec<String>,
    tls: Option<TlsClient>,
    nodes: Nodes,
}

enum Nodes {
    Onefold(Onefold),
    Ceph(Ceph),
    MinIo(MinIo),
    SeaweedFs(SeaweedFs),
}

impl Servers {
    pub(crate) fn transport(&self) -> Transport {
        Transport::from_flag(self.plain)
    }

    /// All systems by name, with those of the variants that each Onefold has. Prints what they run with.
    pub(crate) fn systems(&self) -> Vec<(String, System<'_>)> {
        println!("{}", self.transport());
        println!("onefold: {}", Onefold::SETTINGS);
        let mut systems = Vec::new();
        for (at, program) in self.onefold.iter().enumerate() {
            let name = if at == 0 { "onefold".to_owned() } else { format!("onefold {}", at + 1) };
            for &variant in &self.storage {
                let suffix = match variant {
                    Variant::Copies => "",
                    Variant::Coded if Onefold::has_codes(program) => " (2+1)",
                    Variant::Coded => continue,
                    Variant::Packed => " (packed)",
                };
                systems.push((format!("{name}{suffix}"), System::Onefold(program, variant)));
            }
        }
        for (name, settings, system) in [
            ("ceph", Ceph::SETTINGS, self.ceph.then_some(System::Ceph)),
            ("minio", MinIo::SETTINGS, self.minio.as_deref().map(System::MinIo)),
            ("seaweedfs", SeaweedFs::SETTINGS, self.seaweedfs.as_deref().map(System::SeaweedFs)),
        ] {
            if let Some(system) = system {
                println!("{name}: {settings}");
                systems.push((name.to_owned(), system));
            }
        }
        systems
    }

    /// Starts all; they stay up, and take turns.
    ///
    /// # Errors
    ///
    /// A program cannot be started or does not get ready.
    pub(crate) fn start(&self) -> Result<Vec<Contender>> {
        let systems = self.systems().into_iter();
        systems.map(|(name, system)| Contender::start(name, system, self)).collect()
    }
}

impl Contender {
    /// Starts a system and creates the bucket.
    pub(crate) fn start(name: String, system: System<'_>, servers: &Servers) -> Result<Self> {
        let below = &servers.data_dir;
        let transport = servers.transport();
        let nodes = match system {
            System::Onefold(program, variant) => {
                Nodes::Onefold(Onefold::start(program, variant, below, transport)?)
            }
            System::Ceph => Nodes::Ceph(Ceph::start(below)?),
            System::MinIo(program) => Nodes::MinIo(MinIo::start(program, below, transport)?),
            System::SeaweedFs(program) => {
                Nodes::SeaweedFs(SeaweedFs::start(program, below, transport)?)
            }
        };
        let (addresses, authority) = match &nodes {
            Nodes::Onefold(onefold) => (onefold.s3().to_vec(), onefold.authority()),
            Nodes::Ceph(ceph) => (ceph.s3().to_vec(), None),
            Nodes::MinIo(minio) => (minio.s3().to_vec(), minio.authority.clone()),
            Nodes::SeaweedFs(seaweedfs) => (seaweedfs.s3(), seaweedfs.authority()),
        };
        let tls = authority.as_deref().map(TlsClient::for_http).transpose()?;
        let (contender, bucket) = (Self { name, addresses, tls, nodes }, format!("/{BUCKET}"));
        // An attempt that seemed to fail may have created it, and some refuse a second one.
        let create = || {
            contender
                .call(0, "PUT", &bucket)
                .or_else(|error| contender.call(0, "HEAD", &bucket).map_err(|_| error))
        };
        until_ready(create).with_context(|| contender.name.clone())?;
        contender.wait_for(&bucket)?;
        if let (System::Onefold(_, Variant::Coded), Nodes::Onefold(onefold)) =
            (system, &contender.nodes)
        {
            until_ready(|| onefold.ask(&["fs", "storage", &bucket, "2+1"]))?;
        }
        Ok(contender)
    }

    /// Waits until every running node sees a bucket or an object.
    pub(crate) fn wait_for(&self, path: &str) -> Result<()> {
        for node in 0..self.addresses.len() {
            until_ready(|| self.call(node, "HEAD", path)).with_context(|| self.name.clone())?;
        }
        Ok(())
    }

    fn call(&self, node: usize, method: &'static str, path: &str) -> Result<()> {
        self.connect_blocking(node)?.call((method, path, ""), std::iter::empty(), |_| {}).map(drop)
    }

    /// All that it runs.
    pub(crate) fn processes(&self) -> &Processes {
        match &self.nodes {
            Nodes::Onefold(Onefold { processes, .. })
            | Nodes::Ceph(Ceph { processes, .. })
            | Nodes::MinIo(MinIo { processes, .. })
            | Nodes::SeaweedFs(SeaweedFs { processes, .. }) => processes,
        }
    }

    /// CPU time of all that it runs.
    ///
    /// # Errors
    ///
    /// A process has ended.
    pub(crate) fn cpu_time(&self) -> Result<Duration> {
        self.processes().cpu_time()
    }

    /// Whether it is known to have work left from the puts so far.
    pub(crate) fn has_deferred_work(&self) -> Result<bool> {
        let Nodes::Onefold(onefold) = &self.nodes else { return Ok(false) };
        onefold.has_deferred_work()
    }

    /// Kills the last node, in the systems where that is one process; says whether it did.
    pub(crate) fn kill_node(&mut self) -> Result<bool> {
        let (Nodes::Onefold(Onefold { processes, .. }) | Nodes::MinIo(MinIo { processes, .. })) =
            &mut self.nodes
        else {
            return Ok(false);
        };
        processes.kill_last()?;
        self.addresses.pop();
        Ok(true)
    }

    /// Connects the client of this number; they go to the nodes in turn.
    pub(crate) fn connect_blocking(&self, client: usize) -> Result<Blocking> {
        Blocking::connect(&self.addresses[client % self.addresses.len()], self.tls.as_ref())
    }

    /// Connects so many clients, each by a connection of its own, to the nodes in turn.
    ///
    /// # Errors
    ///
    /// A node cannot be reached.
    pub(crate) fn connect(&self, clients: usize) -> Result<Fleet<Connection>> {
        if clients == 0 {
            bail!("nobody is to connect");
        }
        let addresses = self.addresses.iter().cycle().take(clients).map(String::as_str);
        Fleet::connect_with(self.tls.as_ref(), addresses)
    }
}
