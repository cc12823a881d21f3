//! The support bundle: one file with what somebody needs who cannot reach the cluster.

use std::io;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use flate2::write::GzEncoder;
use futures::{StreamExt, stream};
use onefold_admin::ClusterReport;
use onefold_admin::doctor::{Facts, SupportBundle};
use onefold_client::{Client, ClientError};
use onefold_types::NodeId;
use tempfile::NamedTempFile;

/// What everything in the archive is below.
const FOLDER: &str = "onefold-bundle";
const NODES_AT_ONCE_MAX: usize = 8;

/// Why there is no bundle.
#[derive(Debug, thiserror::Error)]
pub enum BundleError {
    /// Its name is taken.
    #[error("{0:?} exists; give --bundle a new name")]
    Exists(PathBuf),
    /// It cannot be written under this name.
    #[error("cannot write {0:?}; choose another place for --bundle")]
    Unwritable(PathBuf, #[source] io::Error),
}

/// The findings of `doctor`, as it prints them.
pub struct Findings {
    /// The table.
    pub text: String,
    /// The JSON.
    pub json: Vec<u8>,
}

/// A bundle that gets its name when it is whole. Only its owner can read it.
pub struct Bundle {
    path: PathBuf,
    archive: tar::Builder<GzEncoder<NamedTempFile>>,
}

impl Bundle {
    /// Makes an empty one beside its future name.
    ///
    /// # Errors
    /// When that name is taken, or its folder cannot be written.
    pub fn begin(path: &Path) -> Result<Self, BundleError> {
        if path.symlink_metadata().is_ok() {
            return Err(BundleError::Exists(path.to_owned()));
        }
        let unwritable = |error| BundleError::Unwritable(path.to_owned(), error);
        let absolute = std::path::absolute(path).map_err(unwritable)?;
        let file =
            NamedTempFile::new_in(absolute.parent().unwrap_or(&absolute)).map_err(unwritable)?;
        let archive = tar::Builder::new(GzEncoder::new(file, flate2::Compression::default()));
        Ok(Self { path: path.to_owned(), archive })
    }

    /// Fills it and gives it its name. Answers what is not in it, one line each.
    ///
    /// # Errors
    /// When it cannot be written.
    pub async fn write(
        mut self,
        findings: &Findings,
        cluster: Option<(Client, ClusterReport)>,
    ) -> Result<Vec<String>, BundleError> {
        let path = self.path.clone();
        let writing = async {
            self.add("findings.txt", findings.text.as_bytes())?;
            self.add("findings.json", &findings.json)?;
            let missing = match cluster {
                Some((client, cluster)) => self.add_cluster(&client, cluster).await?,
                None => vec!["no node answers".to_owned()],
            };
            let file = self.archive.into_inner()?.finish()?;
            onefold_disk::sync_all(file.as_file(), file.path())?;
            file.persist_noclobber(&self.path)?;
            Ok(missing)
        };
        writing.await.map_err(|error| BundleError::Unwritable(path, error))
    }

    /// Says what is missing.
    async fn add_cluster(
        &mut self,
        client: &Client,
        cluster: ClusterReport,
    ) -> io::Result<Vec<String>> {
        let nodes: Vec<NodeId> = cluster.nodes.iter().map(|member| member.node).collect();
        self.add_report(cluster)?;
        let ask = async |node| (node, client.support_bundle(node).await);
        let mut answers = stream::iter(nodes).map(ask).buffered(NODES_AT_ONCE_MAX);
        let mut missing = Vec::new();
        while let Some((node, answer)) = answers.next().await {
            missing.extend(self.add_node(node, answer)?);
        }
        Ok(missing)
    }

    fn add_report(&mut self, mut cluster: ClusterReport) -> io::Result<()> {
        for service in &mut cluster.services {
            // It may quote what a user's program said.
            service.problem = None;
        }
        for details in cluster.service_details.values_mut() {
            details.hosts.clear();
            if let Some(failure) =
                details.program.as_mut().and_then(|program| program.failure.as_mut())
            {
                failure.clear();
            }
        }
        // They name users and their folders.
        cluster.mounts = None;
        cluster.expiries = None;
        cluster.account_quotas = None;
        cluster.notifications = None;
        cluster.imports.clear();
        // The number does not fit into what many readers of JSON take for numbers.
        let id = cluster.cluster.to_string();

        let mut value = serde_json::to_value(&cluster)?;
        value["cluster"] = id.as_str().into();
        self.add("report.json", &serde_json::to_vec_pretty(&value)?)?;

        // Readers of older bundles look for this one.
        value = serde_json::to_value(Facts::from(cluster))?;
        value["status"]["cluster"] = id.into();
        self.add("facts.json", &serde_json::to_vec_pretty(&value)?)
    }

    fn add_node(
        &mut self,
        node: NodeId,
        answer: Result<SupportBundle, ClientError>,
    ) -> io::Result<Option<String>> {
        let mut add = |name, bytes: &[u8]| self.add(&format!("node-{node}/{name}"), bytes);
        match answer {
            Ok(part) => {
                add("settings.json", &serde_json::to_vec_pretty(&part.settings)?)?;
                add("metrics.txt", part.metrics.as_bytes())?;
                add("log.txt", part.log.as_bytes())?;
                Ok(None)
            }
            Err(error) => {
                add("missing.txt", format!("{error}\n").as_bytes())?;
                Ok(Some(format!("node {node}: {error}")))
            }
        }
    }

    fn add(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut header = tar::Header::new_ustar();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
        self.archive.append_data(&mut header, format!("{FOLDER}/{name}"), bytes)
    }
}
