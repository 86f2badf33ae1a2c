//! Users, roles and their permissions.

use bytes::Bytes;
use quorate_store::KeyRange;

/// A kind of access to keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Access {
    /// Read, watch and compare.
    Read,
    /// Put and delete.
    Write,
    /// Both.
    ReadWrite,
}

impl Access {
    pub(crate) fn reads(self) -> bool {
        matches!(self, Self::Read | Self::ReadWrite)
    }

    pub(crate) fn writes(self) -> bool {
        matches!(self, Self::Write | Self::ReadWrite)
    }
}

/// Access to a range of keys.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Permission {
    /// The kind of access.
    pub access: Access,
    /// The keys.
    pub range: KeyRange,
}

impl Permission {
    /// Grants this access to a range.
    #[must_use]
    pub fn new(access: Access, range: KeyRange) -> Self {
        Self { access, range }
    }

    /// Whether the range contains at least one key; etcd grants no other.
    pub(crate) fn is_valid(&self) -> bool {
        match &self.range {
            KeyRange::Key(key) | KeyRange::From(key) => !key.is_empty(),
            KeyRange::Span(start, end) => !start.is_empty() && start < end,
        }
    }
}

/// A user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    /// The bcrypt hash of the password, as text; empty if there is none.
    pub password: Bytes,
    /// The user cannot sign in with a password, only with a certificate.
    pub no_password: bool,
    /// The names of its roles, sorted. A name without a role permits nothing.
    pub roles: Vec<String>,
}

impl User {
    pub(crate) fn has(&self, role: &str) -> bool {
        self.roles.binary_search_by(|own| own.as_str().cmp(role)).is_ok()
    }
}

/// A role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Role {
    /// The permissions of the role, ordered by the first key of each range.
    pub permissions: Vec<Permission>,
}
