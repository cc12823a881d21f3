//! One cluster as its operator knows it: the machines that it should have, and how commands reach it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use onefold_client::Login;
use onefold_hypervisor::{Machine, Order};
use rand::seq::IteratorRandom;
use serde_json::Value;

use crate::access::Access;
use crate::command::{self, PATIENCE, Said};
use crate::node::{Node, Port};
use crate::outages::Outages;
use crate::plan::Plan;
use crate::run::must_at;

const READY_TIME_MAX: Duration = Duration::from_mins(2);
const READY_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A site has so many numbers of machines to itself.
const MACHINES_OF_SITE: u16 = 50;

pub(crate) struct Site {
    /// What commands and new nodes run.
    pub(crate) program: PathBuf,
    pub(crate) plan: Plan,
    pub(crate) outages: Outages,
    pub(crate) nodes: Vec<Node>,
    /// The numbers of the nodes whose machines will never come back.
    pub(crate) gone: BTreeSet<u64>,
    /// The file with the administrator's client certificate, in a cluster with TLS.
    pub(crate) login: Option<String>,
    last_machine: Machine,
}

impl Site {
    /// Forms a cluster, which is the run's site of this number.
    pub(crate) async fn form(
        program: PathBuf,
        plan: Plan,
        outages: Outages,
        number: u16,
        size: usize,
    ) -> anyhow::Result<Self> {
        let last_machine = Machine(number * MACHINES_OF_SITE);
        let mut site = Self {
            program,
            plan,
            outages,
            nodes: Vec::new(),
            gone: BTreeSet::new(),
            login: None,
            last_machine,
        };
        if plan.has_tls {
            site.add_machine("--tls".to_owned())?;
            site.start(0)?;
            site.until_ready(0).await?;
            let login = format!("site{number}.pem");
            std::fs::copy(site.nodes[0].path("data/tls/admin.pem"), &login)?;
            site.login = Some(login);
            for _ in 1..size {
                let position = site.add_node().await?;
                site.until_ready(position).await?;
            }
        } else {
            site.found_together(size).await?;
        }
        Ok(site)
    }

    async fn found_together(&mut self, size: usize) -> anyhow::Result<()> {
        for _ in 0..size {
            self.add_machine(String::new())?;
        }
        let joining = format!("--join {}", self.addresses());
        for position in 0..size {
            self.nodes[position].joining.clone_from(&joining);
            self.start(position)?;
        }
        for position in 0..size {
            self.until_ready(position).await?;
        }
        Ok(())
    }

    fn add_machine(&mut self, joining: String) -> anyhow::Result<usize> {
        self.last_machine.0 += 1;
        let new = Node::new(self.last_machine, self.program.clone(), &self.plan, joining)?;
        if let Some(distance) = self.plan.zone_distance {
            for other in self.nodes.iter().filter(|other| other.zone() != new.zone()) {
                Order::SetLatency(new.machine, other.machine, distance).give();
                Order::SetLatency(other.machine, new.machine, distance).give();
            }
        }
        self.outages.add(new.machine);
        self.nodes.push(new);
        Ok(self.nodes.len() - 1)
    }

    /// The flags with which a node on an empty directory joins.
    pub(crate) async fn invite(&self) -> anyhow::Result<String> {
        let mut joining = format!("--join {}", self.addresses());
        if self.plan.has_tls {
            let token = match self.ask("node invite").await?.success() {
                Ok(token) => token,
                // The outage of an earlier command may have taken the majority away.
                Err(_) => must_at(self, "node invite").await?,
            };
            joining = format!("{joining} --token {}", token.trim());
        }
        Ok(joining)
    }

    /// Starts a node on a new machine, and returns its position.
    pub(crate) async fn add_node(&mut self) -> anyhow::Result<usize> {
        let joining = self.invite().await?;
        let position = self.add_machine(joining)?;
        self.start(position)?;
        Ok(position)
    }

    pub(crate) fn start(&mut self, position: usize) -> anyhow::Result<()> {
        self.start_with(position, "")
    }

    pub(crate) fn start_with(&mut self, position: usize, flags: &str) -> anyhow::Result<()> {
        self.nodes[position].start(&self.plan, flags)
    }

    pub(crate) async fn until_ready(&mut self, position: usize) -> anyhow::Result<()> {
        let node = &mut self.nodes[position];
        let give_up = Instant::now() + READY_TIME_MAX;
        while !node.log().contains("is ready") {
            if node.take_ending()?.is_some() || Instant::now() > give_up {
                bail!("machine {} does not get ready:\n{}", node.machine.0, node.log());
            }
            tokio::time::sleep(READY_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Takes a machine away for good, and returns it with its disks.
    pub(crate) async fn retire(&mut self, position: usize) -> anyhow::Result<Node> {
        let mut node = self.nodes.remove(position);
        node.lose_power().await?;
        self.outages.remove(node.machine);
        node.check_log()?;
        self.gone.extend(node.id);
        Ok(node)
    }

    /// The peer addresses of all nodes, as flags take them.
    pub(crate) fn addresses(&self) -> String {
        self.nodes.iter().map(|node| node.address(Port::Peer)).collect::<Vec<_>>().join(",")
    }

    /// The ways of clients into each node.
    pub(crate) fn accesses(&self) -> anyhow::Result<Vec<Access>> {
        let login = self.login.as_ref().map(Login::read).transpose()?;
        self.nodes.iter().map(|node| Access::to(node, login.as_ref())).collect()
    }

    /// Runs a command, which turns to the nodes in any order.
    pub(crate) async fn ask(&self, line: &str) -> anyhow::Result<Said> {
        self.ask_within(line, PATIENCE).await
    }

    pub(crate) async fn ask_within(&self, line: &str, time_max: Duration) -> anyhow::Result<Said> {
        let mut addresses: Vec<_> =
            self.nodes.iter().map(|node| node.address(Port::Peer)).collect();
        let first = (0..addresses.len()).choose(&mut rand::rng()).context("no node is left")?;
        addresses.rotate_left(first);
        let mut variables = vec![("ONEFOLD_ENDPOINT", addresses.join(","))];
        variables.extend(self.login.clone().map(|login| ("ONEFOLD_LOGIN", login)));
        command::run(&self.program, &variables, line, time_max).await
    }

    /// Asks the cluster which number the node of each machine has.
    pub(crate) async fn learn_ids(&mut self) -> anyhow::Result<()> {
        let listed: Vec<Value> = self.ask("node list --output json").await?.json()?;
        for node in &mut self.nodes {
            let address = node.address(Port::Peer);
            let own = listed.iter().filter(|entry| entry["address"] == address);
            let id = own.filter_map(|entry| entry["node"].as_u64()).max();
            node.id = Some(id.with_context(|| format!("{address} is no member: {listed:?}"))?);
        }
        Ok(())
    }
}
