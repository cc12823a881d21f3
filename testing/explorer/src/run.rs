//! The state of one run, and the operator's ways of giving a command.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use chacha20::ChaCha8Rng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use crate::access::{ACCESS_KEY, ANSWER_TIMEOUT, SECRET_KEY};
use crate::command::{Said, note};
use crate::load::{BUCKETS, KEYSPACES, Load};
use crate::node::KEY_FILE;
use crate::outages::Outages;
use crate::plan::{Plan, Setup};
use crate::site::Site;

/// How often the operator repeats a command that has to succeed, and how long the pauses are.
const ATTEMPTS_MAX: u32 = 8;
const ATTEMPT_PAUSE: Duration = Duration::from_secs(5);

/// How a repeated command says that an earlier attempt has worked, whose answer was lost.
const DONE_BEFORE: [&str; 2] = ["already", "is no standby"];

pub(crate) struct Run {
    /// Draws the episodes and their details. It is apart from the guests' randomness, so that a seed tells the
    /// same story with another build of the program.
    pub(crate) random: ChaCha8Rng,
    /// The program under test. The site may still run an older one.
    pub(crate) program: PathBuf,
    /// The cluster that clients use.
    pub(crate) site: Site,
    pub(crate) load: Load,
    pub(crate) healing_time_max: Duration,
    pub(crate) harm: Harm,
    /// Whether any episode so far may have destroyed every copy of a chunk.
    pub(crate) has_lost_data: bool,
    /// Whether the records of some chunks may be lost. Such orphans are neither repaired nor removed for a day.
    pub(crate) has_orphans: bool,
    pub(crate) revoked: Vec<Revoked>,
    sites: u16,
    names: u32,
}

/// What the current episode has done, and so what the cluster may say of it.
#[derive(Default)]
pub(crate) struct Harm {
    /// Nodes may stop by themselves.
    pub(crate) may_stop_nodes: bool,
    /// Machines have gone back to older disks.
    pub(crate) has_rolled_back: bool,
    /// Every copy of some chunk may be gone. Such files have to be named as lost.
    pub(crate) may_lose_files: bool,
    /// A machine still has what was acknowledged before this moment. That may be lost only if a node stops to say so.
    pub(crate) witnessed_until: Option<Instant>,
}

/// Access that was taken away.
pub(crate) enum Revoked {
    AccessKey(String),
    /// The file of a removed user's client certificate.
    Login(String),
}

impl Run {
    pub(crate) async fn begin(program: &Path, seed: u64, setup: &Setup) -> anyhow::Result<Self> {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let plan = Plan::draw(&mut random, setup);
        note(format_args!("{plan:?}"));
        write_key(&mut random)?;
        let first_program = setup.older_program.as_deref().unwrap_or(program);
        let site =
            Site::form(first_program.to_owned(), plan, Outages::default(), 0, plan.nodes).await?;
        let mut run = Self {
            random,
            program: program.to_owned(),
            site,
            load: Load::default(),
            healing_time_max: Duration::from_secs(setup.healing_seconds),
            harm: Harm::default(),
            has_lost_data: false,
            has_orphans: false,
            revoked: Vec::new(),
            sites: 1,
            names: 0,
        };
        for bucket in BUCKETS {
            run.must(&format!("fs mkdir /{bucket}")).await?;
        }
        run.must(&format!("kv keyspace create {}", KEYSPACES[1])).await?;
        run.must(&format!("s3 key create --access-key {ACCESS_KEY} --secret-key {SECRET_KEY}"))
            .await?;
        run.site.learn_ids().await?;
        run.direct_clients()?;
        Ok(run)
    }

    /// Forms a further cluster.
    pub(crate) async fn form_site(&mut self) -> anyhow::Result<Site> {
        let size = if self.random.random() { 1 } else { 3 };
        note(format_args!("a cluster of {size} is formed"));
        self.sites += 1;
        let Site { program, plan, outages, .. } = &self.site;
        let mut site =
            Site::form(program.clone(), *plan, outages.clone(), self.sites - 1, size).await?;
        site.learn_ids().await?;
        Ok(site)
    }

    /// Has the clients use the nodes that the site has now.
    pub(crate) fn direct_clients(&self) -> anyhow::Result<()> {
        self.load.nodes.replace(self.site.accesses()?);
        Ok(())
    }

    /// Has the clients rest until they are [directed](Self::direct_clients) again.
    pub(crate) async fn pause_clients(&self) {
        self.load.nodes.take();
        tokio::time::sleep(ANSWER_TIMEOUT).await;
    }

    pub(crate) fn allow_loss_since(&self, moment: Instant) {
        self.load.ledger.borrow_mut().allow_loss_since(moment);
    }

    /// A name that the run has not used.
    pub(crate) fn new_name(&mut self, kind: &str) -> String {
        self.names += 1;
        format!("{kind}{}", self.names)
    }

    /// Lets up to so many seconds pass. Short times are as likely as long ones.
    pub(crate) async fn pass_time(&mut self, seconds_max: u64) {
        let exponent = self.random.random_range(0..=6);
        let milliseconds = self.random.random_range(0..=(seconds_max * 1000) >> exponent);
        tokio::time::sleep(Duration::from_millis(milliseconds)).await;
    }

    pub(crate) fn any_node(&mut self) -> usize {
        self.random.random_range(..self.site.nodes.len())
    }

    /// The positions of so many nodes, in any order.
    pub(crate) fn any_nodes(&mut self, count: usize) -> Vec<usize> {
        let mut positions = Vec::from_iter(0..self.site.nodes.len());
        positions.shuffle(&mut self.random);
        positions.truncate(count);
        positions
    }

    /// The node's number, for commands.
    pub(crate) fn id(&self, position: usize) -> u64 {
        self.site.nodes[position].id.expect("an episode begins with members only")
    }

    /// Runs a command once.
    pub(crate) async fn ask(&self, line: &str) -> anyhow::Result<Said> {
        ask_at(&self.site, line).await
    }

    /// Runs a command until it succeeds, and returns its output.
    pub(crate) async fn must(&self, line: &str) -> anyhow::Result<String> {
        must_at(&self.site, line).await
    }

    /// Runs a command that is documented as safe to repeat. It may be killed halfway first, or be given twice.
    pub(crate) async fn must_clumsily(&mut self, line: &str) -> anyhow::Result<String> {
        match self.random.random_range(0..4) {
            0 => {
                let time = Duration::from_millis(20 << self.random.random_range(0..7));
                note(format_args!("onefold {line} (killed after {time:?})"));
                self.site.ask_within(line, time).await?;
            }
            1 => drop(self.ask(line).await?),
            _ => {}
        }
        self.must(line).await
    }
}

pub(crate) async fn ask_at(site: &Site, line: &str) -> anyhow::Result<Said> {
    note(format_args!("onefold {line}"));
    site.outages.on_command();
    let said = site.ask(line).await?;
    if !said.has_succeeded() {
        note(format_args!("  {}", said.errors.lines().last().unwrap_or_default()));
    }
    Ok(said)
}

pub(crate) async fn must_at(site: &Site, line: &str) -> anyhow::Result<String> {
    for attempt in 1..ATTEMPTS_MAX {
        let said = ask_at(site, line).await?;
        if said.code.is_none_or(|code| code == 0) {
            return said.success();
        }
        if attempt > 1 && DONE_BEFORE.iter().any(|words| said.errors.contains(words)) {
            return Ok(said.output);
        }
        tokio::time::sleep(ATTEMPT_PAUSE).await;
    }
    ask_at(site, line).await?.success()
}

fn write_key(random: &mut ChaCha8Rng) -> std::io::Result<()> {
    let [first, second]: [u128; 2] = random.random();
    let mut file = File::options().create_new(true).write(true).mode(0o600).open(KEY_FILE)?;
    write!(file, "{first:032x}{second:032x}")
}
