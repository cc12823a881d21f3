//! MinIO on three nodes with a drive each. It cuts every object into two pieces and a parity, one for
//! each node, so that any two of them have it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use onefold_bench_common::tls::{Certificates, Transport};
use onefold_bench_common::{NODES, free_addresses};

use crate::processes::Processes;
use crate::signature::{ACCESS_KEY, SECRET_KEY};

/// The folder in which it looks for its certificates.
const CERTIFICATES: &str = "certificates";

/// A cluster; dropping it kills it and removes its data.
pub(crate) struct MinIo {
    pub(crate) processes: Processes,
    /// The certificate that clients trust, if it has TLS.
    pub(crate) authority: Option<PathBuf>,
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
    pub(crate) fn start(program: &Path, below: &Path, transport: Transport) -> Result<Self> {
        let processes = Processes::new("minio", below)?;
        let has_tls = transport == Transport::Tls;
        let authority = has_tls.then(|| install_certificates(processes.folder())).transpose()?;
        let mut minio = Self { processes, authority, s3: free_addresses(NODES)? };
        for node in 0..NODES {
            minio.processes.spawn(minio.server(program, node, transport))?;
        }
        Ok(minio)
    }

    fn server(&self, program: &Path, node: usize, transport: Transport) -> Command {
        let folder = self.processes.folder();
        let scheme = transport.scheme();
        let drive =
            |(node, address)| format!("{scheme}://{address}{}/drive-{node}", folder.display());
        let mut command = Command::new(program);
        command
            .args(["server", "--address", &self.s3[node]])
            .arg("--certs-dir")
            .arg(folder.join(CERTIFICATES))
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

/// Puts new certificates under the names that MinIO looks for, and answers the authority's file.
fn install_certificates(folder: &Path) -> Result<PathBuf> {
    let files = Certificates::create(folder)?;
    let installed = folder.join(CERTIFICATES);
    fs::create_dir_all(installed.join("CAs"))?;
    fs::copy(&files.certificate, installed.join("public.crt"))?;
    fs::copy(&files.key, installed.join("private.key"))?;
    fs::copy(&files.authority, installed.join("CAs/ca.crt"))?;
    Ok(files.authority)
}
