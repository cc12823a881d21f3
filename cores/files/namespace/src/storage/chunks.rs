//! The root's rows on how each chunk is kept, and their index by class.

use alloc::format;
use alloc::vec::Vec;

use onefold_files_api::storage::Storage;
use onefold_files_api::{FilesError, Totals};
use onefold_files_erasure::{FragmentId, chunk_of};
use onefold_files_layout::{ChunkRecord, ChunkState, Class, Coding, Fragment, Layout, Wanted};
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_types::{ChunkId, ChunkVersion, GroupId, NodeId};
use serde::{Deserialize, Serialize};

use super::{Adoption, Holders};
use crate::chunks::Chunks;
use crate::chunks::get_chunk;
use crate::files::invalid;
use crate::pin::pins_of;
use crate::records::{decode, encode};
use crate::state::Applied;
use crate::{Query, ROOT, Reply, keys};

/// What is stored beside a chunk's record.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Row {
    wanted: Wanted,
    /// The groups that refer to the chunk and are content with less.
    claims: Vec<(GroupId, Wanted)>,
    coding: Option<Coding>,
}

impl Row {
    fn read(view: &dyn View, chunk: ChunkId) -> Result<Self, TableError> {
        view.get(&keys::layout(chunk))?.map_or(Ok(Self::default()), |row| decode("layout", &row))
    }

    fn claim_of(&self, group: GroupId) -> Wanted {
        self.claims.iter().find(|(it, _)| *it == group).map_or(self.wanted, |(_, claim)| *claim)
    }
}

pub(crate) fn layout_of(
    view: &dyn View,
    chunk: ChunkId,
    record: ChunkRecord,
) -> Result<Layout, TableError> {
    let Row { wanted, coding, .. } = Row::read(view, chunk)?;
    Ok(Layout { chunk, record, wanted, coding })
}

pub(super) fn get_layout(view: &dyn View, chunk: ChunkId) -> Result<Option<Layout>, TableError> {
    get_chunk(view, chunk)?.map(|record| layout_of(view, chunk, record)).transpose()
}

/// The groups whose files refer to a chunk.
fn referring_groups(
    view: &dyn View,
    layout: &Layout,
) -> Result<impl Iterator<Item = GroupId> + use<>, TableError> {
    let pinning = pins_of(view, layout.chunk)?.into_iter().map(|pin| pin.group);
    Ok(pinning.chain((layout.record.referenced_bytes > 0).then_some(ROOT)))
}

/// The class under which a chunk is listed.
pub(crate) fn indexed_class(layout: &Layout) -> Option<Class> {
    let is_sealed = layout.record.state == ChunkState::Sealed;
    Some(layout.class()).filter(|class| is_sealed && *class != Class::default())
}

impl Query<'_> {
    /// All that the root knows of a chunk.
    pub fn layout(&self, chunk: ChunkId) -> Result<Option<Layout>, FilesError> {
        Ok(get_layout(self.0, chunk)?)
    }

    /// How many sealed chunks each class has, and their bytes; without those that have copies and keep them.
    pub fn classes(&self) -> Result<Vec<(Class, Totals)>, FilesError> {
        let rows = self.0.scan(KeyRange::prefix(keys::CLASSES), Order::Ascending);
        rows.map(|pair| Ok(decode("class", &pair?.1)?)).collect()
    }

    /// The chunks of one of these classes, after a chunk.
    pub fn chunks_of_class(
        &self,
        class: Class,
        after: Option<ChunkId>,
        limit: usize,
    ) -> Result<Vec<ChunkId>, FilesError> {
        self.chunks_in(&keys::class_members(class), after, limit)
    }

    /// Those of a group's claims that the root does not have.
    pub fn new_claims(
        &self,
        group: GroupId,
        claims: &[(ChunkId, Wanted)],
    ) -> Result<Vec<(ChunkId, Wanted)>, FilesError> {
        let mut new = Vec::new();
        for &(chunk, wanted) in claims {
            let known = Row::read(self.0, chunk)?.claim_of(group);
            if known != wanted && Some(known) != wanted.at_any_length() {
                new.push((chunk, wanted));
            }
        }
        Ok(new)
    }

    /// The claims that get a chunk coded which `auto` leaves with copies only because it is short.
    pub fn claims_at_any_length(
        &self,
        layout: &Layout,
    ) -> Result<Vec<(GroupId, Wanted)>, FilesError> {
        if layout.class().0 == layout.wanted {
            return Ok(Vec::new());
        }
        let row = Row::read(self.0, layout.chunk)?;
        let claim = |group| Some((group, row.claim_of(group).at_any_length()?));
        Ok(referring_groups(self.0, layout)?.filter_map(claim).collect())
    }
}

impl Chunks<'_, '_> {
    pub(super) fn allocate_for(
        &mut self,
        holders: Holders,
        writer: NodeId,
        wanted: Wanted,
    ) -> Applied<Reply> {
        let (nodes, coding) = holders.into_parts();
        let Reply::Chunk { chunk, .. } = self.allocate(nodes, writer)? else {
            unreachable!("an allocation answers its chunk")
        };
        if coding.is_some() && chunk > FragmentId::CHUNK_MAX {
            return Err(
                invalid(format!("the number of chunk {chunk} is too high for a code")).into()
            );
        }
        self.change_layout(chunk, |_, layout| {
            (layout.wanted, layout.coding) = (wanted, coding);
            Ok(true)
        })
    }

    pub(super) fn adopt(&mut self, adoption: Adoption) -> Applied<()> {
        let Adoption { chunk, holders, length, pins } = adoption;
        let (nodes, coding) = holders.into_parts();
        let length = length.map(|length| length.min(CHUNK_BYTES_MAX));
        let may_adopt = match get_chunk(self.table, chunk)? {
            Some(record) => {
                record.state != ChunkState::Sealed && length >= Some(record.committed_end)
            }
            None => {
                self.open_chunk(chunk, nodes.clone(), NodeId(0))?;
                chunk.0 <= self.counters.last_id
            }
        };
        if !may_adopt {
            return Err(invalid(format!("the files of chunk {chunk} do not fit the root")).into());
        }
        self.check_pins_closed(chunk)?;
        self.change_layout(chunk, |change, layout| {
            if let Some(coding) = &coding {
                // It keeps its code until a census has found what its buckets want.
                layout.wanted = Storage::Code(coding.code).into();
            }
            layout.coding = coding;
            layout.record.replicas = nodes;
            if let Some(length) = length {
                if layout.record.state == ChunkState::Open {
                    layout.record.version = layout.record.version.next();
                }
                layout.record = change.set_length(chunk, layout.record.clone(), length);
            }
            Ok(true)
        })?;
        for (group, end) in pins {
            self.pin(group, &[(chunk, end.min(length.unwrap_or(end)))])?;
        }
        Ok(())
    }

    pub(super) fn finish_coded_seal(
        &mut self,
        chunk: ChunkId,
        version: ChunkVersion,
        length: u64,
        checksums: Vec<Option<u32>>,
    ) -> Applied<Reply> {
        self.change_layout(chunk, |change, Layout { record, coding, .. }| {
            let is_due = record.state == ChunkState::Sealing && record.version == version;
            let Some(coding) = coding.as_mut().filter(|_| is_due) else { return Ok(false) };
            change.check_pins_closed(chunk)?;
            if length < record.committed_end {
                let end = record.committed_end;
                let reason = format!(
                    "chunk {chunk} has committed bytes up to {end}, its fragments {length}"
                );
                return Err(FilesError::Unavailable { reason }.into());
            }
            coding.fragments.iter_mut().zip(checksums).for_each(|(it, sum)| it.checksum = sum);
            *record = change.set_length(chunk, record.clone(), length);
            Ok(true)
        })
    }

    pub(super) fn switch(&mut self, chunk: ChunkId, holders: Holders) -> Applied<Reply> {
        self.change_layout(chunk, |_, layout| {
            (layout.record.replicas, layout.coding) = holders.into_parts();
            Ok(layout.record.state == ChunkState::Sealed)
        })
    }

    pub(super) fn move_fragment(
        &mut self,
        file: ChunkId,
        node: NodeId,
        checksum: u32,
    ) -> Applied<Reply> {
        self.change_layout(chunk_of(file), |_, layout| {
            let index = layout.fragment(file).map(|(_, index)| index);
            let Some((index, coding)) = index.zip(layout.coding.as_mut()) else { return Ok(false) };
            let new = Fragment { node, checksum: Some(checksum) };
            let old = core::mem::replace(&mut coding.fragments[index], new);
            let is_sealed = layout.record.state == ChunkState::Sealed;
            Ok(is_sealed && old.checksum.is_none_or(|old| old == checksum))
        })
    }

    /// Gives a chunk all that the groups which refer to it want: after a new claim, or when one of
    /// them has let go of it.
    pub(crate) fn settle_claims(
        &mut self,
        chunk: ChunkId,
        claim: Option<(GroupId, Wanted)>,
    ) -> Applied<()> {
        let mut row = Row::read(self.table, chunk)?;
        row.claims.splice(..0, claim);
        if row.claims.is_empty() {
            return Ok(());
        }
        let Some(before) = get_layout(self.table, chunk)? else { return Ok(()) };
        let groups = referring_groups(self.table, &before)?;
        row.claims = groups.map(|group| (group, row.claim_of(group))).collect();
        row.wanted =
            row.claims.iter().map(|(_, claim)| *claim).reduce(Wanted::and).unwrap_or(row.wanted);
        row.claims.retain(|(_, claim)| *claim != row.wanted);
        self.put_row(chunk, &row);
        self.leave_class(&before)?;
        self.enter_class(&Layout { wanted: row.wanted, ..before })
    }

    /// Writes a layout with all its indexes, if `change` says that it is to count.
    fn change_layout(
        &mut self,
        chunk: ChunkId,
        change: impl FnOnce(&mut Self, &mut Layout) -> Applied<bool>,
    ) -> Applied<Reply> {
        let Some(before) = get_layout(self.table, chunk)? else {
            return Ok(Reply::Chunk { chunk, record: None, changed: false });
        };
        let mut after = before.clone();
        if !change(self, &mut after)? {
            return Ok(Reply::Chunk { chunk, record: Some(before.record), changed: false });
        }
        if let Some(coding) = &after.coding {
            assert_eq!(coding.fragments.len(), coding.code.width(), "each fragment has a holder");
            after.record.replicas = coding.holders();
        }
        after.record.replicas.sort_unstable();
        after.record.replicas.dedup();
        assert!(!after.record.replicas.is_empty(), "a chunk keeps at least one replica");
        let claims = Row::read(self.table, chunk)?.claims;
        self.forget_layout(&before)?;
        for (file, node) in after.files() {
            self.table.put(keys::replica(node, file), Vec::new());
        }
        self.enter_class(&after)?;
        let Layout { record, wanted, coding, .. } = after;
        if record.state == ChunkState::Sealed && coding.is_none() {
            self.index_under_replicated(chunk, &record);
        }
        self.put_row(chunk, &Row { wanted, claims, coding });
        self.put_chunk(chunk, &record);
        Ok(Reply::Chunk { chunk, record: Some(record), changed: true })
    }

    fn put_row(&mut self, chunk: ChunkId, row: &Row) {
        match *row == Row::default() {
            true => self.table.delete(keys::layout(chunk)),
            false => self.table.put(keys::layout(chunk), encode(row)),
        }
    }

    /// Removes all rows that say where and how a chunk is kept, other than its record.
    pub(crate) fn forget_layout(&mut self, layout: &Layout) -> Applied<()> {
        for (file, node) in layout.files() {
            self.table.delete(keys::replica(node, file));
        }
        self.table.delete(keys::under_replicated(layout.record.replicas.len(), layout.chunk));
        // Replicas of the last release make no such change, and a hash of all changes is compared.
        if self.table.get(&keys::layout(layout.chunk))?.is_some() {
            self.table.delete(keys::layout(layout.chunk));
        }
        self.leave_class(layout)
    }

    pub(crate) fn enter_class(&mut self, layout: &Layout) -> Applied<()> {
        let Some(class) = indexed_class(layout) else { return Ok(()) };
        self.table.put(keys::class_member(class, layout.chunk), Vec::new());
        self.count_class(class, |all| all + Totals { files: 1, bytes: layout.record.length })
    }

    fn leave_class(&mut self, layout: &Layout) -> Applied<()> {
        let Some(class) = indexed_class(layout) else { return Ok(()) };
        self.table.delete(keys::class_member(class, layout.chunk));
        self.count_class(class, |all| all - Totals { files: 1, bytes: layout.record.length })
    }

    fn count_class(&mut self, class: Class, change: impl FnOnce(Totals) -> Totals) -> Applied<()> {
        let key = keys::class(class);
        let before = self.table.get(&key)?.map(|row| decode::<(Class, Totals)>("class", &row));
        match change(before.transpose()?.unwrap_or_default().1) {
            Totals { files: 0, .. } => self.table.delete(key),
            totals => self.table.put(key, encode(&(class, totals))),
        }
        Ok(())
    }
}
