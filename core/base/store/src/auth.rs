//! Errors of authentication and of users, roles and permissions.
//!
//! The texts are etcd's, because its clients compare them.

use thiserror::Error;

/// Why a request was refused. It had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Error)]
#[non_exhaustive]
pub enum AuthError {
    /// Authentication cannot be switched on without a user `root`.
    #[error("root user does not exist")]
    RootUserMissing,
    /// Authentication cannot be switched on while `root` lacks the role `root`.
    #[error("root user does not have root role")]
    RootRoleMissing,
    /// A user of this name exists.
    #[error("user name already exists")]
    UserExists,
    /// No user is named, or the request carries no identity at all.
    #[error("user name is empty")]
    UserEmpty,
    /// There is no such user.
    #[error("user name not found")]
    UserNotFound,
    /// A role of this name exists.
    #[error("role name already exists")]
    RoleExists,
    /// There is no such role.
    #[error("role name not found")]
    RoleNotFound,
    /// No role is named.
    #[error("role name is empty")]
    RoleEmpty,
    /// Unknown user or wrong password. Which of the two is not disclosed.
    #[error("authentication failed, invalid user ID or password")]
    Failed,
    /// A password was given for a user that has none, or it is not readable.
    #[error("authentication failed, password was given for no password user")]
    NoPasswordUser,
    /// A grant has no permission.
    #[error("permission not given")]
    PermissionNotGiven,
    /// The user may not do this.
    #[error("permission denied")]
    PermissionDenied,
    /// The user does not have the role that is to be taken from it.
    #[error("role is not granted to the user")]
    RoleNotGranted,
    /// The role does not have the permission that is to be taken from it.
    #[error("permission is not granted to the role")]
    PermissionNotGranted,
    /// Authentication is switched off.
    #[error("authentication is not enabled")]
    NotEnabled,
    /// The token is unknown, has expired, or has no valid signature.
    #[error("invalid auth token")]
    InvalidToken,
    /// The change would leave the cluster without `root`, or a permission has an empty range.
    #[error("invalid auth management")]
    InvalidManagement,
    /// Users or roles have changed since the identity was established: authenticate again.
    #[error("revision of auth store is old")]
    OldRevision,
}

impl AuthError {
    /// All errors, in the order of their numbers on the wire. New ones are added at the end.
    pub const ALL: [Self; 18] = [
        Self::RootUserMissing,
        Self::RootRoleMissing,
        Self::UserExists,
        Self::UserEmpty,
        Self::UserNotFound,
        Self::RoleExists,
        Self::RoleNotFound,
        Self::RoleEmpty,
        Self::Failed,
        Self::NoPasswordUser,
        Self::PermissionNotGiven,
        Self::PermissionDenied,
        Self::RoleNotGranted,
        Self::PermissionNotGranted,
        Self::NotEnabled,
        Self::InvalidToken,
        Self::InvalidManagement,
        Self::OldRevision,
    ];
}
