//! What happens to a healthy cluster. An episode may leave nodes stopped, and ends all faults of links and disks.

mod access;
mod backups;
mod buckets;
mod damage;
mod disasters;
mod disks;
mod faults;
mod nodes;
mod notifications;
mod packing;
mod rights;
mod rollbacks;
mod services;
mod standby;
mod zones;

use std::fmt;

use clap::ValueEnum;
use rand::RngExt;
use rand::seq::IndexedRandom;

use crate::run::Run;
use crate::site::Site;

/// A cluster grows no further, to keep seeds quick.
const NODES_MAX: usize = 8;

/// Episodes that may destroy data are drawn so many times as often as others. Many of their draws hit nothing of value.
const DISASTER_WEIGHT: u32 = 3;

/// One kind of trouble, or of work for an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Episode {
    /// Only clients work, for a minute
    Calm,
    /// Crashes, power losses, pauses, broken links, slow disks and failed syncs, several at once
    Faults,
    /// Two nodes or two zones cannot reach each other, and all nodes have to serve
    BreakLink,
    /// A zone is cut off, and the others have to serve
    LoseZone,
    /// A zone is preferred, and has to get all leaders back after an outage
    PreferZone,
    /// A zone becomes the tie-breaker, and each of the others is cut off in turn
    TieBreaker,
    /// The zones of a service's primary and backup part, and then one of them is cut off
    PartPair,
    /// Every machine loses power at once
    Blackout,
    /// Some wall clocks are wrong for a while
    WrongClocks,
    /// The nodes are restarted one by one
    RollingRestart,
    /// The nodes get the program under test one by one, and the upgrade is finished
    Upgrade,
    /// Nodes join
    Grow,
    /// A running node is removed
    Shrink,
    /// A node is drained, and made active again
    Drain,
    /// A machine is lost, and a new one comes
    Replace,
    /// A machine comes back with empty disks
    Wipe,
    /// A machine comes back without its data directory, and then with it
    Unmounted,
    /// A bucket gets another erasure code
    Recode,
    /// Small files are packed while they are overwritten
    Pack,
    /// A bucket gets versions, or a named key
    Configure,
    /// A bucket is removed by mistake, and brought back
    Undelete,
    /// A bucket's events go to a webhook, under faults
    Notify,
    /// A node gets a new disk, and gives up an old one
    SwapDisk,
    /// A machine is lost, and another one takes over its disks
    TakeOver,
    /// A node's files of chunks are damaged or deleted
    DamageChunks,
    /// Every copy of some chunks is damaged
    Rot,
    /// Every copy of some chunks is damaged, and a backup is made beside that
    LoseChunk,
    /// A part of a data directory is damaged or deleted
    DamageDirectory,
    /// A minority of the machines goes back to snapshots
    RollBackMinority,
    /// A majority of the machines goes back to snapshots
    RollBackMajority,
    /// Every data directory goes back to a snapshot
    RollBackAll,
    /// The nodes run on older data directories for a while, and then on the newer ones again
    RollForward,
    /// A majority of the machines is lost, and the groups are revived
    LoseMajority,
    /// All machines but one are lost, and that one is forced to be a new cluster
    Force,
    /// A backup is made and verified, and a bucket is restored from it
    Backup,
    /// A bit flips in a backup, and the buckets are restored from it
    DamageBackup,
    /// Backups are made and pruned by a schedule while the cluster is rolled back
    Retain,
    /// The site is lost, and a backup is restored into a new cluster
    Restore,
    /// A standby follows, and is switched to
    Switch,
    /// A site loses power during a switch, which is then given again
    BreakSwitch,
    /// A standby with a bound on its lag stops, and its primary has to stop writes in time and take them again
    OutrunStandby,
    /// A standby follows, the site is lost, and the standby is promoted
    Promote,
    /// A standby follows, its primary is rolled back, and the standby is promoted
    FallBack,
    /// An access key and a user are revoked while a node is away, and others get their names
    Revoke,
    /// Imported users and their group lose rights, are removed and come back, while the import is repeated
    Rights,
}

impl fmt::Display for Episode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().expect("none is hidden").get_name())
    }
}

impl Episode {
    pub(crate) fn draw(run: &mut Run) -> Self {
        let weight = |kind: &Self| kind.weight(&run.site);
        let drawn = Self::value_variants().choose_weighted(&mut run.random, weight);
        // A second site is costly, so the episodes that have one share their draws.
        match *drawn.expect("some suit every size") {
            Self::Switch if run.random.random() => Self::BreakSwitch,
            Self::Promote if run.random.random() => Self::OutrunStandby,
            drawn => drawn,
        }
    }

    /// How often it is drawn for a cluster; 0 if it cannot happen there.
    fn weight(self, site: &Site) -> u32 {
        let size = site.nodes.len();
        match self {
            Self::Calm | Self::Upgrade | Self::BreakSwitch | Self::OutrunStandby => 0,
            Self::Faults => 3,
            Self::Grow => u32::from(size < NODES_MAX) * if size < 3 { 6 } else { 1 },
            Self::Shrink => u32::from(size > 3),
            Self::Pack => 3 * u32::from(packing::is_certain(site)),
            Self::PartPair => u32::from(zones::has_three(site)),
            Self::LoseZone | Self::PreferZone => 2 * u32::from(zones::has_three(site)),
            Self::TieBreaker => 2 * u32::from(zones::possible_tie_breaker(site).is_some()),
            Self::BreakLink
            | Self::Drain
            | Self::Replace
            | Self::Wipe
            | Self::Unmounted
            | Self::TakeOver
            | Self::DamageChunks
            | Self::DamageDirectory
            | Self::RollBackMinority => u32::from(size >= 3),
            Self::RollBackMajority | Self::LoseMajority => DISASTER_WEIGHT * u32::from(size >= 3),
            // A larger cluster has groups that the survivor lacks.
            Self::Force => DISASTER_WEIGHT * u32::from(size == 3),
            Self::Rot
            | Self::LoseChunk
            | Self::DamageBackup
            | Self::RollBackAll
            | Self::RollForward
            | Self::Retain
            | Self::FallBack => DISASTER_WEIGHT,
            Self::Blackout
            | Self::WrongClocks
            | Self::RollingRestart
            | Self::Recode
            | Self::SwapDisk
            | Self::Backup
            | Self::Restore
            | Self::Switch
            | Self::Promote
            | Self::Configure
            | Self::Undelete
            | Self::Notify
            | Self::Revoke
            | Self::Rights => 1,
        }
    }

    /// Whether commands may meet outages. Some episodes judge a single attempt, or need its output.
    pub(crate) fn bears_outages(self) -> bool {
        !matches!(
            self,
            Self::Backup
                | Self::DamageBackup
                | Self::Rot
                | Self::LoseChunk
                | Self::Undelete
                | Self::Revoke
                | Self::Rights
                | Self::BreakLink
                | Self::LoseZone
                | Self::PreferZone
                | Self::TieBreaker
                | Self::PartPair
        )
    }

    pub(crate) async fn play(self, run: &mut Run) -> anyhow::Result<()> {
        // Each episode meets writes that are new.
        tokio::time::sleep(std::time::Duration::from_secs(3)).await;
        match self {
            Self::Calm => faults::calm().await,
            Self::Faults => faults::storm(run).await,
            Self::BreakLink => zones::break_link(run).await,
            Self::LoseZone => zones::lose(run).await,
            Self::PreferZone => zones::prefer(run).await,
            Self::TieBreaker => zones::tie_breaker(run).await,
            Self::PartPair => services::part_pair(run).await,
            Self::Blackout => faults::blackout(run).await,
            Self::WrongClocks => faults::wrong_clocks(run).await,
            Self::RollingRestart => nodes::rolling_restart(run).await,
            Self::Upgrade => nodes::upgrade(run).await,
            Self::Grow => nodes::grow(run).await,
            Self::Shrink => nodes::shrink(run).await,
            Self::Drain => nodes::drain(run).await,
            Self::Replace => nodes::replace(run).await,
            Self::Wipe => nodes::wipe(run).await,
            Self::Unmounted => nodes::unmounted(run).await,
            Self::Recode => disks::recode(run).await,
            Self::Pack => packing::pack(run).await,
            Self::Configure => buckets::configure(run).await,
            Self::Undelete => buckets::undelete(run).await,
            Self::Notify => notifications::notify(run).await,
            Self::SwapDisk => disks::swap(run).await,
            Self::TakeOver => disks::take_over(run).await,
            Self::DamageChunks => damage::chunks(run).await,
            Self::Rot => damage::every_copy_of_chunks(run).await,
            Self::LoseChunk => backups::beside_lost_chunk(run).await,
            Self::DamageDirectory => damage::data_directory(run).await,
            Self::RollBackMinority => rollbacks::minority(run).await,
            Self::RollBackMajority => rollbacks::majority(run).await,
            Self::RollBackAll => rollbacks::all(run).await,
            Self::RollForward => rollbacks::back_and_forward(run).await,
            Self::LoseMajority => disasters::lose_majority(run).await,
            Self::Force => disasters::force(run).await,
            Self::Backup => backups::back_up(run).await,
            Self::DamageBackup => backups::damaged(run).await,
            Self::Retain => backups::retain(run).await,
            Self::Restore => backups::restore(run).await,
            Self::Switch => standby::switch(run).await,
            Self::BreakSwitch => standby::break_switch(run).await,
            Self::OutrunStandby => standby::outrun(run).await,
            Self::Promote => standby::promote(run).await,
            Self::FallBack => standby::fall_back(run).await,
            Self::Revoke => access::revoke(run).await,
            Self::Rights => rights::change(run).await,
        }
    }
}
