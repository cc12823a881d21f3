//! `onefold backup create --data-dir`: a backup from the folders of stopped nodes.

use std::path::PathBuf;

use anyhow::ensure;
use clap::Args;
use onefold_disaster::{StoppedImage, StoppedNodes};

use crate::recovery::missing_lines;
use crate::security::keys;

/// Files that are named of those that lack chunks.
const FILES_NAMED: usize = 100;

/// The folders, and what opens them.
///
/// The flags do not share their variables with `onefold start`: on a node's machine those are set, and a
/// backup there is still one of the running cluster.
#[derive(Args)]
#[command(next_help_heading = "From stopped nodes")]
pub struct StoppedArgs {
    /// Read the data directory of a stopped node instead of a running cluster; repeat it for each node that
    /// is left. The folder is not changed: its log and table are copied to TMPDIR.
    #[arg(long, value_name = "DIR")]
    data_dir: Vec<PathBuf>,
    /// Leave out the keyspaces and files that these folders lack, instead of failing.
    #[arg(long, requires = "data_dir")]
    pub(super) allow_missing: bool,
    /// The key that these nodes were started with; repeat it if their keys differ. The backup's own is --key-file.
    #[arg(long, value_name = "FILE", requires = "data_dir")]
    encryption_key_file: Vec<PathBuf>,
    /// A shell command that prints that key.
    #[arg(
        long,
        hide_env_values = true,
        value_name = "COMMAND",
        requires = "data_dir",
        conflicts_with = "encryption_key_file"
    )]
    encryption_key_command: Vec<String>,
}

impl StoppedArgs {
    /// The image of the folders, if any are named.
    pub async fn image(self) -> anyhow::Result<Option<Box<StoppedImage>>> {
        if self.data_dir.is_empty() {
            return Ok(None);
        }
        Ok(Some(Box::new(tokio::task::spawn_blocking(move || self.read()).await??)))
    }

    fn read(&self) -> anyhow::Result<StoppedImage> {
        let keys = keys::fetch_all(&self.encryption_key_file, &self.encryption_key_command)?;
        let nodes = StoppedNodes::open(&self.data_dir, &keys)?;
        let losses = nodes.losses();
        if !losses.is_empty() {
            eprintln!("{}", losses.join("\n"));
            ensure!(
                self.allow_missing,
                "no backup was made; --allow-missing saves all that is intact"
            );
        }
        let missing = nodes.missing(FILES_NAMED)?;
        // Chunks of removed files and unfinished uploads are in no backup.
        if !missing.keyspaces.is_empty() || !missing.buckets.is_empty() || missing.files > 0 {
            eprintln!("{}", missing_lines(&missing).join("\n"));
            ensure!(
                self.allow_missing,
                "no backup was made: these folders lack {} keyspaces, {} buckets and {} files; add the --data-dir \
                 of other nodes, or leave that data out with --allow-missing",
                missing.keyspaces.len(),
                missing.buckets.len(),
                missing.files
            );
        }
        Ok(StoppedImage::of(nodes)?)
    }
}
