//! All groups at one moment, as an image has them. A transfer may be committed at its target then, and not yet
//! finished at its source: the image finishes it in a copy.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_table_core::{Overlay, SpaceView};
use onefold_types::{GroupId, Term, Timestamp};

use super::super::journal::keep_positions;
use super::super::{Command, apply_in};
use super::{GroupCommand, GroupState, TransferId};

/// The transfers that each source has yet to finish, although their targets have committed them.
pub fn unfinished(states: &BTreeMap<GroupId, GroupState>) -> BTreeMap<GroupId, Vec<TransferId>> {
    let is_committed = |id: &TransferId| {
        let mut arrivals = states.get(&id.target).into_iter().flat_map(|it| &it.arrivals);
        arrivals.any(|it| it.number == id.number && it.arrived.is_some())
    };
    let of = |state: &GroupState| {
        Vec::from_iter(state.intents.iter().map(|it| it.id).filter(is_committed))
    };
    states.iter().map(|(group, state)| (*group, of(state))).filter(|it| !it.1.is_empty()).collect()
}

/// The view of a source as it will be when it has finished these transfers.
///
/// # Errors
/// When the table cannot be read.
pub fn finished(
    group: GroupId,
    view: SpaceView,
    ids: &[TransferId],
    time: Timestamp,
) -> Result<SpaceView, FilesError> {
    let mut overlay = Overlay::owning(Arc::new(view.clone()));
    for &id in ids {
        let finish = Command::from(GroupCommand::Finish { id, is_committed: true });
        apply_in(group, (Term::ZERO, time.into()), &mut overlay, &finish.encode())??;
    }
    keep_positions(&view, &mut overlay)?;
    Ok(SpaceView::whole(Arc::new(overlay)))
}
