//! Who is let into an encrypted cluster: tokens, and users.

use std::sync::Arc;
use std::time::Duration;

use onefold_authz::grants::{Grant, Rights};
use onefold_tls::{Connector, Role, Token};
use onefold_transport::{
    AnyNode, Attempts, CallError, Class, Identity, IdentityCell, Limits, Peers, Persistence,
    methods,
};
use onefold_types::ClusterId;
use onefold_types::service_options::NetworkGrant;
use serde::{Deserialize, Serialize};

use crate::{NewS3Key, S3Key};

/// Longest time for which a token can be valid.
pub const TOKEN_LIFETIME_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// How long a node may take to redeem a token.
const REDEEM_TIMEOUT: Duration = Duration::from_secs(10);

methods! {
    /// Makes a token for one node, valid for so long.
    350 pub InviteNode "node.invite" Duration => String, Administer on Cluster;
    /// Adds a user unless there is that one, and makes a token for one login, valid for so long.
    /// Without an authority of the cluster's own, the token is empty.
    351 pub AddUser "user.add" (User, Duration) => String, Administer on Cluster;
    /// Lists the users, by name.
    352 pub ListUsers "user.list" () => Vec<User>, Administer on Cluster;
    /// Removes a user with all logins and tokens; says whether there was one.
    353 pub RemoveUser "user.remove" String => bool, Administer on Cluster;
    /// Uses a token up. A node gets the authority, a user a certificate, as PEM.
    354 pub Redeem "token.redeem" Claim => String, Connect on Cluster;
    /// Changes what a user or a group has.
    355 pub ChangeRights "rights.change" (Holder, RightsChange) => (), Administer on Cluster;
    /// Users and groups with what they have, a page of those after the given one.
    356 pub ListRights "rights.list" Option<Holder> => Vec<HolderInfo>, Read on User;
    /// Says what an import has to know of a name before it gives it rights.
    874 pub MatchHolder "rights.match" Holder => HolderMatch, Administer on Cluster;
    /// Removes a group; says whether there was one.
    357 pub RemoveGroup "group.remove" String => bool, Administer on Cluster;
    /// Creates an access key that may do what its user may.
    358 pub CreateUserKey "s3.user_key_create" (String, NewS3Key) => S3Key, Write on User;
    /// Gives a user or a group rights on the network.
    747 pub GrantNetwork "rights.grant_network" (Holder, Vec<NetworkGrant>) => (), Administer on Cluster;
    /// Takes these very rights away.
    748 pub RevokeNetwork "rights.revoke_network" (Holder, Vec<NetworkGrant>) => (), Administer on Cluster;
    /// Users and groups that have such rights, a page of those after the given one.
    749 pub ListNetworkGrants "rights.list_network" Option<Holder> => Vec<(Holder, Vec<NetworkGrant>)>, Read on User;
}

/// Who has rights, by name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Holder {
    /// A user.
    User(String),
    /// A group, and so each of its members.
    Group(String),
}

/// What a cluster knows of the name of a user or a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum HolderMatch {
    /// Nothing was ever taken from it.
    Untouched,
    /// It was removed, or has lost a policy or a member.
    Revoked,
    /// It is that of a person who signs in at an identity provider.
    Federated,
}

/// What can be changed about a holder. Each may be done twice.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RightsChange {
    /// Adds grants.
    Grant(Vec<Grant>),
    /// Takes these very grants away.
    Revoke(Vec<Grant>),
    /// Sets or removes the policy.
    Policy(Option<String>),
    /// Adds users to a group, which exists from then on.
    Join(Vec<String>),
    /// Takes users out of it.
    Leave(Vec<String>),
}

/// A user or a group, with all that it has.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HolderInfo {
    /// Who.
    pub holder: Holder,
    /// A user's role.
    pub role: Option<Role>,
    /// What was given to it, and not to its groups.
    pub rights: Rights,
    /// A user's groups, or a group's users.
    pub memberships: Vec<String>,
    /// A user's access keys.
    pub access_keys: Vec<String>,
}

/// A person or program that can log in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// 1 to 64 letters, digits and `-_.@`; the common name of its certificates.
    pub name: String,
    /// What it may do.
    pub role: Role,
}

/// A token's secret, and who shows it. The same claim may be made again; no other.
#[derive(Serialize, Deserialize)]
pub struct Claim {
    /// See [`Token::secret`].
    pub secret: [u8; 16],
    /// Who shows it.
    pub claimant: Claimant,
}

/// Who uses a token.
#[derive(Serialize, Deserialize)]
pub enum Claimant {
    /// A node, with a random number.
    Node([u8; 16]),
    /// A user, with the public key that shall get a certificate.
    User(Vec<u8>),
}

/// Makes the call [`Redeem`] at any node that the token names.
///
/// # Errors
/// When the cluster refuses it, or no node of that cluster answers.
pub async fn redeem(token: &Token, claimant: Claimant) -> Result<String, CallError> {
    redeem_in(None, token, claimant).await
}

/// The same for a claimant that may belong to a cluster already. Any other cluster refuses the connection, so its
/// token stays unused.
///
/// # Errors
/// As [`redeem`].
pub async fn redeem_in(
    cluster: Option<ClusterId>,
    token: &Token,
    claimant: Claimant,
) -> Result<String, CallError> {
    let identity = IdentityCell::new(Identity { cluster, node: None })
        .dialling(Some(Connector::invited(token)));
    let nodes =
        AnyNode::new(Peers::new(Arc::new(identity), Limits::default()), token.addresses.clone());
    let attempts = Attempts {
        class: Class::Call,
        timeout: REDEEM_TIMEOUT,
        persistence: Persistence::AtLeast { rounds: 2, time: Duration::from_secs(3) },
        is_final: |_| false,
    };
    let claim = Claim { secret: token.secret, claimant };
    Ok(nodes.call::<Redeem>(&claim, Default::default(), attempts).await?.response)
}
