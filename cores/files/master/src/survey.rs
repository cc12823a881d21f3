//! The survey: a slow look through all chunks, for what no report and no dead node points at. It
//! moves replicas that could be kept better apart, lets spare ones go, and finds short chunks that need a code.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use onefold_files_api::FilesError;
use onefold_files_api::storage::Tolerance;
use onefold_files_host::Host;
use onefold_files_layout::ChunkState;
use onefold_files_namespace::Query;
use onefold_types::ChunkId;

use super::losses::Losses;
use super::plan::{self, Nodes};
use super::queue::Need;
use super::repair::{PAGE, next_cursor};
use super::servers::DEAD_AFTER_MS;
use super::{Master, coding};

/// Ticks between two rounds while nothing about the nodes changes.
const PAUSE_TICKS: u32 = 600;

/// Where the survey is.
#[derive(Default)]
pub(super) struct State {
    after: Option<ChunkId>,
    /// What the nodes were when a page was looked at last.
    nodes: Nodes,
    /// Another round follows this one at once.
    again: bool,
    pause_ticks: u32,
    /// A chunk for each tolerance that was seen, so that status finds the weakest without reading all.
    pub(super) examples: BTreeMap<Tolerance, ChunkId>,
}

impl State {
    /// Whether a page is to be looked at now. When nodes come, go or stand elsewhere, another round
    /// follows at once. It does not begin before this one ends: nodes may change too often for that.
    fn is_due(&mut self, nodes: &Nodes) -> bool {
        // Damage is not its concern.
        let nodes = Nodes { damaged: Arc::default(), losses: Losses::default(), ..nodes.clone() };
        if self.nodes != nodes {
            self.nodes = nodes;
            (self.again, self.pause_ticks) = (self.after.is_some(), 0);
        }
        self.pause_ticks = self.pause_ticks.saturating_sub(1);
        self.pause_ticks == 0
    }

    /// The chunks up to this one were looked at; without one, all.
    fn advance(&mut self, through: Option<ChunkId>) {
        self.after = through;
        if through.is_none() && !core::mem::take(&mut self.again) {
            self.pause_ticks = PAUSE_TICKS;
        }
    }
}

impl<H: Host> Master<H> {
    /// Looks at the next page of chunks, as far as there is room for the copies that they need.
    pub(super) async fn survey(&self, term: u64) -> Result<(), FilesError> {
        let nodes = self.nodes(term);
        let (now, after) = {
            let now = self.now();
            let mut state = self.state(term);
            let is_new = now.saturating_sub(state.since_ms) < DEAD_AFTER_MS;
            if is_new || !state.scheduler.has_room() || !state.survey.is_due(&nodes) {
                return Ok(());
            }
            (now, state.survey.after)
        };
        let view = self.leader_view(term).await?;
        let page = Query(&view).chunks(after, PAGE)?;
        let targets = {
            let state = &mut *self.state(term);
            let candidates = state.servers.candidates(now, &nodes.leaving);
            state.scheduler.targets(&nodes, &candidates)
        };
        let longlist = targets.longlist();
        let codes_short_chunks = nodes.is_auto_safer_than_copies();
        for &chunk in &page {
            let Some(layout) = Query(&view).layout(chunk)? else { continue };
            let record = &layout.record;
            self.state(term)
                .survey
                .examples
                .extend(super::usage::tolerance(&layout, &nodes).map(|it| (it, chunk)));
            if codes_short_chunks && layout.class().0 != layout.wanted {
                self.code_if_short(chunk).await?;
            }
            if layout.coding.is_none()
                && let Some(node) = plan::surplus(chunk, record, &nodes)
            {
                if !self.drop_surplus(term, chunk, node).await? {
                    self.state(term).survey.again = true;
                }
                continue;
            }
            let is_near = match layout.coded() {
                Some(coded) => coding::plan::spread(coded, &nodes, &longlist).is_some(),
                None => plan::spread(chunk, record, &nodes, targets.shortlist()).is_some(),
            };
            if is_near && record.state == ChunkState::Sealed {
                self.state(term).scheduler.need(now, chunk, Need::Spread);
            } else if is_near {
                // Only then can it be moved; its writer goes on in a chunk that is placed well.
                self.seal_soon(chunk);
                self.state(term).survey.again = true;
            }
        }
        self.state(term).survey.advance(next_cursor(&page));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use onefold_types::NodeId;

    use super::*;

    #[test]
    fn another_round_follows_when_the_nodes_change_and_else_a_pause() {
        let (mut state, mut nodes) = (State::default(), Nodes::default());
        assert!(state.is_due(&nodes));
        state.advance(None);
        assert!(!state.is_due(&nodes), "all was looked at");
        nodes.alive.insert(NodeId(1));
        assert!(state.is_due(&nodes));
        state.advance(Some(ChunkId(9)));
        nodes.alive.insert(NodeId(2));
        assert!(state.is_due(&nodes) && state.after == Some(ChunkId(9)), "it goes on");
        state.advance(None);
        assert!(state.is_due(&nodes), "the first chunks were looked at before the change");
        state.advance(None);
        assert!(!state.is_due(&nodes));
    }
}
