//! Access keys of the S3 API.

use onefold_transport::methods;
use serde::{Deserialize, Serialize};

methods! {
    /// Creates a key, or replaces the one of that name.
    323 pub CreateS3Key "s3.key_create" NewS3Key => S3Key, Write on User;
    /// Lists the keys, without their secrets.
    324 pub ListS3Keys "s3.key_list" () => Vec<S3KeyName>, Read on User;
    /// Removes a key; says whether there was one.
    325 pub RemoveS3Key "s3.key_remove" String => bool, Delete on User;
    /// Creates a key of an account, or replaces the one of that name.
    346 pub CreateAccountKey "s3.account_key_create" NewAccountKey => S3Key, Administer on Cluster;
    /// Lists the accounts.
    347 pub ListS3Accounts "s3.account_list" () => Vec<S3Account>, Read on User;
    /// Sets, if one is given, the object ownership of buckets that are created without one, by its name
    /// in S3; answers the one that holds.
    348 pub SetObjectOwnership "s3.object_ownership" Option<String> => String, Administer on Cluster;
}

/// A key to be created. What is not given is drawn at random.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewS3Key {
    /// The access key: 3 to 128 letters, digits, `-` or `_`.
    pub access_key: Option<String>,
    /// The secret: 8 to 128 printable characters.
    pub secret_key: Option<String>,
    /// Whether the key is valid for connections from the node's own machine only.
    pub loopback_only: bool,
    /// What it may do, as a policy in IAM's language without principals; everything without one.
    pub policy: Option<String>,
}

/// A key with its secret. It is shown once, when it is created.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct S3Key {
    /// The access key.
    pub access_key: String,
    /// The secret.
    pub secret_key: String,
    /// Whether it is valid for connections from the node's own machine only.
    pub loopback_only: bool,
    /// The policy that says what it may do; everything without one.
    pub policy: Option<String>,
}

/// A key without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct S3KeyName {
    /// The access key.
    pub access_key: String,
    /// Whether it is valid for connections from the node's own machine only.
    pub loopback_only: bool,
    /// The policy that says what it may do; everything without one.
    pub policy: Option<String>,
}

/// A key to be created for an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewAccountKey {
    /// The account: 3 to 63 letters, digits, `-` or `_`. It exists as soon as it has a key.
    pub account: String,
    /// The key.
    pub key: NewS3Key,
}

/// An account: whose buckets, objects and access keys are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct S3Account {
    /// Its name, which is also its number in policies.
    pub name: String,
    /// Its canonical user id, which access control lists name.
    pub canonical_id: String,
    /// Its access keys.
    pub access_keys: Vec<String>,
}
