//! Calls on keyspaces and their keys. A grant opens a keyspace; where that has etcd's users, the store narrows it.

use onefold_admin::{CreateKeyspace, DeleteKeyspace, FindKeyspace, ListKeyspaces};
use onefold_authz::{Action, Resource};
use onefold_kv::methods::*;
use onefold_transport::{Method, PendingCall, RemoteCode, RemoteError};
use onefold_types::GroupId;

use super::{Answer, UserCall};
use crate::authorizer::etcd_caller;

impl UserCall<'_> {
    pub(super) async fn on_keyspace(&self, call: PendingCall) -> Answer {
        match call.method {
            FindKeyspace::ID => {
                self.require_on(Resource::Keyspace(&call.request::<FindKeyspace>()?))?
            }
            DeleteKeyspace::ID => {
                self.require_on(Resource::Keyspace(&call.request::<DeleteKeyspace>()?))?
            }
            CreateKeyspace::ID => {
                let new = call.request::<CreateKeyspace>()?;
                self.require_on(Resource::Keyspace(&new.name))?;
                if new.limits.quota_bytes.is_some() {
                    self.require_admin("choosing a quota")?;
                }
            }
            ListKeyspaces::ID => {
                let sees = |name: &str| self.sees(Resource::Keyspace(name));
                return call
                    .run_and_amend::<ListKeyspaces>(|all, _| all.retain(|it| sees(&it.name)))
                    .await;
            }
            _ => return self.on_everything(call).await,
        }
        call.run().await
    }

    pub(super) async fn on_keys(&self, mut call: PendingCall) -> Answer {
        let is_read = call.method == Txn::ID && call.request::<Txn>()?.request.is_read_only();
        let action = if is_read { Action::Read } else { self.action };
        macro_rules! admit {
            ($($method:ident),*) => {
                match call.method {
                    $($method::ID => self.admit_to_keys::<$method>(action, &mut call)?,)*
                    _ => return self.on_everything(call).await,
                }
            };
        }
        admit!(
            Range,
            Part,
            Poll,
            Status,
            Hash,
            Leases,
            LeaseTimeToLive,
            Put,
            DeleteRange,
            Txn,
            Compact,
            LeaseGrant,
            LeaseRevoke,
            LeaseKeepAlive,
            ChangeAuth,
            AskAuth,
            Authenticate,
            Identify,
            Import
        );
        call.run().await
    }

    /// Requires the action on the request's keyspace, and names the etcd user as whom the store judges it.
    fn admit_to_keys<M: Method<Request: KeyspaceRequest>>(
        &self,
        action: Action,
        call: &mut PendingCall,
    ) -> Result<(), RemoteError> {
        let mut request = call.request::<M>()?;
        let keyspace = self.require_keyspace(action, request.keyspace())?;
        if let Some(caller) = etcd_caller(self.user, &keyspace) {
            request.set_caller(caller);
            call.replace::<M>(&request);
        }
        Ok(())
    }

    fn require_keyspace(&self, action: Action, group: GroupId) -> Result<String, RemoteError> {
        let Some(name) = self.control.keyspace_of(group) else {
            if !group.is_keyspace() {
                self.require_admin("the cluster's own records")?;
            }
            return Err(RemoteError::new(
                RemoteCode::Unavailable,
                "this node does not know the keyspace",
            ));
        };
        self.require(action, Resource::Keyspace(&name)).map(|()| name)
    }
}
