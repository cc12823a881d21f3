//! Keeps the ledgers of the namespace's groups current.
//!
//! The root's leader makes the rounds over all groups, and only when something has changed. The leader of each other
//! group looks at its own replica, and asks for a round. A round that writes changes ledgers and so causes another
//! one, which also mends what a round with outdated figures has written.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onefold_files::LedLedgers;
use onefold_membership::fan_out::ask_each;
use onefold_transport::{RemoteError, Router, methods};
use onefold_types::Feature;
use onefold_worker::{Routine, Worker};
use tokio::time::{sleep, timeout};

use crate::{Accounts, unavailable};

/// The time between two looks at this node's own replicas, while some account has a quota and while none has.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

const ASK_TIMEOUT: Duration = Duration::from_secs(1);

methods! {
    /// Asks for a round over the ledgers. Answers whether the node leads the root, and so will make it.
    683 WantRound "node.account_round" () => bool, Peer on Cluster;
}

pub(crate) fn register(accounts: &Arc<Accounts>, router: &mut Router) {
    router.answer_node(WantRound, accounts, async |accounts, _, ()| {
        let leads = accounts.files.leads();
        accounts.is_round_wanted.fetch_or(leads, Ordering::AcqRel);
        Ok(leads)
    });
}

struct QuotaCount<'a> {
    accounts: &'a Accounts,
    shared: LedLedgers,
}

impl Routine for QuotaCount<'_> {
    type Error = RemoteError;

    async fn wait_for_work(&mut self) {
        // Either way it is time for the next look.
        let has_quotas = self.accounts.limits.until(|limits| !limits.quotas.is_empty());
        let _ = timeout(IDLE_INTERVAL, has_quotas).await;
        sleep(LOOK_INTERVAL).await;
    }

    async fn work(&mut self) -> Result<(), RemoteError> {
        self.accounts.share_changes(&mut self.shared).await
    }
}

impl Accounts {
    /// Keeps the quotas divided between the groups of the namespace. Never ends.
    pub(crate) async fn count_quotas(&self, worker: &Worker) {
        worker.run(QuotaCount { accounts: self, shared: LedLedgers::default() }).await;
    }

    pub(crate) fn has_quotas(&self) -> bool {
        self.limits.with(|limits| !limits.quotas.is_empty())
    }

    /// `shared` is what this node's groups had before the last round that it made or asked for.
    async fn share_changes(&self, shared: &mut LedLedgers) -> Result<(), RemoteError> {
        let Some(limits) = self.known_limits() else { return Ok(()) };
        if !self.member.level.has(Feature::AccountLimits) {
            return Ok(());
        }
        let led = self.files.led_ledgers().map_err(unavailable)?;
        let is_wanted = self.is_round_wanted.swap(false, Ordering::AcqRel);
        let has_changed = !limits.quotas.is_empty() && led != *shared;
        let is_due = is_wanted || has_changed || !led.have(&limits.quotas);
        if is_due && led.of_root().is_some() {
            let outcome = self.make_round().await;
            self.is_round_wanted.fetch_or(outcome.is_err(), Ordering::AcqRel);
            outcome?;
        } else if is_due && led.leads_any() {
            self.ask_for_round().await?;
        }
        *shared = led;
        Ok(())
    }

    async fn make_round(&self) -> Result<(), RemoteError> {
        let known = self.files.all_ledgers().await.map_err(unavailable)?;
        // This node's copy could lack a quota that has just been acknowledged, and the round would lift it.
        let limits = self.load_limits().await.map_err(unavailable)?;
        self.files.update_ledgers(&known, &limits.quotas).await.map_err(unavailable)
    }

    async fn ask_for_round(&self) -> Result<(), RemoteError> {
        let ask = |node, left| self.member.peers.ask::<WantRound>(node, &(), left);
        let holders = self.member.routes.files.holders();
        let answers = ask_each(holders, ASK_TIMEOUT, ask).await;
        if answers.iter().any(|(_, answer)| matches!(answer, Ok(true))) {
            return Ok(());
        }
        Err(unavailable("the leader of the group files does not answer"))
    }
}
