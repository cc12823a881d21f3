//! Whom a node believes, and how it proves who it is.
//!
//! ```text
//! config      what was chosen, and what can be wrong with that
//! authority   how the node comes by its cluster's authority
//! ports       the keys of each port, kept fresh
//! admin_login the root login in the data folder
//! tokens      letting one node or login in
//! users       changing users and groups
//! directory   what this node knows of them
//! permit      what one user may do
//! doors       where that is checked: handshakes, the etcd API, S3
//! guard       the same for each call at the peer port
//! authorizer  the same for services, jobs and backups, which act for their owners
//! owners      what operators are told of those owners
//! console     the same for browsers: links, and what an access key opens
//! audit       who did what, and who was refused
//! ```

mod access_control;
mod access_keys;
mod admin_login;
mod audit;
mod authority;
mod authorizer;
mod config;
mod console;
mod directory;
mod doors;
mod guard;
mod owners;
mod permit;
mod ports;
mod propagation;
mod tokens;
mod users;

use std::sync::Arc;
use std::time::Duration;

use onefold_kv::KvError;
use onefold_tls::Authority;
use onefold_transport::{RemoteCode, RemoteError};

use doors::Door;

pub use access_control::{AccessControl, Cluster, Parts};
pub use access_keys::{KeyError, S3Keys};
pub use authority::{delete_credentials, has_sealed_ca, offline_connector};
pub use config::{Encryption, LockError, MasterKeys, SecurityConfig, SecurityError, Startup};
use doors::S3Door;
pub use ports::Ports;
use propagation::propagated;

/// How long another node may take to answer.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// What a node has before it joins its cluster: certificates, and the audit log. Cheap to clone.
#[derive(Clone)]
pub struct Security {
    /// How each port is encrypted.
    pub ports: Arc<Ports>,
    /// None in a plain cluster, and in one whose certificates somebody else makes.
    authority: Option<Arc<Authority>>,
    door: Arc<Door>,
    links: Arc<console::Links>,
}

impl Security {
    /// Finds or makes the node's keys. With a token it may wait for the cluster.
    ///
    /// # Errors
    /// When the keys are missing or unusable, or the cluster refuses the token.
    pub async fn open(config: &Startup<'_>) -> Result<Self, SecurityError> {
        let door = Arc::new(Door {
            directory: Default::default(),
            audit: audit::Audit::start(config.data_dir),
        });
        // Before a token is used up.
        config.security.check_files()?;
        let authority = authority::obtain(config).await?.map(Arc::new);
        let ports = Arc::new(Ports::open(config, authority.clone(), door.clone())?);
        Ok(Self { ports, authority, door, links: Default::default() })
    }

    fn authority(&self) -> Result<&Authority, RemoteError> {
        self.authority.as_deref().ok_or_else(|| {
            let text = match self.ports.peer {
                Some(_) => "this cluster makes no certificates; get one from the authority in its --peer-trusted-ca-file",
                None => "this cluster is not encrypted, so it has no tokens; nodes join with --join",
            };
            RemoteError::new(RemoteCode::Invalid, text)
        })
    }
}

fn unavailable(error: KvError) -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, error.to_string())
}

fn json(record: &impl serde::Serialize) -> Vec<u8> {
    serde_json::to_vec(record).expect("plain data always serializes")
}
