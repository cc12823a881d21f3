//! A new chunk for a writer: choose its nodes, enter it in the namespace, create its replicas.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::time::Duration;

use futures_util::future::join_all;
use onefold_files_api::FilesError;
use onefold_files_api::storage::{Code, Storage, StorageInfo};
use onefold_files_chunkserver::{At, ChunkError, CreateRequest, Filling, Request};
use onefold_files_host::{Grant, Host};
use onefold_files_layout::{Coding, Layout};
use onefold_files_namespace::{Command, Holders, Reply, StorageCommand};
use onefold_types::NodeId;
use onefold_types::limits::CHUNK_REPLICAS;

use super::Master;
use super::room::place_in_reserve;
use super::second_zone::SecondZone;
use super::servers::NoPlace;

/// Placements that are tried for one chunk.
const PLACEMENTS_MAX: usize = 4;

/// How long an allocation waits for chunkservers to be heard of.
const SERVERS_WAIT: Duration = Duration::from_secs(3);

/// How long a new leader waits for more chunkservers than it needs: those that live greet it at once.
const GREETING_WAIT: Duration = Duration::from_millis(500);
const GREETING_POLL: Duration = Duration::from_millis(50);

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
    pub async fn allocate(&self, writer: NodeId, storage: Storage) -> Result<Grant, FilesError> {
        self.allocate_for(Filling::Data, writer, storage).await
    }

    /// As [`allocate`](Self::allocate). A chunk of compaction goes to full nodes too, if there are too few others.
    ///
    /// # Errors
    /// As for that.
    pub async fn allocate_for(
        &self,
        filling: Filling,
        writer: NodeId,
        storage: Storage,
    ) -> Result<Grant, FilesError> {
        let asked_ms = self.now();
        let mut problem = None;
        for _ in 0..PLACEMENTS_MAX {
            let reservation = self.place_across_zones(writer, filling, asked_ms).await?;
            match self.try_allocate(writer, (storage, None), reservation).await? {
                Ok(Layout { chunk, record, .. }) => {
                    return Ok(Grant {
                        at: At { chunk, version: record.version },
                        primary: record.primary,
                    });
                }
                Err(error) => problem = Some(error),
            }
        }
        Err(problem.expect("at least one placement is tried").into())
    }

    /// Places a new chunk that is coded while it is written, and creates its fragments. There is none if the setting
    /// means copies here, or too few nodes answer and have room.
    ///
    /// # Errors
    /// When this node does not lead.
    pub async fn allocate_coded(
        &self,
        writer: NodeId,
        storage: Storage,
    ) -> Result<Option<Layout>, FilesError> {
        for _ in 0..PLACEMENTS_MAX {
            while self.awaits_greetings(self.term()?) {
                self.host.sleep(GREETING_POLL).await;
            }
            let term = self.term()?;
            let (nodes, now) = (self.nodes(term), self.now());
            let Some(code) = nodes.target((storage.into(), None), false) else { break };
            let reservation = {
                let mut state = self.state(term);
                let candidates = state.servers.candidates_for(now, writer, &nodes.leaving);
                let is_slow = |node| state.servers.is_slow(node);
                let Some(nodes) = nodes.place_stripes(code, &candidates, is_slow) else { break };
                state.servers.reserve(&nodes);
                Reservation { master: self, term: state.term, nodes }
            };
            if self.awaits_second_zone(&reservation, now) {
                break;
            }
            if let Ok(layout) =
                self.try_allocate(writer, (storage, Some(code)), reservation).await?
            {
                return Ok(Some(layout));
            }
        }
        Ok(None)
    }

    /// What a setting means in the cluster as it is now.
    ///
    /// # Errors
    /// When this node does not lead.
    pub async fn describe(&self, storage: Storage) -> Result<StorageInfo, FilesError> {
        let term = self.term()?;
        let info = self.nodes(term).describe(storage);
        let led_for = Duration::from_millis(self.now().saturating_sub(self.state(term).since_ms));
        if info.problem.is_none() {
            return Ok(info);
        }
        // A new leader has yet to hear of the nodes' disks.
        self.host.sleep(SERVERS_WAIT.saturating_sub(led_for)).await;
        Ok(self.nodes(term).describe(storage))
    }

    fn is_just_elected(&self, since_ms: u64) -> bool {
        self.now() < since_ms + GREETING_WAIT.as_millis() as u64
    }

    /// Whether this node was just elected, and has not heard of all others.
    fn awaits_greetings(&self, term: u64) -> bool {
        let (nodes, since_ms) = (self.nodes(term), self.state(term).since_ms);
        self.is_just_elected(since_ms)
            && nodes.members.difference(&nodes.leaving).any(|it| !nodes.alive.contains(it))
    }

    fn awaits_second_zone(&self, reservation: &Reservation<'_, H>, asked_ms: u64) -> bool {
        let mut excused = self.host.leaving();
        excused.extend(self.in_maintenance());
        let members = self.host.hosts();
        let locations = self.host.locations();
        let state = self.state(reservation.term);
        let second_zone = SecondZone {
            servers: &state.servers,
            locations: &locations,
            members: &members,
            excused: &excused,
            led_since_ms: state.since_ms,
            asked_ms,
        };
        second_zone.is_awaited_for(&reservation.nodes, self.now())
    }

    /// As [`place`](Self::place), but waits for a [second zone](SecondZone).
    async fn place_across_zones(
        &self,
        writer: NodeId,
        filling: Filling,
        asked_ms: u64,
    ) -> Result<Reservation<'_, H>, FilesError> {
        loop {
            let reservation = self.place(self.term()?, writer, filling).await?;
            if !self.awaits_second_zone(&reservation, asked_ms) {
                return Ok(reservation);
            }
            drop(reservation);
            self.host.sleep(GREETING_POLL).await;
        }
    }

    /// Nodes for a new chunk. A new leader first has to hear of them.
    async fn place(
        &self,
        term: u64,
        writer: NodeId,
        filling: Filling,
    ) -> Result<Reservation<'_, H>, FilesError> {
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
                let mut placed = state.servers.place(now, writer, needed, &leaving, &locations);
                if filling == Filling::Compaction {
                    let nodes = place_in_reserve(&state.servers.disks(now, &leaving), &locations);
                    if nodes.len() > placed.as_ref().map_or(needed - 1, Vec::len) {
                        placed = Ok(nodes);
                    }
                }
                // Just elected: whoever was not heard yet may be alive all the same.
                let is_new = self.is_just_elected(state.since_ms);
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
                    let noun = if nodes.len() == 1 { "node" } else { "nodes" };
                    let reason = format!("the disks of {noun} {} are full", nodes.join(", "));
                    return Err(FilesError::NoSpace { reason });
                }
            }
            self.host.sleep(GREETING_POLL).await;
        }
    }

    async fn try_allocate(
        &self,
        writer: NodeId,
        (storage, code): (Storage, Option<Code>),
        reservation: Reservation<'_, H>,
    ) -> Result<Result<Layout, ChunkError>, FilesError> {
        let (term, replicas) = (reservation.term, reservation.nodes.clone());
        self.skip_numbers(term).await?;
        let coding = code.map(|code| Coding::new(code, H::CELL_BYTES, &replicas));
        let command = if storage == Storage::Copies {
            Command::Allocate { replicas: replicas.clone(), writer }
        } else {
            let holders =
                coding.clone().map_or(Holders::Replicas(replicas.clone()), Holders::Fragments);
            StorageCommand::Allocate { holders, writer, storage }.into()
        };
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
        let layout = Layout { chunk, record, wanted: storage.into(), coding };
        let files = layout.files();
        let creations = files.iter().map(|(file, node)| {
            let at = At { chunk: *file, version: layout.record.version };
            // Fragments have no primary.
            let secondaries = replicas[usize::from(code.is_none())..].to_vec();
            let request = CreateRequest { order: self.order(term), at, secondaries };
            self.host.ask(*node, Request::Create(request))
        });
        let created = join_all(creations).await;
        let mut problem = None;
        for ((_, node), result) in files.iter().zip(created) {
            if let Err(error) = result {
                self.host
                    .warn(format_args!("a chunk is placed elsewhere node={node} error={error}"));
                self.state(term).servers.suspect(*node);
                problem = Some(error);
            }
        }
        match problem {
            None => Ok(Ok(layout)),
            Some(error) => {
                self.seal_soon(chunk);
                Ok(Err(error))
            }
        }
    }
}
