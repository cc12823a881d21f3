//! Calls on keys. A grant opens a keyspace; where that has etcd's users, they narrow it.

use onefold_admin::{Access, Kind};
use onefold_kv::methods::*;
use onefold_node_core::catalog::DEFAULT_NAME;
use onefold_transport::{HeldCall, Method, RemoteCode, RemoteError};
use onefold_types::GroupId;

use super::{Outcome, Visit};
use crate::AccessControl;

/// The name of the users' keyspace that a group holds.
pub(super) fn keyspace_of(node: &AccessControl, group: GroupId) -> Option<String> {
    if group == GroupId::KV {
        return Some(DEFAULT_NAME.to_owned());
    }
    node.cluster.keyspace_name(group).filter(|_| group.is_keyspace())
}

impl Visit<'_> {
    pub(super) async fn keys(&self, mut call: HeldCall) -> Outcome {
        let access = match call.method {
            Range::ID
            | Part::ID
            | Poll::ID
            | Status::ID
            | Hash::ID
            | Leases::ID
            | LeaseTimeToLive::ID => Access::Read,
            Txn::ID if call.request::<Txn>()?.request.is_read_only() => Access::Read,
            Put::ID
            | DeleteRange::ID
            | Txn::ID
            | Compact::ID
            | LeaseGrant::ID
            | LeaseRevoke::ID
            | LeaseKeepAlive::ID => Access::Write,
            ChangeAuth::ID | AskAuth::ID | Authenticate::ID | Identify::ID | Import::ID => {
                Access::Own
            }
            _ => return self.beyond_role(call.name()),
        };
        let malformed =
            |error: postcard::Error| RemoteError::new(RemoteCode::Invalid, error.to_string());
        let ((group, _), rest) =
            postcard::take_from_bytes::<Addressed>(&call.head).map_err(malformed)?;
        let keyspace = match keyspace_of(self.node, group) {
            Some(name) => name,
            None if !group.is_keyspace() => return self.beyond_role("the cluster's own records"),
            None => {
                return Err(RemoteError::new(
                    RemoteCode::Unavailable,
                    "this node does not know the keyspace",
                ));
            }
        };
        self.require(access, Kind::Keyspace, &keyspace)?;
        if let Some(caller) = self.permit.etcd_user(&keyspace) {
            let own: Addressed = (group, caller);
            call.head = [&postcard::to_allocvec(&own).map_err(malformed)?, rest].concat().into();
        }
        call.run().await
    }
}
