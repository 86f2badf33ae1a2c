//! The Auth service: users, roles and authentication.
//!
//! This module converts between messages and changes of users and roles; the replicated state
//! decides about them.
//!
//! Invariants: a password is hashed or compared before anything is proposed, and never leaves this
//! member. Only a few passwords are processed at a time, so that guessing passwords cannot use up
//! the member's threads. A caller without the right to change users is refused before any hashing.

mod credentials;
mod sign_in;

pub use credentials::ClientName;
pub(crate) use credentials::Credentials;

use crate::context::Context;
use crate::convert::key_range;
use crate::errors::status;
use crate::proto::authpb;
use crate::proto::etcdserverpb as pb;
use crate::proto::servers::auth_server::Auth;
use crate::services::Reply;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use pb::ResponseHeader;
use quorate_auth::{Access, AuthChange, AuthState, Caller, Permission, ROOT};
use quorate_store::{AuthError, KeyRange};
use std::sync::Arc;
use tonic::{Request, Response, Status};

#[derive(Debug)]
pub(crate) struct AuthService(pub(crate) Context);

impl AuthService {
    /// Makes a change on behalf of the sender of a request.
    async fn change<T: Sync>(
        &self,
        request: &Request<T>,
        change: AuthChange,
    ) -> Result<Option<ResponseHeader>, Status> {
        let store = self.0.store(request.metadata(), request.extensions()).await?;
        let revision = store.change_auth(change).await.map_err(status)?;
        Ok(Some(self.0.header(revision)))
    }

    /// The users and roles, if `check` allows the sender of the request to see them.
    async fn about<T: Sync>(
        &self,
        request: &Request<T>,
        check: impl FnOnce(&AuthState, &Caller) -> Result<(), AuthError> + Send,
    ) -> Result<(Arc<AuthState>, Option<ResponseHeader>), Status> {
        let store = self.0.store(request.metadata(), request.extensions()).await?;
        let auth = store.auth_about(check).await.map_err(status)?;
        Ok((auth, Some(self.0.header_now())))
    }

    /// The password hash to store for a request to change a password.
    async fn new_password(&self, request: &pb::AuthUserChangePasswordRequest) -> NewPassword {
        if !request.password.is_empty() {
            return self.0.hash_password(request.password.clone()).await.map(Some);
        }
        // The root user may pass the hash itself.
        Ok(STANDARD.decode(&request.hashed_password).ok().map(Bytes::from))
    }
}

/// The hash, or `None` if the given value is not one.
type NewPassword = Result<Option<Bytes>, Status>;

fn refused(refusal: AuthError) -> Status {
    status(refusal.into())
}

fn permission(permission: authpb::Permission) -> Result<Permission, Status> {
    let access = match authpb::permission::Type::try_from(permission.perm_type) {
        Ok(authpb::permission::Type::Read) => Access::Read,
        Ok(authpb::permission::Type::Write) => Access::Write,
        Ok(authpb::permission::Type::Readwrite) => Access::ReadWrite,
        Err(_) => return Err(refused(AuthError::InvalidManagement)),
    };
    Ok(Permission::new(access, key_range(permission.key, permission.range_end)))
}

fn wire_permission(permission: &Permission) -> authpb::Permission {
    let kind = match permission.access {
        Access::Read => authpb::permission::Type::Read,
        Access::Write => authpb::permission::Type::Write,
        Access::ReadWrite => authpb::permission::Type::Readwrite,
    };
    let (key, range_end) = match &permission.range {
        KeyRange::Key(key) => (key.clone(), Bytes::new()),
        KeyRange::Span(key, end) => (key.clone(), end.clone()),
        KeyRange::From(key) => (key.clone(), Bytes::from_static(b"\0")),
    };
    authpb::Permission { perm_type: kind.into(), key, range_end }
}

#[quorate_macros::async_impl]
impl Auth for AuthService {
    async fn auth_enable(
        &self,
        request: Request<pb::AuthEnableRequest>,
    ) -> Reply<pb::AuthEnableResponse> {
        let header = self.change(&request, AuthChange::Enable).await?;
        Ok(Response::new(pb::AuthEnableResponse { header }))
    }

    async fn auth_disable(
        &self,
        request: Request<pb::AuthDisableRequest>,
    ) -> Reply<pb::AuthDisableResponse> {
        let header = self.change(&request, AuthChange::Disable).await?;
        Ok(Response::new(pb::AuthDisableResponse { header }))
    }

    async fn auth_status(
        &self,
        request: Request<pb::AuthStatusRequest>,
    ) -> Reply<pb::AuthStatusResponse> {
        // Available to everyone.
        let (auth, header) = self.about(&request, |_, _| Ok(())).await?;
        let (enabled, auth_revision) = (auth.is_enabled(), auth.revision());
        Ok(Response::new(pb::AuthStatusResponse { header, enabled, auth_revision }))
    }

    async fn authenticate(
        &self,
        request: Request<pb::AuthenticateRequest>,
    ) -> Reply<pb::AuthenticateResponse> {
        let pb::AuthenticateRequest { name, password } = request.into_inner();
        let token = self.0.sign_in(&name, &password).await?;
        let header = Some(self.0.header_now());
        Ok(Response::new(pb::AuthenticateResponse { header, token }))
    }

    async fn user_add(
        &self,
        request: Request<pb::AuthUserAddRequest>,
    ) -> Reply<pb::AuthUserAddResponse> {
        // Checked first, so that only callers who may add users can make the server hash passwords.
        self.0.require_root(&request).await?;
        let asked = request.get_ref();
        let no_password = asked.options.as_ref().is_some_and(|options| options.no_password);
        let (name, password) = (asked.name.clone(), asked.password.clone());
        let password = match no_password {
            true => Bytes::new(),
            false => self.0.hash_password(password).await?,
        };
        let change = AuthChange::UserAdd { name, password, no_password };
        let header = self.change(&request, change).await?;
        Ok(Response::new(pb::AuthUserAddResponse { header }))
    }

    async fn user_get(
        &self,
        request: Request<pb::AuthUserGetRequest>,
    ) -> Reply<pb::AuthUserGetResponse> {
        let name = &request.get_ref().name;
        let check = |auth: &AuthState, caller: &Caller| auth.check_about_user(caller, name);
        let (auth, header) = self.about(&request, check).await?;
        let user = auth.user(name).ok_or_else(|| refused(AuthError::UserNotFound))?;
        Ok(Response::new(pb::AuthUserGetResponse { header, roles: user.roles.clone() }))
    }

    async fn user_list(
        &self,
        request: Request<pb::AuthUserListRequest>,
    ) -> Reply<pb::AuthUserListResponse> {
        let (auth, header) = self.about(&request, AuthState::check_root).await?;
        let users = auth.users().map(|(name, _)| name.to_owned()).collect();
        Ok(Response::new(pb::AuthUserListResponse { header, users }))
    }

    async fn user_delete(
        &self,
        request: Request<pb::AuthUserDeleteRequest>,
    ) -> Reply<pb::AuthUserDeleteResponse> {
        let change = AuthChange::UserDelete { name: request.get_ref().name.clone() };
        let header = self.change(&request, change).await?;
        Ok(Response::new(pb::AuthUserDeleteResponse { header }))
    }

    async fn user_change_password(
        &self,
        request: Request<pb::AuthUserChangePasswordRequest>,
    ) -> Reply<pb::AuthUserChangePasswordResponse> {
        let (auth, _) = self.about(&request, AuthState::check_root).await?;
        let name = request.get_ref().name.clone();
        let user = auth.user(&name).ok_or_else(|| refused(AuthError::UserNotFound))?;
        let password = match user.no_password {
            true => Bytes::new(),
            false => self
                .new_password(request.get_ref())
                .await?
                .ok_or_else(|| refused(AuthError::NoPasswordUser))?,
        };
        let change = AuthChange::UserChangePassword { name, password };
        let header = self.change(&request, change).await?;
        Ok(Response::new(pb::AuthUserChangePasswordResponse { header }))
    }

    async fn user_grant_role(
        &self,
        request: Request<pb::AuthUserGrantRoleRequest>,
    ) -> Reply<pb::AuthUserGrantRoleResponse> {
        let pb::AuthUserGrantRoleRequest { user, role } = request.get_ref().clone();
        let header = self.change(&request, AuthChange::UserGrantRole { user, role }).await?;
        Ok(Response::new(pb::AuthUserGrantRoleResponse { header }))
    }

    async fn user_revoke_role(
        &self,
        request: Request<pb::AuthUserRevokeRoleRequest>,
    ) -> Reply<pb::AuthUserRevokeRoleResponse> {
        let pb::AuthUserRevokeRoleRequest { name: user, role } = request.get_ref().clone();
        let header = self.change(&request, AuthChange::UserRevokeRole { user, role }).await?;
        Ok(Response::new(pb::AuthUserRevokeRoleResponse { header }))
    }

    async fn role_add(
        &self,
        request: Request<pb::AuthRoleAddRequest>,
    ) -> Reply<pb::AuthRoleAddResponse> {
        let change = AuthChange::RoleAdd { name: request.get_ref().name.clone() };
        let header = self.change(&request, change).await?;
        Ok(Response::new(pb::AuthRoleAddResponse { header }))
    }

    async fn role_get(
        &self,
        request: Request<pb::AuthRoleGetRequest>,
    ) -> Reply<pb::AuthRoleGetResponse> {
        let name = &request.get_ref().role;
        let check = |auth: &AuthState, caller: &Caller| auth.check_about_role(caller, name);
        let (auth, header) = self.about(&request, check).await?;
        let role = auth.role(name).ok_or_else(|| refused(AuthError::RoleNotFound))?;
        let everything = Permission::new(Access::ReadWrite, KeyRange::From(Bytes::new()));
        let perm = match name == ROOT {
            true => vec![wire_permission(&everything)],
            false => role.permissions.iter().map(wire_permission).collect(),
        };
        Ok(Response::new(pb::AuthRoleGetResponse { header, perm }))
    }

    async fn role_list(
        &self,
        request: Request<pb::AuthRoleListRequest>,
    ) -> Reply<pb::AuthRoleListResponse> {
        let (auth, header) = self.about(&request, AuthState::check_root).await?;
        let roles = auth.roles().map(|(name, _)| name.to_owned()).collect();
        Ok(Response::new(pb::AuthRoleListResponse { header, roles }))
    }

    async fn role_delete(
        &self,
        request: Request<pb::AuthRoleDeleteRequest>,
    ) -> Reply<pb::AuthRoleDeleteResponse> {
        let change = AuthChange::RoleDelete { name: request.get_ref().role.clone() };
        let header = self.change(&request, change).await?;
        Ok(Response::new(pb::AuthRoleDeleteResponse { header }))
    }

    async fn role_grant_permission(
        &self,
        request: Request<pb::AuthRoleGrantPermissionRequest>,
    ) -> Reply<pb::AuthRoleGrantPermissionResponse> {
        self.0.require_root(&request).await?;
        let pb::AuthRoleGrantPermissionRequest { name: role, perm } = request.get_ref().clone();
        let perm = perm.ok_or_else(|| refused(AuthError::PermissionNotGiven))?;
        let change = AuthChange::RoleGrant { role, permission: permission(perm)? };
        let header = self.change(&request, change).await?;
        Ok(Response::new(pb::AuthRoleGrantPermissionResponse { header }))
    }

    async fn role_revoke_permission(
        &self,
        request: Request<pb::AuthRoleRevokePermissionRequest>,
    ) -> Reply<pb::AuthRoleRevokePermissionResponse> {
        let pb::AuthRoleRevokePermissionRequest { role, key, range_end } =
            request.get_ref().clone();
        let change = AuthChange::RoleRevoke { role, range: key_range(key, range_end) };
        let header = self.change(&request, change).await?;
        Ok(Response::new(pb::AuthRoleRevokePermissionResponse { header }))
    }
}
