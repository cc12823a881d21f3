//! The record of a pin. `groups` makes and ends pins, and `storage` reads who has a say in a chunk's code.

use alloc::vec::Vec;

use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::{ChunkId, GroupId};
use serde::{Deserialize, Serialize};

use super::keys;
use super::records::decode;

/// A group's right to refer to a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pin {
    /// The chunk.
    pub chunk: ChunkId,
    /// The group.
    pub group: GroupId,
    /// Greater than that of every earlier pin.
    pub number: u64,
    /// Files may refer to the bytes before this.
    pub end: u64,
    /// They may refer to more, until the pin is closed.
    pub is_open: bool,
}

pub(crate) fn get_pin(
    view: &dyn View,
    chunk: ChunkId,
    group: GroupId,
) -> Result<Option<Pin>, TableError> {
    view.get(&keys::pin(chunk, group))?.map(|row| decode("pin", &row)).transpose()
}

pub(crate) fn pins_in(
    view: &dyn View,
    range: KeyRange,
    limit: usize,
) -> Result<Vec<Pin>, TableError> {
    view.scan(range, Order::Ascending).take(limit).map(|pair| decode("pin", &pair?.1)).collect()
}

pub(crate) fn pins_of(view: &dyn View, chunk: ChunkId) -> Result<Vec<Pin>, TableError> {
    pins_in(view, KeyRange::prefix(&keys::pins_of(chunk)), usize::MAX)
}
