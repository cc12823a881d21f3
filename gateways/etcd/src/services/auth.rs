//! Users, roles and the switch of authentication.

use onefold_kv::{AuthAnswer, AuthChange, AuthError, AuthQuery};
use prost::Message;
use tonic::{Request, Response, Status, async_trait};

use crate::convert::{permission_to_proto, role_grant_permission, user_add, user_change_password};
use crate::errors::status;
use crate::gateway::{Gateway, Reply};
use crate::proto::etcdserverpb::auth_server::Auth;
use crate::proto::etcdserverpb::{
    AuthDisableRequest, AuthDisableResponse, AuthEnableRequest, AuthEnableResponse,
    AuthRoleAddRequest, AuthRoleAddResponse, AuthRoleDeleteRequest, AuthRoleDeleteResponse,
    AuthRoleGetRequest, AuthRoleGetResponse, AuthRoleGrantPermissionRequest,
    AuthRoleGrantPermissionResponse, AuthRoleListRequest, AuthRoleListResponse,
    AuthRoleRevokePermissionRequest, AuthRoleRevokePermissionResponse, AuthStatusRequest,
    AuthStatusResponse, AuthUserAddRequest, AuthUserAddResponse, AuthUserChangePasswordRequest,
    AuthUserChangePasswordResponse, AuthUserDeleteRequest, AuthUserDeleteResponse,
    AuthUserGetRequest, AuthUserGetResponse, AuthUserGrantRoleRequest, AuthUserGrantRoleResponse,
    AuthUserListRequest, AuthUserListResponse, AuthUserRevokeRoleRequest,
    AuthUserRevokeRoleResponse, AuthenticateRequest, AuthenticateResponse, ResponseHeader,
};
use crate::router::KeyspaceRouter;

#[async_trait]
impl Auth for Gateway {
    async fn auth_enable(&self, request: Request<AuthEnableRequest>) -> Reply<AuthEnableResponse> {
        let header = self.change(request, |_| Ok(AuthChange::Enable)).await?;
        Ok(Response::new(AuthEnableResponse { header }))
    }

    async fn auth_disable(
        &self,
        request: Request<AuthDisableRequest>,
    ) -> Reply<AuthDisableResponse> {
        let header = self.change(request, |_| Ok(AuthChange::Disable)).await?;
        Ok(Response::new(AuthDisableResponse { header }))
    }

    async fn auth_status(&self, request: Request<AuthStatusRequest>) -> Reply<AuthStatusResponse> {
        let (answer, header) = self.ask(request, |_| AuthQuery::Status).await?;
        Ok(Response::new(AuthStatusResponse {
            header,
            enabled: answer.is_enabled,
            auth_revision: answer.revision,
        }))
    }

    async fn authenticate(
        &self,
        request: Request<AuthenticateRequest>,
    ) -> Reply<AuthenticateResponse> {
        let router = request.extensions().get::<KeyspaceRouter>().cloned();
        let call = self.admit_unauthenticated(request).await?;
        let AuthenticateRequest { name, password } = call.request;
        let (answer, keyspace) = match router {
            Some(router) => router.authenticate(self, name, password).await?,
            None => (self.authenticate(name, password).await.map_err(status)?, self.clone()),
        };
        let header = keyspace.header(answer.header);
        Ok(Response::new(AuthenticateResponse { header, token: answer.token }))
    }

    async fn user_add(&self, request: Request<AuthUserAddRequest>) -> Reply<AuthUserAddResponse> {
        let header = self.change(request, user_add).await?;
        Ok(Response::new(AuthUserAddResponse { header }))
    }

    async fn user_get(&self, request: Request<AuthUserGetRequest>) -> Reply<AuthUserGetResponse> {
        let (answer, header) = self.ask(request, |request| AuthQuery::User(request.name)).await?;
        Ok(Response::new(AuthUserGetResponse { header, roles: answer.names }))
    }

    async fn user_list(
        &self,
        request: Request<AuthUserListRequest>,
    ) -> Reply<AuthUserListResponse> {
        let (answer, header) = self.ask(request, |_| AuthQuery::Users).await?;
        Ok(Response::new(AuthUserListResponse { header, users: answer.names }))
    }

    async fn user_delete(
        &self,
        request: Request<AuthUserDeleteRequest>,
    ) -> Reply<AuthUserDeleteResponse> {
        let change =
            |request: AuthUserDeleteRequest| Ok(AuthChange::UserDelete { name: request.name });
        let header = self.change(request, change).await?;
        Ok(Response::new(AuthUserDeleteResponse { header }))
    }

    async fn user_change_password(
        &self,
        request: Request<AuthUserChangePasswordRequest>,
    ) -> Reply<AuthUserChangePasswordResponse> {
        let header = self.change(request, user_change_password).await?;
        Ok(Response::new(AuthUserChangePasswordResponse { header }))
    }

    async fn user_grant_role(
        &self,
        request: Request<AuthUserGrantRoleRequest>,
    ) -> Reply<AuthUserGrantRoleResponse> {
        let change = |request: AuthUserGrantRoleRequest| {
            Ok(AuthChange::UserGrantRole { user: request.user, role: request.role })
        };
        let header = self.change(request, change).await?;
        Ok(Response::new(AuthUserGrantRoleResponse { header }))
    }

    async fn user_revoke_role(
        &self,
        request: Request<AuthUserRevokeRoleRequest>,
    ) -> Reply<AuthUserRevokeRoleResponse> {
        let change = |request: AuthUserRevokeRoleRequest| {
            Ok(AuthChange::UserRevokeRole { user: request.name, role: request.role })
        };
        let header = self.change(request, change).await?;
        Ok(Response::new(AuthUserRevokeRoleResponse { header }))
    }

    async fn role_add(&self, request: Request<AuthRoleAddRequest>) -> Reply<AuthRoleAddResponse> {
        let change = |request: AuthRoleAddRequest| Ok(AuthChange::RoleAdd { name: request.name });
        let header = self.change(request, change).await?;
        Ok(Response::new(AuthRoleAddResponse { header }))
    }

    async fn role_get(&self, request: Request<AuthRoleGetRequest>) -> Reply<AuthRoleGetResponse> {
        let (answer, header) = self.ask(request, |request| AuthQuery::Role(request.role)).await?;
        let perm = answer.permissions.into_iter().map(permission_to_proto).collect();
        Ok(Response::new(AuthRoleGetResponse { header, perm }))
    }

    async fn role_list(
        &self,
        request: Request<AuthRoleListRequest>,
    ) -> Reply<AuthRoleListResponse> {
        let (answer, header) = self.ask(request, |_| AuthQuery::Roles).await?;
        Ok(Response::new(AuthRoleListResponse { header, roles: answer.names }))
    }

    async fn role_delete(
        &self,
        request: Request<AuthRoleDeleteRequest>,
    ) -> Reply<AuthRoleDeleteResponse> {
        let change =
            |request: AuthRoleDeleteRequest| Ok(AuthChange::RoleDelete { name: request.role });
        let header = self.change(request, change).await?;
        Ok(Response::new(AuthRoleDeleteResponse { header }))
    }

    async fn role_grant_permission(
        &self,
        request: Request<AuthRoleGrantPermissionRequest>,
    ) -> Reply<AuthRoleGrantPermissionResponse> {
        let header = self.change(request, role_grant_permission).await?;
        Ok(Response::new(AuthRoleGrantPermissionResponse { header }))
    }

    async fn role_revoke_permission(
        &self,
        request: Request<AuthRoleRevokePermissionRequest>,
    ) -> Reply<AuthRoleRevokePermissionResponse> {
        let change = |request: AuthRoleRevokePermissionRequest| {
            let AuthRoleRevokePermissionRequest { role, key, range_end } = request;
            Ok(AuthChange::RoleRevokePermission { role, key, range_end })
        };
        let header = self.change(request, change).await?;
        Ok(Response::new(AuthRoleRevokePermissionResponse { header }))
    }
}

impl Gateway {
    async fn change<T: Message>(
        &self,
        request: Request<T>,
        change: impl FnOnce(T) -> Result<AuthChange, AuthError> + Send,
    ) -> Result<Option<ResponseHeader>, Status> {
        let call = self.admit(request).await?;
        let change = change(call.request).map_err(|error| status(error.into()))?;
        let header = call.kv.auth().change(change).await.map_err(status)?;
        Ok(self.header(header))
    }

    async fn ask<T: Message>(
        &self,
        request: Request<T>,
        query: impl FnOnce(T) -> AuthQuery + Send,
    ) -> Result<(AuthAnswer, Option<ResponseHeader>), Status> {
        let call = self.admit(request).await?;
        let answer = call.kv.auth().ask(query(call.request)).await.map_err(status)?;
        let header = self.header(answer.header);
        Ok((answer, header))
    }
}
