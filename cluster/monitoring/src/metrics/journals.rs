//! `onefold_files_journal_*`.

use onefold_files::JournalMetrics;
use onefold_metrics::Scope;

pub(super) fn collect(scope: &mut Scope, of: JournalMetrics) {
    scope.prefixed("files").table(&[
        (
            "journal_bytes",
            "Bytes in the journals of the buckets whose group this node leads.",
            of.bytes,
        ),
        (
            "journal_gaps_total",
            "Gaps that this node has announced to readers of journals.",
            of.gaps,
        ),
    ]);
}
