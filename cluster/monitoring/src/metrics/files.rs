//! `onefold_files_*`: the file system.

use onefold_files::FilesMetrics;
use onefold_metrics::Scope;

pub(super) fn collect(scope: &mut Scope, metrics: &FilesMetrics) {
    scope.prefixed("files").table(&metrics.each());
}
