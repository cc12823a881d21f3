//! A cluster of one node beside the tortured one, with none of its faults.

use onefold_client::Client;
use onefold_local::{NodeEntry, NodeProcess, retry_for};
use tokio::sync::Mutex;

use crate::cluster::{Node, TIMEOUT};
use crate::machines::Machines;
use crate::program::Program;
use crate::run::Run;

/// What a site is for. Their machines come after those of the cluster, in this order.
#[derive(Clone, Copy)]
pub enum Purpose {
    Standby = 1,
    Restore = 2,
    ImportSource = 3,
}

pub struct Site {
    pub program: Program,
    entry: NodeEntry,
    process: Mutex<Option<NodeProcess>>,
}

impl Site {
    /// Starts an empty site, and waits until its node is ready.
    pub async fn start(run: &Run, purpose: Purpose) -> anyhow::Result<(Self, Node)> {
        let id = run.cluster.nodes.len() as u64 + purpose as u64;
        let entry = NodeEntry::new(&run.folder, id, Some(run.base_port))?;
        let primary = &run.cluster.program;
        let endpoints = vec![entry.peer.clone()];
        let node = Node::new(&entry, &Client::new(endpoints.clone())?, None)?;
        // The cluster will follow a standby, and could not follow one of a later level.
        let path = run.cluster.machines.older_program().unwrap_or(&primary.path).to_owned();
        let program = Program { path, endpoints, login: None, ..primary.clone() };
        let site = Self { program, entry, process: Mutex::default() };
        site.restart().await?;
        retry_for(TIMEOUT, || node.check("/readyz")).await?;
        Ok((site, node))
    }

    /// Kills the node, and deletes its data.
    pub async fn remove(self) -> anyhow::Result<()> {
        if let Some(running) = self.process.into_inner() {
            running.kill().await;
        }
        Ok(std::fs::remove_dir_all(&self.entry.data_dir)?)
    }

    /// Kills the node if it runs, and starts it.
    pub async fn restart(&self) -> anyhow::Result<()> {
        let mut process = self.process.lock().await;
        if let Some(mut running) = process.take() {
            if let Some(reason) = running.ended() {
                anyhow::bail!("its node ended by itself: {reason}");
            }
            running.kill().await;
        }
        let mut command = NodeProcess::command(&self.program.path, &self.entry);
        command
            .arg(format!("--keyspace-port-offset={}", Machines::port_offset(self.entry.id)))
            .arg("--undelete-hours=0")
            .env("XDG_CONFIG_HOME", &self.program.config_home)
            .kill_on_drop(true);
        *process = Some(NodeProcess::spawn(command, &self.entry)?);
        Ok(())
    }
}
