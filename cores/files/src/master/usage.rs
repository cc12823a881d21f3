//! What is stored, and how well: for people who look at the cluster.

use alloc::collections::{BTreeMap, BTreeSet};

use onefold_table_core::SpaceView;
use onefold_types::limits::CHUNK_REPLICAS;

use super::balance::bytes_to_move;
use super::{Master, State, plan};
use crate::api::{FilesError, Usage};
use crate::host::Host;
use crate::namespace::{ChunkState, Query};

/// Most chunks of each kind that are counted for one answer.
const COUNTED_MAX: usize = 100_000;

/// Ticks between two stock-takings.
const STOCK_EVERY: u64 = 15;

impl<H: Host> Master<H> {
    /// What is stored, and how well.
    ///
    /// # Errors
    /// When this node does not lead, or cannot read the namespace.
    pub async fn usage(&self) -> Result<Usage, FilesError> {
        let term = self.term()?;
        self.usage_in(term, &self.host.fresh_view().await?)
    }

    fn usage_in(&self, term: u64, view: &SpaceView) -> Result<Usage, FilesError> {
        let (query, time) = (Query(view), self.host.wall_time());
        let counters = query.users_counters()?;
        let (nodes, now) = (self.nodes(term), self.now());
        let (servers, (repairs_running, moves_running), uneven_bytes, copied_bytes_per_second) = {
            let State { servers, scheduler, copies, .. } = &mut *self.state(term);
            let disks = scheduler.balance.is_on().then(|| scheduler.disks(now, servers, &nodes));
            let uneven = disks.as_ref().map_or(0, bytes_to_move);
            let rate = copies.meter.per_second(now);
            (servers.usage(&nodes.members, now), scheduler.repairs_and_moves(), uneven, rate)
        };
        let wanted = servers.iter().filter(|server| !nodes.leaving.contains(&server.node)).count();
        let wanted = wanted.min(CHUNK_REPLICAS);
        let mut weak: BTreeSet<_> = nodes.damaged.iter().map(|(chunk, _)| *chunk).collect();
        for replicas in 1..wanted {
            weak.extend(query.under_replicated_chunks(replicas, None, COUNTED_MAX)?);
        }
        // `nodes` may be a moment older, and would count the replicas of a node that is shown as dead.
        let dead: BTreeSet<_> = servers.iter().filter(|it| !it.alive).map(|it| it.node).collect();
        let mut leaving = BTreeMap::new();
        // One bound for all dead nodes, or a large outage would have every record read each time.
        let counted_max = weak.len() + COUNTED_MAX;
        for &node in dead.difference(&nodes.leaving) {
            weak.extend(query.chunks_on(node, None, counted_max - weak.len())?);
        }
        for &node in &nodes.leaving {
            let chunks = query.chunks_on(node, None, COUNTED_MAX)?;
            leaving.insert(node, chunks.len() as u64);
            weak.extend(chunks);
        }
        let (mut under, mut unavailable, mut missing_bytes) = (0, 0, 0);
        for chunk in weak {
            let record = query.chunk(chunk)?.filter(|record| !record.is_gone(time));
            let Some(record) = record else { continue };
            let is_there = |node: &&_| {
                nodes.alive.contains(*node)
                    && !dead.contains(*node)
                    && !nodes.damaged.contains(&(chunk, **node))
            };
            let good = record.replicas.iter().filter(is_there).count();
            under += u64::from(good < wanted);
            let is_empty = record.state == ChunkState::Sealed && record.length == 0;
            unavailable += u64::from(good == 0 && !is_empty);
            // Only what there is a node for can be copied, and what waits for its node is not.
            let need = plan::need(chunk, &record, &nodes);
            if need.is_some_and(|need| !self.state(term).scheduler.may_wait(chunk, need)) {
                missing_bytes += nodes.wanted().saturating_sub(good) as u64 * record.length;
            }
        }
        Ok(Usage {
            buckets: counters.buckets,
            files: counters.used.files,
            file_bytes: counters.used.bytes,
            removed: counters.removed,
            chunks: counters.chunks,
            live_bytes: counters.live_bytes,
            garbage_bytes: counters.garbage_bytes,
            chunks_under_replicated: under,
            chunks_unavailable: unavailable,
            repairs_running,
            moves_running,
            missing_bytes,
            uneven_bytes,
            copied_bytes_per_second,
            leaving,
            servers,
        })
    }

    /// Takes stock for the metrics page.
    pub(super) async fn refresh_usage(&self, term: u64) -> Result<(), FilesError> {
        let is_due = {
            let mut state = self.state(term);
            state.stock_ticks += 1;
            state.stock_ticks % STOCK_EVERY == 1
        };
        if is_due {
            self.forget_unlisted_damage(term)?;
            let usage = self.usage_in(term, &self.leader_view(term).await?)?;
            self.state(term).cached_usage = Some(usage);
        }
        Ok(())
    }

    /// What there was when stock was taken last, if this node leads.
    pub fn cached_usage(&self) -> Option<Usage> {
        self.state(self.host.term()?).cached_usage.clone()
    }
}
