//! Calls of users who are no administrators about their own rights, logins and access keys.

use onefold_admin::{
    CreateS3Key, CreateUserKey, DescribeS3Keys, Explain, ListLogins, ListNetworkGrants, ListRights,
    ListS3Accounts, ListS3Keys, NameS3Key, NewS3Key, RemoveS3Key, RenewLogin, RotateS3Key,
};
use onefold_authz::Resource;
use onefold_transport::{EncodedAnswer, Method, PendingCall};
use onefold_types::tagged::Tagged;

use super::{Answer, UserCall};
use crate::{access_keys, logins, network, users};

impl UserCall<'_> {
    pub(super) async fn on_user(&self, call: PendingCall) -> Answer {
        self.require_on(Resource::User { is_own: true })?;
        let name = match call.method {
            ListLogins::ID => call.request::<ListLogins>()?,
            Explain::ID => call.request::<Explain>()?.0,
            ListRights::ID => {
                let after = call.request::<ListRights>()?;
                return EncodedAnswer::new::<ListRights>(
                    &users::list(self.control, after, self.user.number).await?,
                );
            }
            ListNetworkGrants::ID => {
                let after = call.request::<ListNetworkGrants>()?;
                let page = network::list(self.control, after, self.user.number).await?;
                return EncodedAnswer::new::<ListNetworkGrants>(&page);
            }
            CreateS3Key::ID => {
                return self.create_key(&self.user.name, call.request::<CreateS3Key>()?).await;
            }
            CreateUserKey::ID => {
                let (name, new) = call.request::<CreateUserKey>()?;
                return self.create_key(&name, new).await;
            }
            _ => return self.on_existing_keys(call).await,
        };
        self.require_on(Resource::User { is_own: name == self.user.name })?;
        call.run().await
    }

    pub(super) async fn renew_login(&self, call: PendingCall) -> Answer {
        self.require_on(Resource::User { is_own: true })?;
        let Some(caller) = &self.context.subject else { return call.run().await };
        let public_key = call.request::<RenewLogin>()?;
        EncodedAnswer::new::<RenewLogin>(&logins::renew(self.control, caller, &public_key).await?)
    }

    async fn create_key(&self, name: &str, new: NewS3Key) -> Answer {
        // A chosen name could be that of somebody else's key.
        if name != self.user.name || new.access_key.is_some() {
            self.require_admin("choosing the name or the user of an access key")?;
        }
        EncodedAnswer::new::<CreateS3Key>(
            &access_keys::create_for_user(self.control, name, new).await?,
        )
    }

    async fn on_existing_keys(&self, call: PendingCall) -> Answer {
        let users = self.control.keys.of_users().await?;
        let is_own =
            |key: &String| users.get(key).is_some_and(|user| Some(user.1) == self.user.number);
        let changed = match call.method {
            RemoveS3Key::ID => Some(call.request::<RemoveS3Key>()?),
            NameS3Key::ID => Some(call.request::<NameS3Key>()?.0),
            RotateS3Key::ID => Some(call.request::<RotateS3Key>()?.0),
            _ => None,
        };
        if let Some(key) = changed {
            self.require_on(Resource::User { is_own: is_own(&key) })?;
            return call.run().await;
        }
        match call.method {
            DescribeS3Keys::ID => {
                let mut details = self.control.keys.details().await?;
                details.keys.retain(|key, _| is_own(key));
                EncodedAnswer::new::<DescribeS3Keys>(&Tagged::new(&details))
            }
            ListS3Keys::ID => {
                call.run_and_amend::<ListS3Keys>(|all, _| all.retain(|it| is_own(&it.access_key)))
                    .await
            }
            ListS3Accounts::ID => {
                let filtered = call.run_and_amend::<ListS3Accounts>(|all, _| {
                    all.iter_mut().for_each(|it| it.access_keys.retain(is_own));
                    all.retain(|it| !it.access_keys.is_empty());
                });
                filtered.await
            }
            _ => self.on_everything(call).await,
        }
    }
}
