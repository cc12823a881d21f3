//! The apply threads: they take their time, and what they answer is checked.

use std::{collections::VecDeque, mem::take, sync::atomic::Ordering};

use onefold_raft::Payload;
use onefold_replica_core::{consensus::Report, state::Checkpoint};
use onefold_types::NodeId;

use super::{
    coverage::Branch,
    event::{Event, Outcome},
    transfers::{host_failed, wipe_generation},
    world::{World, group_id},
};
use crate::violation::{Checked, Violation};

impl World {
    /// Gives a group a turn, now or later, if it has work and no turn.
    pub(super) fn plan_apply(&mut self, id: NodeId, group: usize) -> Checked {
        let (applying, installing) = (self.plan.apply_delay_max, self.plan.install_delay_max);
        let hosted = &mut self.process(id).groups[group];
        let is_installing = hosted.installing.is_some();
        let has_work = !hosted.applying.is_empty() || is_installing || hosted.is_discarding;
        if !has_work || std::mem::replace(&mut hosted.is_applying, true) {
            return Ok(());
        }
        let delay_max = if is_installing { applying + installing } else { applying };
        if delay_max == 0 {
            return self.apply_turn(id, group);
        }
        let (delay, life) = (self.random.within(1..=delay_max), self.node(id).life);
        self.schedule(delay, Event::Apply { node: id, life, group });
        Ok(())
    }

    /// Does all that waits.
    pub(super) fn apply_turn(&mut self, id: NodeId, group: usize) -> Checked {
        let hosted = &mut self.process(id).groups[group];
        hosted.is_applying = false;
        if take(&mut hosted.is_discarding) {
            self.discard(id, group)?;
        }
        while !self.process(id).groups[group].applying.is_empty() {
            self.apply_round(id, group)?;
        }
        self.install(id, group)
    }

    fn discard(&mut self, id: NodeId, group: usize) -> Checked {
        self.coverage.hit(Branch::StateLost);
        let hosted = &mut self.process(id).groups[group];
        hosted.applying.clear();
        let waiting = take(&mut hosted.answers);
        let is_retired = hosted.published.is_retired();
        let replaced = if is_retired { hosted.state.retire() } else { hosted.state.discard() };
        wipe_generation(hosted.state.generations(), replaced.map_err(host_failed)?)?;
        if is_retired {
            self.close_streams(id, group);
        }
        for waiter in waiting {
            self.reply(id, waiter.reply, Outcome::Unknown);
        }
        self.node_mut(id).is_changed[group] = false;
        self.node_mut(id).is_discarded[group] = true;
        Ok(())
    }

    fn apply_round(&mut self, id: NodeId, group: usize) -> Checked {
        let (bytes_max, every) = (self.plan.apply_bytes_max, self.plan.checkpoint_every);
        self.show_time(id, group);
        let will_flip = self.node(id).flips[group].load(Ordering::Relaxed);
        let hosted = self.hosted(id, group).expect("it has entries to apply");
        // A round ends where a checkpoint is due.
        let due = (hosted.state.applied().0 / every + 1) * every;
        let mut round = VecDeque::new();
        while let Some(entry) = hosted.applying.pop_front_if(|entry| entry.index.0 <= due) {
            round.push_back(entry);
        }
        let commands: Vec<_> = round
            .iter()
            .filter_map(|entry| match &entry.payload {
                Payload::Command(sealed) => Some((entry.index, sealed.clone())),
                _ => None,
            })
            .collect();
        let applied = hosted.state.apply(&mut round, bytes_max);
        while let Some(entry) = round.pop_back() {
            hosted.applying.push_front(entry);
        }
        let applied = applied.map_err(|error| Violation {
            invariant: "committed entries can be applied",
            detail: format!("g{group} n{id}: {error}"),
        })?;
        self.time_applied(id, group);
        self.note_committed(id, group)?;
        let mut replies = Vec::new();
        for ((index, sealed), (answered, answer)) in commands.iter().zip(&applied.answers) {
            assert_eq!(index, answered, "each command is answered in its turn");
            let coverage = &mut self.coverage;
            if self.plan.is_store(group) || self.plan.raft_workload.is_some() {
                self.history.applied_somewhere(group, *index, answer)?;
            } else {
                self.history.applied(group, *index, sealed, answer, coverage)?;
            }
        }
        let hosted = self.hosted(id, group).expect("it has applied");
        for (index, answer) in applied.answers {
            if let Some(waiter) = hosted.answers.pop_front_if(|waiter| waiter.index == index) {
                replies.push((waiter.reply, answer));
            }
        }
        for (reply, answer) in replies {
            let outcome = match answer {
                Ok(answer) => Outcome::Written(answer),
                Err(_) => Outcome::Trimmed,
            };
            self.reply(id, reply, outcome);
        }
        self.check_hash(id, group, will_flip)?;
        let last = Checkpoint { index: applied.index, hash: applied.hash };
        let checkpoints = if last.index.0 == due { vec![last] } else { Vec::new() };
        let bytes = applied.bytes;
        self.report(id, Report::Applied { group: group_id(group), bytes, last, checkpoints });
        self.caught_up(id, group)
    }

    /// Reads that waited for what was applied go on.
    pub(super) fn caught_up(&mut self, id: NodeId, group: usize) -> Checked {
        let Some(hosted) = self.hosted(id, group) else { return Ok(()) };
        if hosted.behind.is_empty() {
            return Ok(());
        }
        let applied = hosted.state.applied();
        let behind = take(&mut hosted.behind);
        for (index, reading, began) in behind {
            if index <= applied {
                self.answer_read(id, group, reading, Some((began, index)))?;
            } else {
                let hosted = self.hosted(id, group).expect("it has applied");
                hosted.behind.push((index, reading, began));
            }
        }
        Ok(())
    }
}
