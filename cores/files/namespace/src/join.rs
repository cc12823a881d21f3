//! Joining the short extents that writes at random places leave: a node copies their bytes behind each other, and
//! has the file refer to the copy.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::content::{Content, Extent};
use onefold_table_core::View;

use super::command::Reply;
use super::files::invalid;
use super::keys;
use super::pages::placed;
use super::records::Entry;
use super::state::{Applied, Change};

/// Fewer extents are not worth a copy.
pub const RUN_EXTENTS_MIN: usize = 16;
/// A run ends with so many extents or bytes.
const RUN_EXTENTS_MAX: usize = 1024;
const RUN_BYTES: u64 = 4 << 20;
/// Most bytes that are copied to save one extent, on average.
const BYTES_PER_EXTENT_MAX: u64 = 128 << 10;
/// Longer extents and holes stay as they are.
const EXTENT_BYTES_MAX: u64 = 512 << 10;
const HOLE_BYTES_MAX: u64 = 32 << 10;
/// These bounds on bytes count once more for each so many extents of a file, which has a limit to stay below.
const EXTENTS_A_STEP: usize = 24 << 10;
const STEPS_MAX: usize = 8;

/// By where it starts in the file: an extent, and those that have the same bytes.
pub type Joined = BTreeMap<u64, (Extent, Vec<Extent>)>;

/// The runs of extents that are worth joining, each with where it starts in the file.
pub fn scattered(content: &Content) -> Vec<(u64, &[Extent])> {
    let steps = (1 + content.extents.len() / EXTENTS_A_STEP).min(STEPS_MAX) as u64;
    let is_short = |it: &Extent| {
        u64::from(it.length)
            <= steps * if it.is_zeros() { HOLE_BYTES_MAX } else { EXTENT_BYTES_MAX }
    };
    let (mut runs, mut first) = (Vec::new(), None);
    for (place, (range, _)) in placed(content).enumerate().filter(|(_, (_, it))| is_short(it)) {
        let (from, start) = *first.get_or_insert((place, range.start));
        let (run, bytes) = (&content.extents[from..=place], range.end - start);
        let has_room = run.len() < RUN_EXTENTS_MAX && bytes < steps * RUN_BYTES;
        if has_room && content.extents.get(place + 1).is_some_and(is_short) {
            continue;
        }
        first = None;
        if run.len() >= RUN_EXTENTS_MIN && bytes <= run.len() as u64 * steps * BYTES_PER_EXTENT_MAX
        {
            runs.push((start, run));
        }
    }
    runs
}

impl Change<'_> {
    /// Extents that were written over meanwhile, even in part, stay as they are now.
    pub(super) fn join(&mut self, row: Bytes, joined: &Joined) -> Applied<Reply> {
        let is_sound = |(from, to): &(Extent, Vec<Extent>)| {
            to.iter().map(|it| u64::from(it.length)).sum::<u64>() == u64::from(from.length)
        };
        if row.first() != Some(&keys::ENTRY_TAG) || !joined.values().all(is_sound) {
            return Err(invalid("the extents of a file are not joined like this").into());
        }
        let entry = self.table.get(&row)?.map(|it| Entry::decode_paged(&it)).transpose()?;
        let Some(Entry::File(mut file)) = entry else { return Ok(Reply::Done) };
        self.edit_paged(&mut file.content, &|range| joined.range(range).next().is_some(), |old| {
            let mut new = Content::inline(old.inline.clone());
            for (range, extent) in placed(old) {
                match joined.get(&range.start).filter(|(from, _)| from == extent) {
                    Some((_, to)) => to.iter().for_each(|it| _ = new.push(*it)),
                    None => new.extents.push(*extent),
                }
            }
            Ok(new)
        })?;
        self.table.put(row, Entry::File(file).encode());
        Ok(Reply::Done)
    }
}

#[cfg(test)]
mod tests {
    use onefold_types::ChunkId;

    use super::*;

    #[test]
    fn only_runs_of_short_extents_and_holes_are_joined() {
        let stored = |length| Extent { chunk: ChunkId(1), offset: 0, length };
        let runs = |extents: Vec<Extent>| {
            Vec::from_iter(
                scattered(&Content::in_chunks(extents))
                    .iter()
                    .map(|(start, run)| (*start, run.len())),
            )
        };
        assert_eq!(runs(vec![stored(8192); 1030]), [(0, 512), (4 << 20, 512)]);
        assert_eq!(runs([vec![stored(1 << 20)], vec![stored(1); 20]].concat()), [(1 << 20, 20)]);
        assert_eq!(runs(vec![stored(200 << 10); 1000]), []);
        assert_eq!(runs([stored(1), Extent::zeros(4096)].repeat(10)), [(0, 20)]);
        let sparse = [stored(1), Extent::zeros(64 << 10)];
        assert_eq!(runs(sparse.repeat(100)), []);
        assert_ne!(runs(sparse.repeat(EXTENTS_A_STEP)), []);
    }
}
