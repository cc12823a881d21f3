//! A node's certificates, users, authorizer and audit log. The rules themselves are in `onefold-authz`.
//!
//! ```text
//! start-up        config, ca, ports, admin_login   the CA, and the keys of each port, kept fresh
//! records         record, users, logins, tokens,   users, groups, logins and access keys in the system keyspace
//!                 user_removal, access_keys,
//!                 key_store, names, propagation
//!                 revocations, standbys            what was taken away, and so must not come back
//!                 directory                        this node's view of them; ends connections that lose rights
//! authentication  authentication, console          who is behind a certificate, an access key or a session
//!                 temporary_keys, web_identity     STS's keys, and whom a provider's token stands for
//!                 providers, sign_in,              identity providers, signing in there, and the users that come of it
//!                 federated_users, seal
//! authorization   authorizer                       gathers what a decision needs
//!                 rpc/                             finds the resource of each call at the peer port
//!                 explain, owners                  `onefold user can`; whose rights services have
//!                 expiries                         the logins and sign-ins that end soon
//! audit           audit                            writes every audit event
//! ```
//!
//! This crate must never allow a request by a rule of its own, or write a secret to a log.
//!
//! Internal to Onefold: this crate has no stable API.

mod access_control;
mod access_keys;
mod admin_login;
mod audit;
mod authentication;
mod authorizer;
mod ca;
mod config;
mod console;
mod directory;
mod entry_points;
mod expiries;
mod explain;
mod federated_users;
mod key_store;
mod logins;
mod names;
mod network;
mod owners;
mod ports;
mod propagation;
mod providers;
mod record;
mod revocations;
mod rpc;
mod seal;
mod secrets;
mod sign_in;
mod standbys;
mod temporary_keys;
mod tokens;
mod user_removal;
mod users;
mod web_identity;

use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use onefold_kv::KvError;
use onefold_tls::CertificateAuthority;
use onefold_transport::{RemoteCode, RemoteError};

use audit::AuditFiles;
use authentication::Certificates;
use authorizer::NodeAuthorizer;
use directory::Latest;
use onefold_authz::Denial;

pub use access_control::{AccessControl, Cluster, Parts};
pub use access_keys::DeclaredKey;
pub use ca::{delete_credentials, has_sealed_ca, offline_connector};
pub use config::{Encryption, MasterKeys, SecurityConfig, SecurityError, Startup};
pub use key_store::S3Keys;
pub use key_store::record::KeyError;
pub use ports::Ports;
use propagation::propagated;

/// How long another node may take to answer.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// What a node has before it joins its cluster: certificates, and the audit log. Cheap to clone.
#[derive(Clone)]
pub struct Security {
    /// How each port is encrypted.
    pub ports: Arc<Ports>,
    /// The node's clients of identity providers.
    pub providers: Arc<onefold_oidc::Clients>,
    /// None in a plain cluster, and in one whose certificates somebody else makes.
    ca: Option<Arc<CertificateAuthority>>,
    directory: Arc<Latest>,
    audit: AuditFiles,
    authorizer: Arc<NodeAuthorizer>,
    links: Arc<console::Links>,
    seal: Arc<OnceLock<seal::Seal>>,
}

impl Security {
    /// Finds or makes the node's keys. With a token it may wait for the cluster.
    ///
    /// # Errors
    /// When the keys are missing or unusable, or the cluster refuses the token.
    pub async fn open(config: &Startup<'_>) -> Result<Self, SecurityError> {
        let (directory, audit) = (Arc::<Latest>::default(), AuditFiles::start(config.data_dir));
        // Before a token is used up.
        config.security.check_files()?;
        let ca = ca::obtain(config).await?.map(Arc::new);
        let certificates = Certificates { directory: directory.clone(), audit: audit.clone() };
        let ports = Arc::new(Ports::open(config, ca.clone(), Arc::new(certificates))?);
        let authorizer = Arc::new(NodeAuthorizer::new(directory.clone(), audit.clone()));
        Ok(Self {
            ports,
            ca,
            directory,
            audit,
            authorizer,
            links: Default::default(),
            providers: Default::default(),
            seal: Default::default(),
        })
    }

    fn ca(&self) -> Result<&CertificateAuthority, RemoteError> {
        self.ca.as_deref().ok_or_else(|| {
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

fn invalid<T>(text: impl Into<String>) -> Result<T, RemoteError> {
    Err(RemoteError::new(RemoteCode::Invalid, text.into()))
}

fn to_remote(denial: Denial) -> RemoteError {
    match denial {
        Denial::Denied(reason) => RemoteError::new(RemoteCode::Denied, reason),
        Denial::Unavailable(reason) => RemoteError::new(RemoteCode::Unavailable, reason),
    }
}

/// The time since 1970.
fn now() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

fn json(record: &impl serde::Serialize) -> Vec<u8> {
    serde_json::to_vec(record).expect("plain data always serializes")
}
