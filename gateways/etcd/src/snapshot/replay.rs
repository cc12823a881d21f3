//! Decodes the entries of an etcd's WAL into changes of the store.

use bytes::Bytes;
use onefold_kv::{AuthChange, LeaseGrantRequest, LeaseId, LoggedChange};
use prost::Message;

use crate::convert::{self, role_grant_permission, user_add, user_change_password};
use crate::proto::etcdserverpb as pb;

/// The change that an entry makes, and the user who wanted it. None if it is about something else than
/// the store: members, alarms, versions, questions.
pub(super) fn change(entry: Bytes) -> Option<(Option<String>, LoggedChange)> {
    let request = RaftRequest::decode(entry).ok()?;
    let user = request.header.as_ref().map(|header| header.username.clone());
    Some((user.filter(|name| !name.is_empty()), request.change()?))
}

/// A request as etcd's log has it: one of many, each in a field of its own.
#[derive(Clone, PartialEq, Message)]
struct RaftRequest {
    #[prost(message, optional, tag = "100")]
    header: Option<RequestHeader>,
    #[prost(message, optional, tag = "4")]
    put: Option<pb::PutRequest>,
    #[prost(message, optional, tag = "5")]
    delete_range: Option<pb::DeleteRangeRequest>,
    #[prost(message, optional, tag = "6")]
    txn: Option<pb::TxnRequest>,
    #[prost(message, optional, tag = "7")]
    compaction: Option<pb::CompactionRequest>,
    #[prost(message, optional, tag = "8")]
    lease_grant: Option<pb::LeaseGrantRequest>,
    #[prost(message, optional, tag = "9")]
    lease_revoke: Option<pb::LeaseRevokeRequest>,
    #[prost(message, optional, tag = "1000")]
    auth_enable: Option<pb::AuthEnableRequest>,
    #[prost(message, optional, tag = "1011")]
    auth_disable: Option<pb::AuthDisableRequest>,
    #[prost(message, optional, tag = "1100")]
    user_add: Option<pb::AuthUserAddRequest>,
    #[prost(message, optional, tag = "1101")]
    user_delete: Option<pb::AuthUserDeleteRequest>,
    #[prost(message, optional, tag = "1103")]
    user_change_password: Option<pb::AuthUserChangePasswordRequest>,
    #[prost(message, optional, tag = "1104")]
    user_grant_role: Option<pb::AuthUserGrantRoleRequest>,
    #[prost(message, optional, tag = "1105")]
    user_revoke_role: Option<pb::AuthUserRevokeRoleRequest>,
    #[prost(message, optional, tag = "1200")]
    role_add: Option<pb::AuthRoleAddRequest>,
    #[prost(message, optional, tag = "1201")]
    role_delete: Option<pb::AuthRoleDeleteRequest>,
    #[prost(message, optional, tag = "1203")]
    role_grant_permission: Option<pb::AuthRoleGrantPermissionRequest>,
    #[prost(message, optional, tag = "1204")]
    role_revoke_permission: Option<pb::AuthRoleRevokePermissionRequest>,
}

/// Who asked.
#[derive(Clone, PartialEq, Message)]
struct RequestHeader {
    #[prost(string, tag = "2")]
    username: String,
}

impl RaftRequest {
    fn change(self) -> Option<LoggedChange> {
        if let Some(request) = self.put {
            return Some(LoggedChange::Put(convert::put_request(request)));
        }
        if let Some(request) = self.txn {
            return convert::txn_request(request).ok().map(LoggedChange::Txn);
        }
        if let Some(request) = self.delete_range {
            return Some(LoggedChange::DeleteRange(convert::delete_request(request)));
        }
        if let Some(request) = self.compaction {
            return Some(LoggedChange::Compact(convert::revision(request.revision)));
        }
        if let Some(pb::LeaseGrantRequest { id, ttl }) = self.lease_grant {
            let request = LeaseGrantRequest { id: LeaseId(id), ttl_seconds: ttl };
            return Some(LoggedChange::LeaseGrant(request));
        }
        if let Some(request) = self.lease_revoke {
            return Some(LoggedChange::LeaseRevoke(LeaseId(request.id)));
        }
        self.auth_change().map(LoggedChange::Auth)
    }

    fn auth_change(self) -> Option<AuthChange> {
        let changes = [
            self.auth_enable.map(|_| AuthChange::Enable),
            self.auth_disable.map(|_| AuthChange::Disable),
            self.user_add.and_then(|request| user_add(request).ok()),
            self.user_delete.map(|request| AuthChange::UserDelete { name: request.name }),
            self.user_change_password.and_then(|request| user_change_password(request).ok()),
            self.user_grant_role.map(|request| AuthChange::UserGrantRole {
                user: request.user,
                role: request.role,
            }),
            self.user_revoke_role.map(|request| AuthChange::UserRevokeRole {
                user: request.name,
                role: request.role,
            }),
            self.role_add.map(|request| AuthChange::RoleAdd { name: request.name }),
            self.role_delete.map(|request| AuthChange::RoleDelete { name: request.role }),
            self.role_grant_permission.and_then(|request| role_grant_permission(request).ok()),
            self.role_revoke_permission.map(|request| AuthChange::RoleRevokePermission {
                role: request.role,
                key: request.key,
                range_end: request.range_end,
            }),
        ];
        changes.into_iter().flatten().next()
    }
}
