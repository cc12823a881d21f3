//! The support bundle: one file with what somebody needs who cannot reach the cluster.

use std::io;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use anyhow::{Context, ensure};
use flate2::write::GzEncoder;
use futures::{StreamExt, stream};
use onefold_admin::doctor::{Facts, SupportBundle};
use onefold_client::{Client, ClientError};
use onefold_types::NodeId;
use tempfile::NamedTempFile;

use super::Report;

/// What everything in the archive is below.
const FOLDER: &str = "onefold-bundle";
const NODES_AT_ONCE_MAX: usize = 8;

/// A bundle that gets its name when it is whole. Only its owner can read it.
pub(super) struct Bundle {
    path: PathBuf,
    archive: tar::Builder<GzEncoder<NamedTempFile>>,
}

impl Bundle {
    pub(super) fn begin(path: &Path) -> anyhow::Result<Self> {
        ensure!(path.symlink_metadata().is_err(), "{path:?} exists; give --bundle a new name");
        let absolute = std::path::absolute(path)?;
        let file = NamedTempFile::new_in(absolute.parent().unwrap_or(&absolute))
            .with_context(|| cannot_write(path))?;
        let archive = tar::Builder::new(GzEncoder::new(file, flate2::Compression::default()));
        Ok(Self { path: path.to_owned(), archive })
    }

    /// Says what was written.
    pub(super) async fn write(
        mut self,
        report: &Report,
        cluster: Option<(Client, Facts)>,
    ) -> anyhow::Result<String> {
        let path = self.path.clone();
        let writing = async {
            self.add("findings.txt", (report.text() + "\n").as_bytes())?;
            self.add("findings.json", &serde_json::to_vec_pretty(report)?)?;
            let missing = match cluster {
                Some((client, facts)) => self.add_cluster(&client, facts).await?,
                None => vec!["no node answers".to_owned()],
            };
            let file = self.archive.into_inner()?.finish()?;
            onefold_disk::sync_all(file.as_file(), file.path())?;
            file.persist_noclobber(&self.path)?;
            Ok::<_, io::Error>(missing)
        };
        let missing = writing.await.with_context(|| cannot_write(&path))?;
        let lines = missing.iter().map(|line| format!("\nnot in it: {}", super::plain(line)));
        Ok(format!("the support bundle is {path:?}") + &lines.collect::<String>())
    }

    /// Says what is missing.
    async fn add_cluster(&mut self, client: &Client, mut facts: Facts) -> io::Result<Vec<String>> {
        // It may quote what a user's program said.
        facts.services.iter_mut().for_each(|service| service.problem = None);
        let mut value = serde_json::to_value(&facts)?;
        // The number does not fit into what many readers of JSON take for numbers.
        value["status"]["cluster"] = facts.status.cluster.to_string().into();
        self.add("facts.json", &serde_json::to_vec_pretty(&value)?)?;
        let ask = async |node| (node, client.support_bundle(node).await);
        let nodes = stream::iter(facts.status.nodes.iter().map(|node| node.node));
        let mut answers = nodes.map(ask).buffered(NODES_AT_ONCE_MAX);
        let mut missing = Vec::new();
        while let Some((node, answer)) = answers.next().await {
            missing.extend(self.add_node(node, answer)?);
        }
        Ok(missing)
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

fn cannot_write(path: &Path) -> String {
    format!("cannot write {path:?}; choose another place for --bundle")
}
