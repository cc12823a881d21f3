//! The settings of the etcd API of one keyspace.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use onefold_kv::limits::{REQUEST_BYTES_MAX, TXN_OPERATIONS_MAX};

/// What kubeadm sets for etcd, whose own default is ten minutes. A quiet watch that has not heard of progress
/// since the last compaction cannot be resumed.
const PROGRESS_INTERVAL_DEFAULT: Duration = Duration::from_secs(5);

/// What can be chosen about the service.
#[derive(Clone, Debug)]
pub struct Options {
    /// How often a watch that asked for it hears of progress when it has no events. Etcd's
    /// `--watch-progress-notify-interval`; not zero.
    pub progress_interval: Duration,
    /// Where a snapshot is put together before it is sent: it takes as much room as the store.
    pub scratch_dir: PathBuf,
    /// Most bytes in a request. Etcd's `--max-request-bytes`.
    pub request_bytes_max: usize,
    /// Most operations in a transaction. Etcd's `--max-txn-ops`.
    pub txn_operations_max: usize,
    /// Whether a call without a token is that of the user whom the client's certificate names. Etcd's
    /// `--client-cert-auth`.
    pub certificates_name_users: bool,
    /// Whether the keyspace has the logs of services, whose keys clients only read.
    pub is_reserved: bool,
    /// Who decides before etcd's own users do, and keeps the audit log.
    pub authorization: Option<Arc<crate::Authorization>>,
}

impl Options {
    /// Most bytes of a message that are read at all. Between the bound of requests and this one a
    /// client gets etcd's own error.
    pub(crate) fn message_bytes_max(&self) -> usize {
        2 * self.request_bytes_max
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            progress_interval: PROGRESS_INTERVAL_DEFAULT,
            scratch_dir: std::env::temp_dir(),
            request_bytes_max: REQUEST_BYTES_MAX,
            txn_operations_max: TXN_OPERATIONS_MAX,
            certificates_name_users: false,
            is_reserved: false,
            authorization: None,
        }
    }
}
