//! The systems of a cluster, as torture sees them.

use std::fmt;

use clap::ValueEnum;
use onefold_admin::Mode;
use serde::Serialize;

use crate::plan::Victim;

/// What can be put under load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum System {
    /// The etcd API: keys, transactions, leases, compaction and watches.
    Kv,
    /// The S3 API: objects, also in parts, and listings.
    S3,
    /// Records that several writers append to one file.
    Appends,
    /// MapReduce jobs.
    Jobs,
    /// A ledger that runs as a service in mode pair.
    Pair,
    /// The same in mode durable.
    Durable,
}

impl System {
    /// The mode, if it is a service.
    pub fn mode(self) -> Option<Mode> {
        match self {
            Self::Pair => Some(Mode::Pair),
            Self::Durable => Some(Mode::Durable),
            Self::Kv | Self::S3 | Self::Appends | Self::Jobs => None,
        }
    }

    /// The roles whose loss it has to survive.
    pub(crate) fn roles(self) -> &'static [Victim] {
        match self {
            Self::Kv => &[Victim::Leader],
            Self::S3 | Self::Appends => &[Victim::FilesLeader],
            Self::Jobs => &[Victim::SystemLeader],
            Self::Pair | Self::Durable => {
                &[Victim::Primary, Victim::Primary, Victim::Backup, Victim::SystemLeader]
            }
        }
    }
}

impl fmt::Display for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}
