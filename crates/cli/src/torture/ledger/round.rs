//! Rounds of a ledger under faults: the same as those of the store, with other clients and another judge.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, bail};
use onefold_admin::Mode;
use onefold_checker::history::Nanos;
use onefold_checker::{Promise, Violation};
use serde::Serialize;

use super::clients::{Clients, Seen};
use super::judge::{History, Standing, Transfer, judge};
use super::{NAME, service, teller};
use crate::torture::plan::Victim;
use crate::torture::report::{Report, list};
use crate::torture::run::{PATIENCE, Round, Run};
use crate::waiting::patiently;

/// How many clients there are.
const CLIENTS: u64 = 64;

/// Whom faults hit.
const VICTIMS: [Victim; 3] = [Victim::Primary, Victim::Backup, Victim::SystemLeader];

/// A ledger to be tortured.
pub struct Ledger {
    pub run: Run,
    pub mode: Mode,
    pub port: u16,
    /// Where the nodes serve it.
    pub addresses: Arc<[String]>,
}

/// What the clients of a ledger did and saw.
#[derive(Debug, Default, Serialize)]
pub struct Tally {
    pub mode: Mode,
    pub clients: u64,
    /// Transfers that were answered.
    pub acknowledged: u64,
    /// Transfers that the ledger lists.
    pub listed: u64,
    /// Requests that were repeated after their answer, and answered again.
    pub repeated: u64,
    /// Requests without a key whose connection broke, and how many of them happened.
    pub unknown: u64,
    pub unknown_happened: u64,
    /// Looks at all accounts.
    pub looks: u64,
    /// How often who serves the ledger has changed.
    pub epochs: u64,
    /// How often each role was hit.
    pub hit: BTreeMap<String, u64>,
    /// Longest time in which no client had an answer.
    pub unanswered_ms_max: u64,
}

impl Tally {
    /// Prints it.
    pub fn print(&self) {
        let Self { clients, acknowledged, listed, repeated, looks, .. } = self;
        println!("hit: {}", list(&self.hit));
        println!(
            "clients: {clients}; {acknowledged} transfers acknowledged, {} unknown, {} of which happened; \
             {listed} in the ledger",
            self.unknown, self.unknown_happened
        );
        println!("checked: {repeated} repeated requests, {looks} looks at all accounts");
        println!("service: {} mode, {} changes of who serves it", self.mode_name(), self.epochs);
        println!("longest without an answer: {} ms", self.unanswered_ms_max);
    }

    const fn mode_name(&self) -> &'static str {
        match self.mode {
            Mode::Pair => "pair",
            Mode::Durable => "durable",
        }
    }
}

impl Ledger {
    /// Runs until the time is over or something is found.
    ///
    /// # Errors
    /// When the service cannot be deployed, or does not recover.
    pub async fn run(self) -> anyhow::Result<Report> {
        let nodes = self.addresses.len();
        let mut report = Report::new(self.run.seed, nodes);
        let mut tally = Tally { mode: self.mode, clients: CLIENTS, ..Tally::default() };
        let client = self.run.target.cluster.lock().await.client()?;
        let (new, module) = service(NAME, self.port, self.mode);
        client.deploy_service(new, module).await?;
        self.wait_until_protected().await?;
        let (mut before, mut open) = (Standing::default(), Vec::new());
        while let Some(round) = self.run.next_round(&report) {
            (before, open) = self.round(round, before, open, &mut report, &mut tally).await?;
            eprintln!(
                "after {} s: {} transfers acknowledged, {} epochs, longest {} ms without an answer, {} violations",
                report.seconds,
                tally.acknowledged,
                tally.epochs,
                tally.unanswered_ms_max,
                report.violations.len() + report.ended.len()
            );
        }
        report.ledger = Some(tally);
        Ok(report)
    }

    async fn round(
        &self,
        round: Round,
        before: Standing,
        open: Vec<Transfer>,
        report: &mut Report,
        tally: &mut Tally,
    ) -> anyhow::Result<(Standing, Vec<Transfer>)> {
        let Round { number, seed, .. } = round;
        let clients = Clients::start(CLIENTS, seed, self.run.epoch, &self.addresses);
        let began = self.now();
        self.run.endure(round, &VICTIMS, report).await;
        let ended = self.now();
        self.run.heal(report).await;
        let Seen { mut transfers, looks, failures } = clients.stop(PATIENCE).await;
        tally.epochs = self.wait_until_protected().await?;
        let page = teller::read_back(&self.addresses[0], before.count, PATIENCE).await?;
        let after = Standing { count: page.count, balances: page.balances };

        tally.hit = self.run.target.hit.lock().await.clone();
        count(&transfers, began, ended, tally);
        tally.looks += looks.len() as u64;
        tally.listed = after.count;
        let unanswered = |transfer: &&Transfer| transfer.has_key && transfer.answer.is_none();
        if let Some(transfer) = transfers.iter().find(unanswered) {
            let waited = PATIENCE.as_secs();
            bail!("{:?} has no answer {waited} s after all faults ended", transfer.wish);
        }
        transfers.extend(open);
        let history = History { before, transfers, looks, listed: page.transfers, after };
        report.violations.extend(judge(&history));
        report.violations.extend(failures.into_iter().take(1).map(|what| Violation {
            promise: Promise::RefusedRightly,
            what,
            evidence: Vec::new(),
        }));
        let listed = history
            .listed
            .iter()
            .map(|listed| listed.id)
            .collect::<std::collections::BTreeSet<_>>();
        let is_unknown = |transfer: &Transfer| transfer.answer.is_none();
        let (happened, open): (Vec<_>, Vec<_>) = history
            .transfers
            .iter()
            .filter(|transfer| is_unknown(transfer))
            .cloned()
            .partition(|transfer| listed.contains(&transfer.wish.id));
        tally.unknown_happened += happened.len() as u64;
        if !report.violations.is_empty() {
            let path = self.run.folder.join(format!("ledger-{number}.txt"));
            std::fs::write(&path, format!("{history:#?}")).context("the history cannot be kept")?;
            report.history = Some(path.display().to_string());
        }
        Ok((after, open))
    }

    fn now(&self) -> Nanos {
        u64::try_from(self.run.epoch.elapsed().as_nanos()).unwrap_or(Nanos::MAX)
    }

    /// Waits until the service has a primary and a backup, and says how often they have changed.
    async fn wait_until_protected(&self) -> anyhow::Result<u64> {
        let waited = PATIENCE.as_secs();
        let lack = || format!("the service has no backup {waited} s after all faults ended");
        let members = || async { self.run.target.members().await.with_context(lack) };
        Ok(patiently(PATIENCE, members).await?.epoch)
    }
}

/// Counts what the clients of a round did; `began` and `ended` bound the time under faults.
fn count(transfers: &[Transfer], began: Nanos, ended: Nanos, tally: &mut Tally) {
    let mut times = vec![began, ended];
    for transfer in transfers {
        match &transfer.answer {
            Some((returned, _)) => {
                tally.acknowledged += 1;
                times.push(*returned);
            }
            None => tally.unknown += 1,
        }
        tally.repeated += u64::from(transfer.again.is_some());
    }
    times.retain(|time| (began..=ended).contains(time));
    times.sort_unstable();
    let longest = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0);
    tally.unanswered_ms_max = tally.unanswered_ms_max.max(longest / 1_000_000);
}
