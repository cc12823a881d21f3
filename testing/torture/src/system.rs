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
    /// The load of kv on a further keyspace.
    Keyspace,
    /// Versions of objects with locks and lifecycle rules, written by a user who owns only their bucket.
    Versions,
    /// A user who tries more than its rights allow.
    Rights,
    /// A service that orders writes to a file and a key.
    Orders,
    /// A service that sets timers, and is upgraded again and again.
    Timers,
    /// Backups, which are verified and restored.
    Backups,
    /// Two mounts and an S3 client on the same files, while callers and mounts are killed. Needs root.
    Mounts,
    /// A standby of one node, which takes the place of the cluster in the end.
    Standby,
    /// An account that keeps its quota full.
    Quotas,
    /// An ordinary WASI server with a scratch file, in mode durable.
    Wasi,
    /// A wasi:http handler in mode durable. It excludes the workload wasi.
    WasiHttp,
    /// The server of wasi in mode pair. It excludes the workload pair.
    WasiPair,
    /// Listeners that replay the journals of buckets.
    Changes,
    /// Imports of a changing bucket from another store.
    Imports,
}

impl System {
    /// Those of a run that names none.
    pub const USUAL: [Self; 6] =
        [Self::Kv, Self::S3, Self::Appends, Self::Jobs, Self::Pair, Self::Durable];

    /// The mode, if it is a service.
    pub fn mode(self) -> Option<Mode> {
        match self {
            Self::Pair | Self::WasiPair => Some(Mode::Pair),
            Self::Durable | Self::Orders | Self::Timers | Self::Wasi | Self::WasiHttp => {
                Some(Mode::Durable)
            }
            _ => None,
        }
    }

    /// Whether it is a service in mode pair.
    pub(crate) fn is_pair(self) -> bool {
        self.mode() == Some(Mode::Pair)
    }

    /// The roles whose loss it has to survive.
    pub(crate) fn roles(self) -> &'static [Victim] {
        match self {
            Self::Kv => &[Victim::Leader],
            Self::Keyspace => &[Victim::KeyspaceLeader],
            Self::S3
            | Self::Appends
            | Self::Versions
            | Self::Mounts
            | Self::Changes
            | Self::Imports => &[Victim::FilesLeader],
            Self::Jobs | Self::Rights => &[Victim::SystemLeader],
            Self::Backups | Self::Standby | Self::Quotas => {
                &[Victim::FilesLeader, Victim::SystemLeader]
            }
            Self::Pair
            | Self::Durable
            | Self::Orders
            | Self::Timers
            | Self::Wasi
            | Self::WasiHttp
            | Self::WasiPair => {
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
