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

use onefold_kv::KvError;
use onefold_tls::Authority;
use onefold_transport::{RemoteCode, RemoteError, Router};

use crate::config::NodeConfig;
use crate::folder::Folder;
use crate::node::Node;
use doors::Door;
use ports::Ports;

pub use authority::connector_of_encrypted_folder;
pub(crate) use authority::{connector_of_folder, forget};
pub use config::{Encryption, SecurityConfig, SecurityError};
pub(crate) use console::ConsoleDoor;
pub(crate) use directory::{follow as follow_users, read as read_users};
pub(crate) use doors::{S3Door, etcd_warden};
pub(crate) use ports::hosts;
pub(crate) use propagation::propagated;

/// What a node's jobs need of all this.
pub(crate) struct Security {
    pub(crate) ports: Ports,
    /// None in a plain cluster, and in one whose certificates somebody else makes.
    authority: Option<Arc<Authority>>,
    door: Arc<Door>,
    links: console::Links,
}

impl Security {
    /// Finds or makes the node's keys. With a token it may wait for the cluster.
    pub(crate) async fn open(config: &NodeConfig, folder: &Folder) -> Result<Self, SecurityError> {
        let door = Arc::new(Door {
            directory: Default::default(),
            audit: audit::Audit::start(&config.data_dir),
        });
        // Before a token is used up.
        config.security.check_files()?;
        let authority = authority::obtain(config, folder).await?.map(Arc::new);
        let ports = Ports::open(config, authority.clone(), door.clone())?;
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

/// Enters the methods into the node's router, and guards all of them.
pub(crate) fn register(node: &Arc<Node>, router: &mut Router) {
    router.set_guard(Arc::new(guard::PeerGuard::new(node)));
    console::register(node, router);
    owners::register(node, router);
    propagation::register(node, router);
    tokens::register(node, router);
    users::register(node, router);
}

fn unavailable(error: KvError) -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, error.to_string())
}

fn json(record: &impl serde::Serialize) -> Vec<u8> {
    serde_json::to_vec(record).expect("plain data always serializes")
}
