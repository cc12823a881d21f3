//! Who is let into an encrypted cluster: tokens, and users.

use std::sync::Arc;
use std::time::Duration;

use onefold_tls::{Connector, Role, Token};
use onefold_transport::{
    AnyNode, Attempts, CallError, Class, Identity, IdentityCell, Limits, Peers, Persistence,
    methods,
};
use serde::{Deserialize, Serialize};

/// Longest time for which a token can be valid.
pub const TOKEN_LIFETIME_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// How long a node may take to redeem a token.
const REDEEM_TIMEOUT: Duration = Duration::from_secs(10);

methods! {
    /// Makes a token for one node, valid for so long.
    350 pub InviteNode "node.invite" Duration => String;
    /// Adds a user unless there is that one, and makes a token for one login, valid for so long.
    351 pub AddUser "user.add" (User, Duration) => String;
    /// Lists the users, by name.
    352 pub ListUsers "user.list" () => Vec<User>;
    /// Removes a user with all logins and tokens; says whether there was one.
    353 pub RemoveUser "user.remove" String => bool;
    /// Uses a token up. A node gets the authority, a user a certificate, as PEM.
    354 pub Redeem "token.redeem" Claim => String;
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
    let identity = IdentityCell::new(Identity::CLIENT).dialling(Some(Connector::invited(token)));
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
