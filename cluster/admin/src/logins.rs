//! Changing a user's role, listing and revoking logins, and explaining decisions.

use onefold_authz::LoginId;
use onefold_transport::methods;
use serde::{Deserialize, Serialize};

use crate::User;

methods! {
    /// Gives an existing user another role. Its logins, keys, grants and groups stay.
    470 pub SetRole "user.set_role" User => (), Administer on Cluster;
    /// The logins that this cluster has issued to a user, oldest first.
    471 pub ListLogins "user.logins" String => Vec<LoginInfo>, Read on User;
    /// Revokes logins of a user, for good.
    472 pub RevokeLogins "user.revoke_login" (String, Logins) => (), Administer on Cluster;
    /// Decides (user, action, resource), written as for `onefold user can`, and says why. Changes nothing.
    473 pub Explain "user.can" (String, String, String) => Explanation, Read on User;
    /// New certificates for the caller's own login, whose public key this is. The login keeps its id.
    476 pub RenewLogin "user.renew_login" Vec<u8> => String, Read on User;
}

/// Which of a user's logins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Logins {
    /// This one, whether it is listed or not.
    One(LoginId),
    /// All that were issued so far, listed or not, and all tokens for further ones.
    All,
}

/// A client certificate that the cluster has issued.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LoginInfo {
    /// What `onefold login` printed.
    pub id: LoginId,
    /// When it was issued, in seconds since 1970.
    pub issued_s: u64,
    /// When it ends by itself.
    pub expires_s: u64,
    /// Whether it was revoked.
    pub is_revoked: bool,
}

impl LoginInfo {
    /// A login that is valid in this time unless it is revoked.
    pub fn new(id: LoginId, issued_s: u64, expires_s: u64, is_revoked: bool) -> Self {
        Self { id, issued_s, expires_s, is_revoked }
    }
}

/// A decision with its reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Explanation {
    /// Whether the user's command would be allowed.
    pub is_allowed: bool,
    /// The rule that decides it, or what is missing.
    pub reason: String,
    /// Where another API would decide otherwise, or something else limits the answer.
    pub notes: Vec<String>,
}

impl Explanation {
    /// One without notes.
    pub fn new(is_allowed: bool, reason: String) -> Self {
        Self { is_allowed, reason, notes: Vec::new() }
    }
}
