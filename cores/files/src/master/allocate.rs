//! A new chunk for a writer: choose its nodes, enter it in the namespace, create its replicas.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::time::Duration;

use futures_util::future::join_all;
use onefold_types::NodeId;
use onefold_types::limits::CHUNK_REPLICAS;
use serde::{Deserialize, Serialize};

use super::Master;
use super::servers::NoPlace;
use crate::api::FilesError;
use crate::chunk::{At, ChunkError, CreateRequest, Request};
use crate::host::Host;
use crate::namespace::{Command, Reply};

/// Placements that are tried for one chunk.
const PLACEMENTS_MAX: usize = 4;

/// How long an allocation waits for chunkservers to be heard of.
const SERVERS_WAIT: Duration = Duration::from_secs(3);

/// How long a new leader waits for more chunkservers than it needs: those that live greet it at once.
const GREETING_WAIT: Duration = Duration::from_millis(500);

/// The right to append to a new chunk through its primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The chunk and its version.
    pub at: At,
    /// Who orders the appends.
    pub primary: NodeId,
}

/// The nodes of a chunk that is being allocated. It counts against them until this is dropped, which
/// also happens when the writer's call is cancelled.
struct Reservation<'a, H: Host> {
    master: &'a Master<H>,
    term: u64,
    nodes: Vec<NodeId>,
}

impl<H: Host> Drop for Reservation<'_, H> {
    fn drop(&mut self) {
        let mut state = self.master.state.lock();
        if state.term == self.term {
            state.servers.release(&self.nodes);
        }
    }
}

impl<H: Host> Master<H> {
    /// Places a new chunk for a writer and creates its replicas.
    ///
    /// # Errors
    /// When this node does not lead, or too few nodes answer and have room.
    pub async fn allocate(&self, writer: NodeId) -> Result<Grant, FilesError> {
        let mut problem = None;
        for _ in 0..PLACEMENTS_MAX {
            let term = self.term()?;
            let reservation = self.place(term, writer).await?;
            match self.try_allocate(term, writer, reservation).await? {
                Ok(grant) => return Ok(grant),
                Err(error) => problem = Some(error),
            }
        }
        Err(problem.expect("at least one placement is tried").into())
    }

    /// Nodes for a new chunk. A new leader first has to hear of them.
    async fn place(&self, term: u64, writer: NodeId) -> Result<Reservation<'_, H>, FilesError> {
        let until = self.host.now() + SERVERS_WAIT;
        let hosts = self.host.hosts();
        loop {
            let (leaving, locations) = (self.host.leaving(), self.host.locations());
            let placed = {
                let mut state = self.state(term);
                let members = state.servers.members(&hosts).difference(&leaving).count();
                let needed = if members <= 1 { 1 } else { 2 };
                let full = members.min(CHUNK_REPLICAS);
                let now = self.now();
                let placed = state.servers.place(now, writer, needed, &leaving, &locations);
                // Just elected: whoever was not heard yet may be alive all the same.
                let is_new = self.now() - state.since_ms < GREETING_WAIT.as_millis() as u64;
                placed.map(|nodes| {
                    (nodes.len() >= full || !is_new).then(|| {
                        state.servers.reserve(&nodes);
                        Reservation { master: self, term: state.term, nodes }
                    })
                })
            };
            match placed {
                Ok(Some(reservation)) => return Ok(reservation),
                Ok(None) => {}
                Err(NoPlace::TooFew { .. }) if self.host.now() < until => {}
                Err(NoPlace::TooFew { alive, needed }) => {
                    let reason =
                        format!("{needed} chunkservers are needed for new data, {alive} answer");
                    return Err(FilesError::Unavailable { reason });
                }
                Err(NoPlace::NoSpace { full }) => {
                    let nodes: Vec<_> = full.iter().map(ToString::to_string).collect();
                    let reason = format!("the disks of nodes {} are full", nodes.join(", "));
                    return Err(FilesError::NoSpace { reason });
                }
            }
            self.host.sleep(Duration::from_millis(50)).await;
        }
    }

    async fn try_allocate(
        &self,
        term: u64,
        writer: NodeId,
        reservation: Reservation<'_, H>,
    ) -> Result<Result<Grant, ChunkError>, FilesError> {
        let replicas = reservation.nodes.clone();
        let command = Command::Allocate { replicas: replicas.clone(), writer };
        let Reply::Chunk { chunk, record: Some(record), .. } = self.host.run(&command).await?
        else {
            let reason = "allocation answered no chunk".to_owned();
            return Err(FilesError::Internal { reason });
        };
        let now = self.now();
        {
            let mut state = self.state(term);
            state.leases.insert(chunk, now);
            state.servers.opened(now, chunk, &replicas, 0);
        }
        drop(reservation);
        let at = At { chunk, version: record.version };
        let creations = replicas.iter().map(|node| {
            let secondaries = replicas[1..].to_vec();
            let request = CreateRequest { order: self.order(term), at, secondaries };
            self.host.ask(*node, Request::Create(request))
        });
        let created = join_all(creations).await;
        let mut problem = None;
        for (node, result) in replicas.iter().zip(created) {
            if let Err(error) = result {
                self.host
                    .warn(format_args!("a chunk is placed elsewhere node={node} error={error}"));
                self.state(term).servers.suspect(*node);
                problem = Some(error);
            }
        }
        match problem {
            None => Ok(Ok(Grant { at, primary: record.primary })),
            Some(error) => {
                self.seal_soon(chunk);
                Ok(Err(error))
            }
        }
    }
}
