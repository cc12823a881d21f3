//! A user's role and logins, and why a user may or may not do something.

use onefold_admin::{
    Explain, Explanation, ListLogins, LoginInfo, Logins, RenewLogin, RevokeLogins, SetRole, User,
};
use onefold_tls::Role;

use crate::{Client, ClientError};

impl Client {
    /// Gives a user another role, at every node that answers. The user's connections are closed.
    ///
    /// # Errors
    /// When there is no such user, a node runs a release before 0.3.0, the cluster has no CA of its own, or no node
    /// answers.
    pub async fn set_role(&self, user: &str, role: Role) -> Result<(), ClientError> {
        self.ask::<SetRole>(&User { name: user.to_owned(), role }).await
    }

    /// The logins that the cluster has issued to a user since release 0.3.0, oldest first.
    ///
    /// # Errors
    /// When there is no such user, or no node answers.
    pub async fn logins(&self, user: &str) -> Result<Vec<LoginInfo>, ClientError> {
        self.ask::<ListLogins>(&user.to_owned()).await
    }

    /// New certificates for this client's own login, whose public key that is.
    ///
    /// # Errors
    /// When the login is not from a token, or no node answers.
    #[doc(hidden)]
    pub async fn renew_login(&self, public_key: Vec<u8>) -> Result<String, ClientError> {
        self.ask::<RenewLogin>(&public_key).await
    }

    /// Revokes logins of a user, at every node that answers, with their connections and console sessions.
    ///
    /// # Errors
    /// When there is no such user, a node runs a release before 0.3.0, or no node answers.
    pub async fn revoke_logins(&self, user: &str, logins: Logins) -> Result<(), ClientError> {
        self.ask::<RevokeLogins>(&(user.to_owned(), logins)).await
    }

    /// Whether a user may take an action such as `delete` on a resource such as `bucket/logs/a.txt`, and why.
    ///
    /// # Errors
    /// When user, action or resource is unknown, this client may not ask about that user, or no node answers.
    pub async fn can(
        &self,
        user: &str,
        action: &str,
        resource: &str,
    ) -> Result<Explanation, ClientError> {
        self.ask::<Explain>(&(user.to_owned(), action.to_owned(), resource.to_owned())).await
    }
}
