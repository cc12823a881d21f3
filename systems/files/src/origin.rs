//! Who has asked for the changes that a task makes, so that journals can name them.

use onefold_files_namespace::{Origin, UserAction};

tokio::task_local! {
    static ORIGIN: Origin;
}

/// Runs a client's request. The changes of files that it makes in its own task are recorded with this origin.
pub fn on_behalf_of<F: Future>(origin: Origin, work: F) -> impl Future<Output = F::Output> {
    ORIGIN.scope(origin, work)
}

/// Runs a part of a client's request, whose changes are recorded as this action.
pub fn as_action<F: Future>(action: UserAction, work: F) -> impl Future<Output = F::Output> {
    let origin = ORIGIN.try_with(Origin::clone).unwrap_or_default();
    on_behalf_of(Origin { action: Some(action), ..origin }, work)
}

/// Uses the origin, if the present task has one.
pub(crate) fn with_origin<T>(work: impl FnOnce(&Origin) -> Option<T>) -> Option<T> {
    ORIGIN.try_with(work).ok().flatten()
}
