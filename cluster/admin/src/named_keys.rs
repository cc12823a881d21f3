//! The named keys of SSE-KMS.

use onefold_transport::methods;
use onefold_types::Timestamp;
use onefold_types::tagged::{Record, Tagged};
use serde::{Deserialize, Serialize};

methods! {
    /// Creates a key, unless there is one of that name in the same place.
    790 pub CreateNamedKey "s3.kms_create" Tagged<NewNamedKey> => (), Administer on Cluster;
    /// All keys, without their secrets.
    791 pub ListNamedKeys "s3.kms_list" () => Tagged<NamedKeyList>, Monitor on Cluster;
    /// Gives a key a new version.
    792 pub RotateNamedKey "s3.kms_rotate" String => (), Administer on Cluster;
    /// Disables a key.
    793 pub DisableNamedKey "s3.kms_disable" String => (), Administer on Cluster;
    /// Enables a key.
    794 pub EnableNamedKey "s3.kms_enable" String => (), Administer on Cluster;
    /// Removes a disabled key with all its versions.
    795 pub RemoveNamedKey "s3.kms_remove" String => (), Administer on Cluster;
}

/// A key to be created.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NewNamedKey {
    /// Its name in requests.
    pub name: String,
    /// The key of Vault's transit engine that protects it; without one the cluster holds it.
    pub vault_key: Option<String>,
}

impl Record for NewNamedKey {
    const NAME: &'static str = "a new key";
}

/// A key without its secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NamedKey {
    /// Its name in requests.
    pub name: String,
    /// The key of Vault's transit engine that protects it; without one the cluster holds it.
    pub vault_key: Option<String>,
    /// Whether its objects can be neither read nor written.
    pub is_disabled: bool,
    /// How many versions it has.
    pub versions: u64,
    /// When the current version was made.
    pub rotated: Timestamp,
}

/// The keys of a cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NamedKeyList {
    /// By name.
    pub keys: Vec<NamedKey>,
}

impl Record for NamedKeyList {
    const NAME: &'static str = "the list of keys";
}

/// What one node knows of the keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct KeyringStatus {
    /// How many there are.
    pub keys: u64,
    /// How many of them are enabled and need Vault.
    pub vault_keys: u64,
    /// Why the node cannot use Vault.
    pub vault_problem: Option<String>,
    /// The seconds that the node's token for Vault has left, and those that it began with, if renewing no longer
    /// prolongs it.
    pub vault_token_s: Option<(u64, u64)>,
    /// Why a key's record cannot be read.
    pub damage: Option<String>,
}
