//! `onefold_files_check_*`.

use onefold_files::check::CheckSummary;
use onefold_metrics::Scope;

pub(super) fn collect(scope: &mut Scope, check: Option<&CheckSummary>) {
    let Some(check) = check else { return };
    scope.prefixed("files").table(&[
        (
            "check_age_seconds",
            "On leaders of namespace groups: time since the oldest of their last checks began.",
            check.age_s,
        ),
        (
            "check_files",
            "On leaders of namespace groups: files and versions in their last checks.",
            check.files,
        ),
        (
            "check_pending_groups",
            "On leaders of namespace groups: how many of them have no complete check.",
            check.unchecked_groups,
        ),
        (
            "check_unreadable_files",
            "On leaders of namespace groups: files and versions that could not be read in their last checks.",
            check.unreadable_files,
        ),
    ]);
}
