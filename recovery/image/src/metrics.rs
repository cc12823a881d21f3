//! `onefold_image_*`.

use onefold_metrics::Scope;

/// Adds the metrics of images to a scrape.
pub fn collect(scope: &mut Scope, entries_read: u64) {
    let help = "Entries of buckets that this node has read for backups, restores and standbys.";
    scope.prefixed("image").table(&[("entries_read_total", help, entries_read)]);
}
