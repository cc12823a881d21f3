//! Nodes of two releases side by side, as in a rolling upgrade that is never finished.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use onefold_checker::Guarantee;
use onefold_local::retry_for;

use crate::cluster::{Cluster, TIMEOUT};
use crate::run::Run;

/// The first two numbers of a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release(pub u32, pub u32);

impl Release {
    /// Asks a program for its version.
    pub fn of(program: &Path) -> anyhow::Result<Self> {
        let output = Command::new(program).arg("--version").output()?;
        Self::parse(&String::from_utf8_lossy(&output.stdout)).context("it prints no version")
    }

    fn parse(printed: &str) -> Option<Self> {
        let mut numbers = printed.strip_prefix("onefold ")?.split('.');
        Some(Self(numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
    }
}

/// Upgrades every other node of a cluster that was formed on the older release. From then on a node changes
/// its release whenever it starts. Returns the level of the cluster.
pub async fn mix(run: &Run) -> anyhow::Result<u32> {
    let machines = &run.cluster.machines;
    let level = level(&run.cluster).await?;
    machines.alternate_releases();
    for id in machines.in_use().into_iter().step_by(2) {
        let killed = machines.stop(&[id], run.stop_timeout()).await;
        ensure!(killed.is_empty(), "node {id} of the older release does not stop");
        machines.start(&[id])?;
        run.wait_until_whole(&format!("after node {id} was upgraded")).await;
    }
    Ok(level)
}

/// Nobody has finished the upgrade, so the way back has to be open.
pub async fn judge(run: &Run, level_before: u32) -> anyhow::Result<()> {
    let level = level(&run.cluster).await?;
    if level != level_before {
        let what = format!("the cluster has gone from level {level_before} to {level} by itself");
        run.report.lock().add_violation(Guarantee::Caused, what);
    }
    Ok(())
}

async fn level(cluster: &Cluster) -> anyhow::Result<u32> {
    let ask = || async { Ok(cluster.client.upgrade().await?.level) };
    retry_for(TIMEOUT, ask).await.context("the cluster does not tell its level")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_is_read_from_what_its_program_prints() {
        assert_eq!(Release::parse("onefold 0.3.0 (4b512b17fb)\n"), Some(Release(0, 3)));
        assert!(Release::parse("onefold 0.10.1\n") > Some(Release(0, 4)));
        assert_eq!(Release::parse("true (GNU coreutils) 9.1\n"), None);
    }
}
