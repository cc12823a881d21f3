//! Access keys of the S3 API.

use std::collections::BTreeMap;

use onefold_transport::methods;
use onefold_types::tagged::{Record, Tagged};
use serde::{Deserialize, Serialize};

methods! {
    /// Creates a key. One of that name gets the secret, and keeps its owner and the limits that are not given.
    323 pub CreateS3Key "s3.key_create" NewS3Key => S3Key, Write on User;
    /// Lists the keys, without their secrets.
    324 pub ListS3Keys "s3.key_list" () => Vec<S3KeyName>, Read on User;
    /// Removes a key; says whether there was one.
    325 pub RemoveS3Key "s3.key_remove" String => bool, Delete on User;
    /// The same for a key of an account.
    346 pub CreateAccountKey "s3.account_key_create" NewAccountKey => S3Key, Administer on Cluster;
    /// Lists the accounts.
    347 pub ListS3Accounts "s3.account_list" () => Vec<S3Account>, Read on User;
    /// Sets, if one is given, the object ownership of buckets that are created without one, by its name
    /// in S3; answers the one that holds.
    348 pub SetObjectOwnership "s3.object_ownership" Option<String> => String, Administer on Cluster;
    /// The names, dates and last uses of the keys.
    870 pub DescribeS3Keys "s3.key_describe" () => Tagged<S3KeyDetailsList>, Read on User;
    /// Gives a key a name that says what it is for.
    871 pub NameS3Key "s3.key_name" (String, String) => (), Write on User;
    /// Makes a successor with the rights of a key, which goes on working for so many seconds. The caller draws the
    /// successor's secret, by which a repetition of the call is known.
    872 pub RotateS3Key "s3.key_rotate" (String, u64, String) => S3Key, Write on User;
    /// Says of an access key and a secret whether they work here, or did.
    873 pub MatchS3Key "s3.key_match" (String, String) => S3KeyMatch, Administer on Cluster;
}

/// What a cluster knows of an access key with a certain secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum S3KeyMatch {
    /// It has never had that secret.
    Unknown,
    /// It has it now.
    Current,
    /// It had it, and was removed or has got another one.
    Revoked,
}

/// What is known of a key beside its rights. Times are in seconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct S3KeyDetails {
    /// What it is for.
    pub name: Option<String>,
    /// When it got its secret; unknown if a release up to 0.4.0 has made it.
    pub created_s: Option<u64>,
    /// When it last signed a request in this cluster, to within ten minutes.
    pub last_used_s: Option<u64>,
    /// When it stops working, if it was rotated.
    pub expires_s: Option<u64>,
    /// The access key by which policies know it, if it has replaced that one.
    pub acts_as: Option<String>,
    /// The user for whom it was made. It works only while that very user exists.
    pub made_for: Option<String>,
}

/// The details of keys.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct S3KeyDetailsList {
    /// By access key.
    pub keys: BTreeMap<String, S3KeyDetails>,
}

impl Record for S3KeyDetailsList {
    const NAME: &'static str = "the details of access keys";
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
