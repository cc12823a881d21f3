//! Mounts that have ended without being unmounted.

use onefold_files::mount::{MountInfo, Mounts};

use super::{Check, Finding, Severity};

/// A note for each mount whose lease has run out lately. The cluster loses nothing by that.
pub fn judge_mounts(mounts: &Mounts) -> Vec<Finding> {
    let finding = |MountInfo { id, bucket, mounted, .. }: &MountInfo| {
        let problem = format!(
            "the mount of /{bucket}/{} on {} has died, or does not reach the cluster",
            mounted.folder, mounted.at
        );
        let remedy = format!("mount it again, or end it with `onefold fs mounts --evict {id}`");
        Finding::new(Severity::Note, Check::Mounts, problem, &remedy)
    };
    mounts.silent.iter().map(finding).collect()
}
