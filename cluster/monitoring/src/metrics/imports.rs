//! `onefold_imports_*`: the imports that report to this node. No label names a bucket, since anybody may scrape.

use onefold_admin::ImportProgress;
use onefold_metrics::Scope;

pub(super) fn collect(scope: &mut Scope, imports: &[ImportProgress]) {
    let mut scope = scope.prefixed("imports");
    let running = imports.iter().filter(|import| !import.has_ended && !import.is_silent());
    let sum =
        |count: fn(&ImportProgress) -> u64| running.clone().map(count).fold(0, u64::saturating_add);

    scope.gauge("running", "Imports that run and report to this node.", sum(|_| 1));
    let help = "Running imports that wait for their source.";
    scope.gauge("waiting", help, sum(|import| import.problem.is_some().into()));
    let help = "Versions that the running imports have added.";
    scope.gauge("copied_versions", help, sum(|import| import.copied));
    let help = "Bytes that the running imports have read from their sources.";
    scope.gauge("read_bytes", help, sum(|import| import.read_bytes));
    let help =
        "Objects, versions and settings that the running imports could not bring in this pass.";
    scope.gauge("failures", help, sum(|import| import.failed));
}
