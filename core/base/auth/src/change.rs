//! Changes of users and roles, and their effects.

use crate::{Permission, ROOT};
use bytes::Bytes;
use quorate_store::KeyRange;

/// One change, as a log entry carries it. Passwords are already hashed: this module never sees
/// plain text.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AuthChange {
    /// Enables authentication: requests are checked from now on.
    Enable,
    /// Disables authentication: requests are no longer checked, and all tokens are revoked.
    Disable,
    /// Adds a user.
    UserAdd {
        /// Its name.
        name: String,
        /// The hash of its password.
        password: Bytes,
        /// The user has no password; `password` is ignored.
        no_password: bool,
    },
    /// Removes a user and revokes its tokens.
    UserDelete {
        /// Its name.
        name: String,
    },
    /// Replaces a user's password and revokes its tokens.
    UserChangePassword {
        /// The user.
        name: String,
        /// The hash of the new password.
        password: Bytes,
    },
    /// Gives a user a role.
    UserGrantRole {
        /// The user.
        user: String,
        /// The role.
        role: String,
    },
    /// Takes a role from a user.
    UserRevokeRole {
        /// The user.
        user: String,
        /// The role.
        role: String,
    },
    /// Adds a role without permissions.
    RoleAdd {
        /// Its name.
        name: String,
    },
    /// Removes a role, also from its users.
    RoleDelete {
        /// Its name.
        name: String,
    },
    /// Adds a permission to a role, or changes the access of one that has the same range.
    RoleGrant {
        /// The role.
        role: String,
        /// The permission.
        permission: Permission,
    },
    /// Takes the permission on exactly this range from a role.
    RoleRevoke {
        /// The role.
        role: String,
        /// The range.
        range: KeyRange,
    },
    /// A user has presented its password: gives it a token that every member knows.
    SignIn {
        /// The user.
        user: String,
        /// The revision of users and roles at which the password was checked.
        revision: u64,
        /// The secret part of the token, see [`crate::token_prefix`].
        prefix: String,
    },
}

impl AuthChange {
    /// Adds a user with a hashed password.
    pub fn add_user(name: impl Into<String>, password: impl Into<Bytes>) -> Self {
        Self::UserAdd { name: name.into(), password: password.into(), no_password: false }
    }

    /// Gives a user a role.
    pub fn grant_role(user: impl Into<String>, role: impl Into<String>) -> Self {
        Self::UserGrantRole { user: user.into(), role: role.into() }
    }

    /// Adds a role.
    pub fn add_role(name: impl Into<String>) -> Self {
        Self::RoleAdd { name: name.into() }
    }

    /// Adds a permission to a role.
    pub fn grant(role: impl Into<String>, permission: Permission) -> Self {
        Self::RoleGrant { role: role.into(), permission }
    }

    /// Whether the change would leave no superuser while authentication is enabled.
    pub(crate) fn removes_root(&self) -> bool {
        match self {
            Self::UserDelete { name } | Self::RoleDelete { name } => name == ROOT,
            Self::UserRevokeRole { user, role } => user == ROOT && role == ROOT,
            _ => false,
        }
    }
}

/// The effects of a change, for code that stores users and roles or keeps tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changed {
    /// Whether anything changed, including the revision and whether authentication is enabled.
    pub any: bool,
    /// Users that were added, changed or removed.
    pub users: Vec<String>,
    /// Roles that were added, changed or removed.
    pub roles: Vec<String>,
    /// What happens to tokens.
    pub tokens: Option<TokenChange>,
}

/// A change of tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenChange {
    /// The user gets a token with this secret part.
    Assign {
        /// The user.
        user: String,
        /// The secret part.
        prefix: String,
    },
    /// The tokens of a user are revoked.
    Revoke {
        /// The user.
        user: String,
    },
    /// All tokens are revoked.
    Clear,
}
