//! What the rounds of the store and those of a ledger have in common.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::faults::Target;
use super::plan::{self, Fault, Victim};
use super::report::{PlannedRound, Report};

/// Longest round.
const ROUND_MAX: Duration = Duration::from_secs(60);

/// How long a cluster without faults may take to be whole again, and its clients to be told everything.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// One run of the verb.
pub struct Run {
    pub target: Arc<Target>,
    pub faults: Vec<Fault>,
    pub seed: u64,
    pub total: Duration,
    pub folder: PathBuf,
    pub epoch: Instant,
}

/// A while of faults.
#[derive(Clone, Copy)]
pub struct Round {
    pub number: u64,
    pub seed: u64,
    time: Duration,
}

impl Run {
    /// The round after those in the report; none when the time is over or something was found.
    pub fn next_round(&self, report: &Report) -> Option<Round> {
        let number = report.plan.len() as u64;
        let seed = self.seed.wrapping_add(number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let time = self.total.saturating_sub(Duration::from_secs(report.seconds)).min(ROUND_MAX);
        (!time.is_zero() && report.is_clean()).then_some(Round { number, seed, time })
    }

    /// Draws the faults of a round, and does them.
    pub async fn endure(&self, round: Round, victims: &[Victim], report: &mut Report) {
        let steps = plan::draw(round.seed, &self.faults, victims, round.time);
        eprintln!("round {}:", round.number);
        steps.iter().for_each(|step| eprintln!("  {step}"));
        let start = tokio::time::Instant::now();
        self.target.endure(&steps, start, start + round.time).await;
        report.plan.push(PlannedRound { round: round.number, steps });
        report.seconds += round.time.as_secs();
    }

    /// Ends every fault, and notes what was done and which nodes ended by themselves.
    pub async fn heal(&self, report: &mut Report) {
        self.target.heal().await;
        report.faults = self.target.done.lock().await.clone();
        report.ended = self.target.ended.lock().await.clone();
    }
}
