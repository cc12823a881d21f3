//! What holds of all groups together, after every command.

use std::collections::BTreeMap;

use onefold_files_api::FilesError;
use onefold_files_layout::ChunkState;
use onefold_files_namespace::{
    Command, GroupCommand, Query, ROOT, Reply, check_invariants, finished, unfinished,
};
use onefold_types::{GroupId, SessionTag};

use super::coverage::Branch;
use super::tokens::KEPT;
use super::world::World;
use crate::violation::{Checked, ensure};

const READABLE: &str = "memory does not fail";

/// One in so many commands is followed by a recount of its group.
const RECOUNT_EVERY: u64 = 211;

/// The same for a look at its buckets' stamps.
const STAMPS_EVERY: u64 = 17;

impl World {
    pub(super) fn check_command(
        &mut self,
        group: GroupId,
        command: &Command,
        tag: SessionTag,
        answer: &Result<Reply, FilesError>,
    ) -> Checked {
        if matches!(answer, Ok(Reply::Declined(_)) | Err(_)) {
            return Ok(());
        }
        let first = *self.executed.entry((tag.session, tag.sequence)).or_insert(group);
        ensure(first == group, "a command is carried out once", || {
            format!("in {first} and {group}: {command:?}")
        })?;
        let is_recovery = matches!(command, Command::Group(GroupCommand::Recover));
        ensure(!is_recovery, "only a rollback starts a recovery", || format!("in {group}"))?;
        if self.commands.is_multiple_of(RECOUNT_EVERY) && self.has_faults {
            check_invariants(&self.view(group));
        }
        if self.commands.is_multiple_of(STAMPS_EVERY) && self.has_faults {
            self.check_stamps(group)?;
        }
        match command {
            Command::Collect { .. }
            | Command::FinishSeal { .. }
            | Command::Group(GroupCommand::Unpin { .. } | GroupCommand::EnterPins(_)) => {
                self.check_pins()
            }
            Command::Group(GroupCommand::Commit { .. } | GroupCommand::Arrive { .. })
                if self.has_faults =>
            {
                self.check_cut()
            }
            _ => Ok(()),
        }
    }

    /// A standby does not read a bucket whose stamp is the same as in the round before.
    fn check_stamps(&mut self, group: GroupId) -> Checked {
        let view = self.view(group);
        for (bucket, stamp) in Query(&view).bucket_stamps().expect(READABLE) {
            let mut entries = Vec::new();
            let visited = Query(&view).visit(&bucket, None, &mut |entry| {
                entries.push(entry);
                true
            });
            visited.expect(READABLE);
            let now = (stamp, entries);
            if let Some(before) = self.stamps.insert((group, bucket.clone()), now.clone()) {
                ensure(before.0 < stamp || before == now, "a change raises the stamp", || {
                    format!("{bucket} in {group} was {before:?} and is {now:?}")
                })?;
            }
        }
        Ok(())
    }

    /// The root keeps every byte that another group refers to, or may come to.
    fn check_pins(&self) -> Checked {
        let root = self.view(ROOT);
        let pins = Query(&root).pins(None).expect(READABLE);
        for &group in self.groups.keys().filter(|group| **group != ROOT) {
            let view = self.view(group);
            for chunk in Query(&view).chunks(None, usize::MAX).expect(READABLE) {
                let own = Query(&view).chunk(chunk).expect(READABLE).expect("it is listed");
                let is_pinned = pins.iter().any(|pin| (pin.chunk, pin.group) == (chunk, group));
                ensure(is_pinned, "a group's chunks are pinned", || {
                    format!("{group} has {chunk}: {own:?}")
                })?;
                let record =
                    Query(&root).chunk(chunk).expect(READABLE).expect("a pin is a reference");
                let is_whole = record.state != ChunkState::Sealed
                    || own.state == ChunkState::Sealed && own.length <= record.length;
                ensure(is_whole, "a seal cuts no file's bytes", || {
                    format!("{group} has {own:?} of {record:?}")
                })?;
            }
        }
        Ok(())
    }

    /// An image of this moment has each bucket once, and each token that is only ever renamed.
    fn check_cut(&mut self) -> Checked {
        let mut views: BTreeMap<_, _> =
            self.groups.keys().map(|group| (*group, self.view(*group))).collect();
        let states =
            views.iter().map(|(group, view)| (*group, Query(view).group_state().expect(READABLE)));
        for (group, ids) in unfinished(&states.collect()) {
            self.coverage.hit(Branch::CutFinished);
            let image = finished(group, self.view(group), &ids, self.wall_time()).expect(READABLE);
            check_positions(&Query(&self.view(group)), &Query(&image))?;
            views.insert(group, image);
        }
        let (mut buckets, mut tokens) = (Vec::new(), 0);
        for query in views.values().map(|view| Query(view)) {
            for bucket in query.buckets().expect(READABLE) {
                tokens +=
                    usize::from(query.find_file(&bucket.name, KEPT).expect(READABLE).is_some());
                buckets.push(bucket.name);
            }
        }
        buckets.sort_unstable();
        let is_whole = tokens == 1 && buckets.windows(2).all(|pair| pair[0] != pair[1]);
        ensure(is_whole, "an image shows no half of a transfer", || {
            format!("{tokens} tokens in {buckets:?}")
        })
    }
}

/// An image tells of the files that it has removed in advance, and of no position that the group has not reached.
fn check_positions(group: &Query<'_>, image: &Query<'_>) -> Checked {
    for bucket in image.buckets().expect(READABLE) {
        let name = &bucket.name;
        let Some(position) = group.journal_position(name).expect(READABLE) else { continue };
        let changed = image.changed_since(name, &position, 1).expect(READABLE);
        let is_told = changed.is_some_and(|changed| !changed.scopes.is_empty())
            || bucket == group.bucket(name).expect(READABLE);
        let is_kept = image.journal_position(name).expect(READABLE) == Some(position);
        ensure(is_told && is_kept, "an image agrees with its journals", || name.clone())?;
    }
    Ok(())
}
