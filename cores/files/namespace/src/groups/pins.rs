//! Pins: a group refers to a chunk only while the root keeps it for that group.
//!
//! The root counts a pin as one reference. The group has a chunk record of its own, without replicas, in which it
//! counts its files' references as the root does; its `length` is how far they may reach. The root pins before the
//! group enters, and unpins after the group has collected its record.
//!
//! The pin of an open chunk has no end, so that each put is one command. The master closes such pins before it
//! seals, and so learns what it must not cut.
//!
//! Pins have rising numbers. An unpin names the one that the group has seen, and so spares a later pin; the group
//! enters none that is older than one which it has given up.

use alloc::format;
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_layout::{ChunkRecord, ChunkState};
use onefold_table_core::{KeyRange, TableError, View};
use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_types::{ChunkId, ChunkVersion, GroupId, NodeId, Timestamp};

use super::super::chunks::{check_holds, get_chunk};
use super::super::command::{COMMAND_CHUNKS_MAX, Command};
use super::super::files::invalid;
use super::super::keys;
use super::super::pin::{Pin, get_pin, pins_in, pins_of};
use super::super::query::Query;
use super::super::records::{corrupt, encode};
use super::super::state::Applied;
use super::routes::enrolled;
use super::{Declined, ROOT};
use crate::chunks::Chunks;

/// The open pins of groups that still exist.
fn open_pins(view: &dyn View, chunk: ChunkId) -> Result<Vec<Pin>, TableError> {
    let mut pins = pins_of(view, chunk)?;
    pins.retain(|pin| pin.is_open);
    if !pins.is_empty() {
        let groups = enrolled(view)?;
        pins.retain(|pin| groups.iter().any(|it| it.group == pin.group));
    }
    Ok(pins)
}

impl Query<'_> {
    /// The pins that have to be closed before a chunk is sealed.
    pub fn open_pins(&self, chunk: ChunkId) -> Result<Vec<Pin>, FilesError> {
        Ok(open_pins(self.0, chunk)?)
    }

    /// A page of pins after that of a chunk and a group: in the root all, in another group its own.
    pub fn pins(&self, after: Option<(ChunkId, GroupId)>) -> Result<Vec<Pin>, FilesError> {
        let all = KeyRange::prefix(keys::PINS);
        let range = match after {
            Some((chunk, group)) => all.rest_after(keys::pin(chunk, group)),
            None => all,
        };
        Ok(pins_in(self.0, range, COMMAND_CHUNKS_MAX)?)
    }
}

impl Chunks<'_, '_> {
    /// Declines a command that refers to bytes which the root does not keep for this group.
    pub(super) fn check_pins(&self, command: &Command) -> Applied<()> {
        if self.group == ROOT {
            return Ok(());
        }
        for (chunk, end) in command.chunks() {
            let is_covered = |it: ChunkRecord| it.state == ChunkState::Open || end <= it.length;
            if !get_chunk(self.table, chunk)?.is_some_and(is_covered) {
                return Err(Declined::Unpinned.into());
            }
        }
        Ok(())
    }

    pub(crate) fn check_pins_closed(&self, chunk: ChunkId) -> Applied<()> {
        let Some(pin) = open_pins(self.table, chunk)?.pop() else { return Ok(()) };
        let reason =
            format!("the group {} has not said how much of chunk {chunk} it uses", pin.group);
        Err(FilesError::Unavailable { reason }.into())
    }

    pub(crate) fn pin(&mut self, group: GroupId, chunks: &[(ChunkId, u64)]) -> Applied<Vec<Pin>> {
        if chunks.len() > COMMAND_CHUNKS_MAX || chunks.iter().any(|it| it.1 > CHUNK_BYTES_MAX) {
            return Err(invalid("too many chunks are pinned, or bytes outside of one").into());
        }
        let (number, mut pins) = (self.counters.next_id(), Vec::with_capacity(chunks.len()));
        for &(chunk, end) in chunks {
            let mut record = check_holds(chunk, get_chunk(self.table, chunk)?, end)?;
            let before = get_pin(self.table, chunk, group)?;
            if before.is_none() {
                self.count_reference(chunk, &mut record, 1, 0);
            }
            record.committed_end = record.committed_end.max(end);
            self.put_chunk(chunk, &record);
            // All of a sealed chunk, so that the group sees when little of it is used.
            let end = end.max(record.length);
            let pin = Pin { chunk, group, number, end, is_open: record.state == ChunkState::Open };
            let is_open = pin.is_open || before.is_some_and(|before| before.is_open);
            self.table.put(keys::pin(chunk, group), encode(&Pin { is_open, ..pin }));
            pins.push(pin);
        }
        Ok(pins)
    }

    pub(super) fn bound_pin(&mut self, chunk: ChunkId, group: GroupId, end: u64) -> Applied<()> {
        let Some(pin) = get_pin(self.table, chunk, group)?.filter(|pin| pin.is_open) else {
            return Ok(());
        };
        let record = get_chunk(self.table, chunk)?;
        let mut record = record.ok_or_else(|| corrupt("pin", "its chunk has no record"))?;
        record.committed_end = record.committed_end.max(end);
        self.put_chunk(chunk, &record);
        self.table.put(keys::pin(chunk, group), encode(&Pin { end, is_open: false, ..pin }));
        Ok(())
    }

    pub(super) fn unpin(&mut self, group: GroupId, pins: &[(ChunkId, u64)]) -> Applied<()> {
        for &(chunk, number) in pins {
            if get_pin(self.table, chunk, group)?.is_some_and(|pin| pin.number <= number) {
                self.table.delete(keys::pin(chunk, group));
                self.drop_reference(chunk, 0)?;
            }
        }
        Ok(())
    }

    pub(super) fn enter_pins(&mut self, pins: Vec<Pin>) -> Applied<()> {
        for pin in pins {
            assert_eq!(pin.group, self.group, "a pin is entered by its own group");
            match get_chunk(self.table, pin.chunk)? {
                Some(record) => self.extend_pin(pin, record)?,
                None if pin.number <= self.state.pin_floor => continue,
                None => self.begin_pin(pin),
            }
        }
        Ok(())
    }

    fn begin_pin(&mut self, pin: Pin) {
        let record = ChunkRecord {
            version: ChunkVersion(0),
            state: ChunkState::Open,
            replicas: Vec::new(),
            primary: NodeId(0),
            writer: NodeId(0),
            length: 0,
            committed_end: 0,
            references: 0,
            referenced_bytes: 0,
            unreferenced_since: Timestamp::ZERO,
        };
        self.counters.chunks += 1;
        self.table.put(keys::pin(pin.chunk, pin.group), encode(&pin));
        match pin.is_open {
            true => {
                self.table.put(keys::open_chunk(pin.chunk), Vec::new());
                self.put_chunk(pin.chunk, &record);
            }
            false => drop(self.set_length(pin.chunk, record, pin.end)),
        }
    }

    /// A record that has an end never loses it: the master may have asked for it already.
    fn extend_pin(&mut self, pin: Pin, record: ChunkRecord) -> Applied<()> {
        self.raise_pin(pin.chunk, pin.number)?;
        if record.state == ChunkState::Sealed && record.length < pin.end {
            self.set_length(pin.chunk, record, pin.end);
        }
        Ok(())
    }

    fn raise_pin(&mut self, chunk: ChunkId, number: u64) -> Applied<()> {
        let pin = self.own_pin(chunk)?;
        let pin = Pin { number: number.max(pin.number), ..pin };
        self.table.put(keys::pin(chunk, self.group), encode(&pin));
        Ok(())
    }

    fn own_pin(&self, chunk: ChunkId) -> Applied<Pin> {
        let pin = get_pin(self.table, chunk, self.group)?;
        Ok(pin.ok_or_else(|| corrupt("chunk", "it has no pin"))?)
    }

    pub(super) fn close_pin(&mut self, chunk: ChunkId, number: u64) -> Applied<u64> {
        let Some(record) = get_chunk(self.table, chunk)? else {
            self.state.pin_floor = self.state.pin_floor.max(number);
            return Ok(0);
        };
        self.raise_pin(chunk, number)?;
        let end = record.committed_end;
        if record.state == ChunkState::Open {
            self.set_length(chunk, record, end);
        }
        Ok(end)
    }

    pub(super) fn disown_pins(
        &mut self,
        pins: Vec<(ChunkId, u64)>,
    ) -> Applied<Vec<(ChunkId, u64)>> {
        let mut disowned = Vec::new();
        for (chunk, number) in pins {
            if get_chunk(self.table, chunk)?.is_none() {
                self.state.pin_floor = self.state.pin_floor.max(number);
                disowned.push((chunk, number));
            }
        }
        Ok(disowned)
    }

    /// Gives up the pin of a chunk whose record was collected, and answers its number.
    pub(crate) fn give_up_pin(&mut self, chunk: ChunkId) -> Applied<u64> {
        let number = self.own_pin(chunk)?.number;
        self.table.delete(keys::pin(chunk, self.group));
        self.state.pin_floor = self.state.pin_floor.max(number);
        Ok(number)
    }
}
