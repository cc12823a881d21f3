//! What was chosen about encryption, and what can be wrong with that.

use std::path::{Path, PathBuf};
use std::time::Duration;

use onefold_cipher::{Key, Vault};
use onefold_tls::{KeyFiles, TlsError, Token};
use onefold_transport::CallError;
use onefold_types::ClusterId;

/// What a node does whose folder was never encrypted. One that was, stays so.
#[derive(Clone, Debug, Default)]
pub enum Encryption {
    /// It speaks plain text.
    #[default]
    Off,
    /// It makes an authority if it founds a cluster, and else refuses to start.
    Needed,
    /// It makes an authority also for a cluster that was plain.
    Asked,
    /// It gets the authority of a running cluster.
    Invited(Token),
    /// It has certificates of somebody else's authority.
    Brought(KeyFiles),
    /// It makes the authority from the key in this file, as all other nodes do.
    Keyed(PathBuf),
}

/// How a node is protected.
#[derive(Clone, Debug)]
pub struct SecurityConfig {
    /// For the peer port, and all others that have no files of their own.
    pub encryption: Encryption,
    /// Further names and addresses for the certificate that the node makes itself.
    pub names: Vec<String>,
    /// How long that certificate is valid. It is renewed after a third of this.
    pub certificate_lifetime: Duration,
    /// For the ports of etcd clients.
    pub etcd: Option<KeyFiles>,
    /// Without those files: encrypt these ports in any case, and ask clients for no certificates.
    pub etcd_auto_tls: bool,
    /// For the ports of S3, HTTP and services.
    pub https: Option<KeyFiles>,
    /// With these, the data directory is encrypted.
    pub at_rest: Option<MasterKeys>,
    /// How commands of jobs are contained; without it, not at all.
    pub jobs: Option<onefold_sandbox::Config>,
}

impl SecurityConfig {
    /// Where a node with an authority keeps an administrator's login.
    pub fn admin_login(data_dir: &Path) -> PathBuf {
        data_dir.join("tls/admin.pem")
    }

    pub(super) fn check_files(&self) -> Result<(), TlsError> {
        self.etcd.iter().chain(&self.https).try_for_each(|files| files.read().map(drop))
    }
}

/// What a starting node knows of itself, before it has a certificate.
pub struct Startup<'a> {
    /// What was chosen.
    pub security: &'a SecurityConfig,
    /// The data directory.
    pub data_dir: &'a Path,
    /// The key of the data directory, if that is encrypted.
    pub vault: &'a Vault,
    /// The address at which other nodes reach this one.
    pub advertise: &'a str,
    /// Every name and address by which clients may call this node.
    pub hosts: Vec<String>,
    /// The cluster that the data directory belongs to.
    pub cluster: Option<ClusterId>,
    /// Whether the data directory has never belonged to a cluster.
    pub is_new: bool,
    /// Whether the node was told of other nodes to join.
    pub has_peers: bool,
}

/// The operator's keys.
#[derive(Clone, Debug)]
pub struct MasterKeys {
    /// What opens the folder from now on.
    pub current: Key,
    /// What opened it until now.
    pub old: Option<Key>,
}

/// Why a node has no keys.
#[derive(Debug, thiserror::Error)]
pub enum SecurityError {
    /// A certificate or key.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// It shall join others, and has nothing that they would believe.
    #[error(
        "an encrypted cluster lets nodes in by token: start the first one without --join, and each \
         other one with the --token that `onefold node invite` prints; in a trusted network, \
         --allow-plaintext does without"
    )]
    Uninvited,
    /// It was plain, and would be reachable so by other machines.
    #[error(
        "this node's cluster is not encrypted, and other machines would reach it; in a trusted \
         network give --allow-plaintext, else encrypt the cluster with --tls (see docs/security.md)"
    )]
    Plain,
    /// It was encrypted.
    #[error(
        "this node is encrypted, and there is no {0}; start it with a --token from `onefold node \
         invite`, or with its --peer-cert-file if it had one"
    )]
    Lost(PathBuf),
    /// Token and folder do not go together.
    #[error(
        "the token is of another cluster than this data directory; leave it out, or start on another, empty --data-dir"
    )]
    OtherCluster,
    /// Key and folder do not go together.
    #[error(
        "--authority-key-file is not the key that this data directory's cluster was formed with; give \
         that one, or leave the flag out"
    )]
    OtherKey,
    /// The cluster refuses the token, or is not the token's.
    #[error("the token does not let this node in: {0}")]
    Refused(CallError),
    /// Its own certificate would be refused by the others.
    #[error("--peer-cert-file is not a node's certificate; its subject needs O=onefold:node")]
    NoNode,
    /// Its own certificate is not for the address at which the others call it.
    #[error(
        "--peer-cert-file does not name the host of {0}; have it made for that host, or --advertise one that it names"
    )]
    OtherHost(String),
}
