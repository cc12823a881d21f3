//! MinIO on three nodes with a drive each. It cuts every object into two pieces and a parity, one for
//! each node, so that any two of them have it.

use std::path::Path;
use std::process::Command;

use anyhow::Result;
use onefold_bench_common::{NODES, free_addresses};

use crate::processes::Processes;
use crate::signature::{ACCESS_KEY, SECRET_KEY};

/// A cluster; dropping it kills it and removes its data.
pub(crate) struct MinIo {
    pub(crate) processes: Processes,
    s3: Vec<String>,
}

impl MinIo {
    /// What it runs with, in words.
    pub(crate) const SETTINGS: &str = "default settings; an answered write is on the disks of two nodes \
                                       at least, of which any two have all data: half the bytes of \
                                       three copies";

    /// Starts it with its data below a folder.
    ///
    /// # Errors
    ///
    /// The program cannot be started.
    pub(crate) fn start(program: &Path, below: &Path) -> Result<Self> {
        let processes = Processes::new("minio", below)?;
        let mut minio = Self { processes, s3: free_addresses(NODES)? };
        for node in 0..NODES {
            minio.processes.spawn(minio.server(program, node))?;
        }
        Ok(minio)
    }

    fn server(&self, program: &Path, node: usize) -> Command {
        let folder = self.processes.folder();
        let drive = |(node, address)| format!("http://{address}{}/drive-{node}", folder.display());
        let mut command = Command::new(program);
        command
            .args(["server", "--address", &self.s3[node]])
            .arg("--certs-dir")
            .arg(folder.join("certificates"))
            .args(self.s3.iter().enumerate().map(drive))
            .env("MINIO_ROOT_USER", ACCESS_KEY)
            .env("MINIO_ROOT_PASSWORD", SECRET_KEY)
            .env("MINIO_BROWSER", "off")
            .env("MINIO_UPDATE", "off")
            // In a container it takes no address of loopback for its own unless told.
            .env("_MINIO_SERVER_LOCAL", &self.s3[node])
            // It refuses drives on the system's disk, which it knows by being no larger than this.
            .env("MINIO_ROOTDRIVE_THRESHOLD_SIZE", "1");
        command
    }

    /// Where the nodes speak S3.
    pub(crate) fn s3(&self) -> &[String] {
        &self.s3
    }
}
