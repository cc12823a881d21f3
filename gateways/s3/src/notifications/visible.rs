//! What a listener learns beyond what a listing shows.

use onefold_files::journal::{ChangeKind, FileChange};

use crate::policy::Action;

/// Leaves of some changes what a user without `s3:ListBucketVersions` may see.
pub fn hide_versions(changes: &mut Vec<FileChange>) {
    // These two can be about a version that no plain listing shows.
    let may_be_older = |kind| matches!(kind, ChangeKind::VersionDeleted | ChangeKind::Metadata);
    changes.retain(|change| change.version.is_none() || !may_be_older(change.kind));
    for change in changes {
        change.version = None;
    }
}

/// The action that lets somebody learn who has made a change. With it, one could have a webhook told the same.
pub fn action_to_see_requesters() -> Action {
    Action::named("PutBucketNotification").expect("S3 has that action")
}

/// Leaves out who has made some changes: a listing names no user, no access key and no address.
pub fn hide_requesters(changes: &mut [FileChange]) {
    for change in changes {
        change.requester.clear();
        change.details.address = None;
    }
}
