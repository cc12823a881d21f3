//! What a listener learns of versions.

use onefold_files::journal::{ChangeKind, FileChange};

/// Leaves of some changes what a user without `s3:ListBucketVersions` may see.
pub fn hide_versions(changes: &mut Vec<FileChange>) {
    // These two can be about a version that no plain listing shows.
    let may_be_older = |kind| matches!(kind, ChangeKind::VersionDeleted | ChangeKind::Metadata);
    changes.retain(|change| change.version.is_none() || !may_be_older(change.kind));
    for change in changes {
        change.version = None;
    }
}
