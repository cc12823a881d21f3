//! The world of clusters with replicas that move: each group is on some of the nodes, and its replicas
//! leave nodes, retire there, and come back under the same number.
//!
//! ```text
//!   add a learner ─▶ catch up ─▶ joint change ─▶ remove the source ─▶ retire it ─▶ … add it again
//! ```
//!
//! The [`controller`] takes the place of the operator. It stands in for the real one and moves for no reason,
//! far more often. Beside the faults of any cluster:
//!
//! | part | what it may do |
//! | --- | --- |
//! | a step of a move | be followed by a crash or partition of leader, source or target, or a power loss of all |
//! | a move | be given up; replace a node that is down, and returns with its votes and data of before |
//! | an [order to retire](retirement) | be lost, repeated, or so late that its node is a voter again |
//! | clients | know no routes: they ask, and retry at, replicas that were removed or have retired |

mod controller;
mod retirement;
mod scenarios;

pub(super) use controller::Controller;

use super::{
    clock::SECOND, counted::counted, coverage::Faults, plan::Plan, sabotage::Sabotage, world::World,
};
use crate::{
    seeded::{Report, Simulation},
    totals::totals,
    trace::Trace,
    violation::Violation,
};

/// This world.
pub const SIMULATION: Simulation<Totals, Sabotage> =
    Simulation { name: "moves", bugs: Sabotage::OF_MOVES, unguarded: run_unguarded };

counted! {
    /// Something about moves that the seeds must reach.
    Branch counted by
    /// How often each branch was taken.
    Coverage;

    /// A replica was moved.
    Moved,
    /// A move was given up.
    GivenUp,
    /// A leader handed over because its replica moves away.
    LeaderMoved,
    /// The replica of a node whose disk is lost was replaced.
    LostReplaced,
    /// All nodes lost power right after a step of a move.
    PowerLost,
    /// A node started as a voter, by its own log, of a group that had replaced it.
    ReturnedReplaced,
    /// A node was added again before it had retired.
    AddedUnretired,
    /// A replica retired.
    Retired,
    /// A replica retired without knowing of its removal.
    RetiredUninformed,
    /// A late order retired a replica that did not know yet that it is wanted again.
    RetiredLate,
    /// A replica that is a voter again refused a late order.
    RefusedAsVoter,
    /// Another replica refused to retire.
    Refused,
    /// A node started with a retired replica.
    StartedRetired,
    /// A crash came before a retirement was durable.
    RetirementUndone,
    /// A retired replica answered a request for its vote.
    RetiredAskedForVote,
    /// A snapshot ended a retirement.
    CameBack,
    /// A request came to a replica that was removed and still had its data.
    AskedRemoved,
    /// A request came to a retired replica.
    AskedRetired,
    /// A write was retried across a change of its group's members, and answered.
    RetriedAcrossMove,
}

totals! {
    seeds: u64 = "seeds",
    simulated_seconds: u64 = "simulated seconds",
    events: u64 = "events",
    operations_checked: u64 = "operations checked",
}

fn run_unguarded(
    seed: u64,
    sabotage: Option<Sabotage>,
    trace: Trace,
) -> Result<Report<Totals>, Violation> {
    let mut world = World::new(seed, Plan::draw_moves, sabotage, trace)?;
    world.run_until(world.plan.duration)?;
    world.recover()?;
    let totals = Totals {
        seeds: 1,
        simulated_seconds: world.now / SECOND,
        events: world.events,
        operations_checked: world.history.checked + world.looked.answered as u64,
        faults: world.faults,
        coverage: world.controller.coverage,
    };
    Ok(Report { trace_hash: world.trace.hash(), totals })
}
