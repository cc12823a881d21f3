//! How elections end once nothing fails any more: in a leader that serves, and that stays.

use std::{collections::BTreeMap, fmt};

use onefold_raft::Raft;
use onefold_types::Term;

use super::{
    node::Node,
    plan::{ELECTION, TICK},
    raft_clients::GROUP,
    slowness::Slow,
    world::World,
};
use crate::violation::{Violation, ensure};

/// Election timeouts for which a leader is looked at that serves.
const LOOK: u64 = 200;

/// Terms that may begin meanwhile, in which servers learn how long others take.
const NEEDLESS_TERMS_MAX: u64 = 10;

/// How long elections took, in virtual time, and how many terms they needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settled {
    /// What was slow meanwhile.
    pub slow: Slow,
    /// From the moment at which everything was healed until a new command was committed.
    pub first: Election,
    /// Terms that began after that although nothing failed.
    pub needless_terms: u64,
    /// From the moment at which the leader crashed until others had committed a new command.
    pub after_crash: Option<Election>,
}

/// What it took until a leader served.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Election {
    /// Time, in hundredths of the shortest election timeout.
    pub hundredths: u64,
    /// Terms that began.
    pub terms: u64,
}

/// What many worlds needed, by what was slow in them.
#[derive(Clone, Debug, Default)]
pub struct Settling(BTreeMap<Slow, Vec<Settled>>);

impl Settling {
    /// Adds what another run needed.
    pub fn add(&mut self, settled: Settled) {
        self.0.entry(settled.slow).or_default().push(settled);
    }

    /// Adds what other runs needed.
    pub fn merge(&mut self, other: &Self) {
        for settled in other.0.values().flatten() {
            self.add(*settled);
        }
    }
}

impl fmt::Display for Settling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "mean and most election timeouts, and terms, until a leader served")?;
        let (healed, crashed) = ("after healing", "after a crash of the leader");
        writeln!(f, "{:<22}{:>8}  {healed:<26}{crashed:<28}needless terms", "slow", "worlds")?;
        for (slow, all) in &self.0 {
            let healed = spread_of_elections(all.iter().map(|it| it.first));
            let crashed = spread_of_elections(all.iter().filter_map(|it| it.after_crash));
            let needless = spread(all.iter().map(|it| it.needless_terms as f64));
            writeln!(f, "{slow:<22}{:>8}  {healed:<26}{crashed:<28}{needless}", all.len())?;
        }
        Ok(())
    }
}

fn spread_of_elections(elections: impl Iterator<Item = Election> + Clone) -> String {
    let timeouts = spread(elections.clone().map(|it| it.hundredths as f64 / 100.0));
    format!("{timeouts}; {}", spread(elections.map(|it| it.terms as f64)))
}

/// The mean and the greatest.
fn spread(all: impl Iterator<Item = f64> + Clone) -> String {
    match all.clone().count() {
        0 => "-".to_owned(),
        count => {
            let mean = all.clone().sum::<f64>() / count as f64;
            format!("{mean:.1}, {:.0}", all.fold(0.0, f64::max))
        }
    }
}

impl World {
    /// Ends all faults of a bare group. It must elect a leader and commit a new command on every member
    /// in a bounded time, and answer every read.
    pub(super) fn recover_bare(&mut self) -> Result<Settled, Violation> {
        for node in &mut self.nodes {
            node.tick = TICK;
            node.clock.drift(self.now, 0);
        }
        self.heal()?;
        let settled = self.watch_elections()?;
        self.serve()?;
        let index = self.checkers[GROUP].committed_index();
        self.run_until_holds("a healed group recovers", |world| {
            let Some((_, members)) = world.members(GROUP) else { return false };
            let has_it = |node: &Node| {
                node.process.as_ref().is_some_and(|process| {
                    let hosted = &process.groups[GROUP];
                    hosted.reads == 0
                        && (hosted.state.applied() >= index || !members.contains(&node.id))
                })
            };
            world.nodes.iter().all(has_it)
        })?;
        self.checkers[GROUP].crashed(self.nodes.iter().map(|node| node.durable(GROUP)))?;
        Ok(settled)
    }

    fn watch_elections(&mut self) -> Result<Settled, Violation> {
        let slow = self.plan.slowness.what;
        let first = self.serve()?;
        let mut settled = Settled { slow, first, needless_terms: 0, after_crash: None };
        if slow == Slow::Nothing {
            return Ok(settled);
        }
        let before = self.latest_term();
        let end = self.now + LOOK * ELECTION;
        while self.now < end {
            self.serve()?;
            // Long enough, at times, for the group to fall silent.
            let pause = self.random.within(0..=4 * ELECTION);
            self.run_until(self.now + pause)?;
        }
        settled.needless_terms = self.latest_term().0 - before.0;
        ensure(settled.needless_terms <= NEEDLESS_TERMS_MAX, "a leader that serves stays", || {
            format!("{} terms began while nothing failed", settled.needless_terms)
        })?;
        let Some(leader) = self.leader(GROUP) else { return Ok(settled) };
        let members = self.node(leader).raft(GROUP).map(Raft::membership);
        if members.is_some_and(|it| !it.is_joint() && it.voters.len() > 2) {
            self.plan.down_max = LOOK * ELECTION;
            self.crash(leader)?;
            self.run_until(self.now + ELECTION)?;
            settled.after_crash = Some(self.serve()?);
            self.start(leader)?;
        }
        Ok(settled)
    }

    /// Runs until a command is committed that was proposed after this moment.
    fn serve(&mut self) -> Result<Election, Violation> {
        let (began, term) = (self.now, self.latest_term());
        let limit = self.plan.recovery_time_max(0) / 2;
        self.proposed = None;
        while self.now < began + limit {
            let proposal = self.proposed;
            let outcome =
                proposal.and_then(|(index, _)| self.checkers[GROUP].committed_term(index));
            if let Some((_, term_proposed)) = proposal
                && outcome == Some(term_proposed)
            {
                let terms = self.latest_term().0 - term.0;
                return Ok(Election { hundredths: (self.now - began) * 100 / ELECTION, terms });
            }
            let leader = self.leader(GROUP);
            let leads = leader.and_then(|id| self.node(id).raft(GROUP)).map(Raft::term);
            let is_lost = proposal.is_some_and(|(_, term)| leads != Some(term));
            if proposal.is_none() || outcome.is_some() || is_lost {
                let asked = leader.unwrap_or(self.random.pick(&self.serving()));
                self.proposed = None;
                self.propose_some(asked)?;
            }
            self.run_until(self.now + TICK)?;
        }
        let detail = format!(
            "not within {} election timeouts:\n{}",
            limit / ELECTION,
            self.describe_state()
        );
        Err(Violation { invariant: "elections settle", detail })
    }

    fn latest_term(&self) -> Term {
        let cores = self.nodes.iter().filter_map(|node| node.raft(GROUP));
        cores.map(Raft::term).max().unwrap_or_default()
    }
}
