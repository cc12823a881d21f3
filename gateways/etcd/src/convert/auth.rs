//! Users, roles and permissions.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onefold_kv::{AuthChange, AuthError, Password, Permission, PermissionKind};

use crate::proto::authpb;
use crate::proto::etcdserverpb::{
    AuthRoleGrantPermissionRequest, AuthUserAddRequest, AuthUserChangePasswordRequest,
};

/// What the request changes.
pub(crate) fn user_add(request: AuthUserAddRequest) -> Result<AuthChange, AuthError> {
    let has_none = request.options.is_some_and(|options| options.no_password);
    let password = match has_none {
        true => Password::None,
        false if request.hashed_password.is_empty() => Password::Plain(request.password),
        false => hashed(&request.hashed_password)?,
    };
    Ok(AuthChange::UserAdd { name: request.name, password })
}

/// What the request changes.
pub(crate) fn user_change_password(
    request: AuthUserChangePasswordRequest,
) -> Result<AuthChange, AuthError> {
    let password = match (request.password.is_empty(), request.hashed_password.is_empty()) {
        (false, _) => Password::Plain(request.password),
        (true, false) => hashed(&request.hashed_password)?,
        (true, true) => Password::None,
    };
    Ok(AuthChange::UserChangePassword { name: request.name, password })
}

/// A hash travels in base64, as in etcd's own log.
fn hashed(encoded: &str) -> Result<Password, AuthError> {
    let hash = STANDARD.decode(encoded).map_err(|_| AuthError::NoPassword)?;
    Ok(Password::Hashed(String::from_utf8(hash).map_err(|_| AuthError::NoPassword)?))
}

/// What the request changes.
pub(crate) fn role_grant_permission(
    request: AuthRoleGrantPermissionRequest,
) -> Result<AuthChange, AuthError> {
    let permission = permission_from_proto(request.perm.ok_or(AuthError::PermissionNotGiven)?)?;
    Ok(AuthChange::RoleGrantPermission { role: request.name, permission })
}

/// A permission as the store has it.
pub(crate) fn permission_from_proto(
    permission: authpb::Permission,
) -> Result<Permission, AuthError> {
    let kind = match authpb::permission::Type::try_from(permission.perm_type) {
        Ok(authpb::permission::Type::Read) => PermissionKind::Read,
        Ok(authpb::permission::Type::Write) => PermissionKind::Write,
        Ok(authpb::permission::Type::Readwrite) => PermissionKind::ReadWrite,
        Err(_) => return Err(AuthError::InvalidManagement),
    };
    let authpb::Permission { key, range_end, .. } = permission;
    Ok(Permission { kind, key, range_end })
}

/// A permission as the API has it.
pub(crate) fn permission_to_proto(permission: Permission) -> authpb::Permission {
    let kind = match permission.kind {
        PermissionKind::Read => authpb::permission::Type::Read,
        PermissionKind::Write => authpb::permission::Type::Write,
        PermissionKind::ReadWrite => authpb::permission::Type::Readwrite,
    };
    let Permission { key, range_end, .. } = permission;
    authpb::Permission { perm_type: kind.into(), key, range_end }
}
