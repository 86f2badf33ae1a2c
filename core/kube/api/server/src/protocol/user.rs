//! Users.

use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// The user of requests without credentials.
const ANONYMOUS: &str = "system:anonymous";
/// The group of all authenticated users.
const AUTHENTICATED: &str = "system:authenticated";
/// The group of `system:anonymous`.
const UNAUTHENTICATED: &str = "system:unauthenticated";
/// The group of users with all permissions.
const MASTERS: &str = "system:masters";
/// The group of all service accounts.
const ACCOUNTS: &str = "system:serviceaccounts";
/// Prefix of the user names of service accounts.
const ACCOUNT: &str = "system:serviceaccount";

/// A user. The fields are those of Kubernetes' `UserInfo`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    /// Unique name.
    pub name: String,
    /// Unique identifier that is never reused; empty if there is none.
    pub uid: String,
    /// Groups.
    pub groups: Vec<String>,
    /// Further attributes from the authenticator.
    pub extra: BTreeMap<String, Vec<String>>,
}

impl User {
    /// A user without groups.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), ..Self::default() }
    }

    /// The same user with one more group.
    #[must_use]
    pub fn with_group(mut self, group: impl Into<String>) -> Self {
        self.groups.push(group.into());
        self
    }

    /// The administrator: `system:admin`, a member of `system:masters`.
    #[must_use]
    pub fn admin() -> Self {
        Self::new("system:admin").with_group(MASTERS).with_group(AUTHENTICATED)
    }

    /// The anonymous user.
    #[must_use]
    pub fn anonymous() -> Self {
        Self::new(ANONYMOUS).with_group(UNAUTHENTICATED)
    }

    /// A service account, without a uid.
    #[must_use]
    pub fn service_account(namespace: &str, name: &str) -> Self {
        let user = Self::new(format!("{ACCOUNT}:{namespace}:{name}"));
        user.with_group(ACCOUNTS).with_group(format!("{ACCOUNTS}:{namespace}"))
    }

    /// Whether the user is a member of a group.
    #[must_use]
    pub fn is_in(&self, group: &str) -> bool {
        self.groups.iter().any(|own| own == group)
    }

    /// Whether the user has all permissions.
    #[must_use]
    pub fn is_master(&self) -> bool {
        self.is_in(MASTERS)
    }

    /// Namespace and name of the service account, if the user is one.
    pub(crate) fn as_service_account(&self) -> Option<(&str, &str)> {
        let (namespace, name) =
            self.name.strip_prefix(ACCOUNT)?.strip_prefix(':')?.split_once(':')?;
        (!namespace.is_empty() && !name.is_empty() && !name.contains(':'))
            .then_some((namespace, name))
    }

    /// Adds the group of authenticated users, except for the anonymous one.
    pub(crate) fn authenticated(&mut self) {
        let group = if self.name == ANONYMOUS { UNAUTHENTICATED } else { AUTHENTICATED };
        if !self.is_in(AUTHENTICATED) && !self.is_in(UNAUTHENTICATED) {
            self.groups.push(group.to_owned());
        }
    }

    /// The user as reviews report it.
    pub(crate) fn info(&self) -> Value {
        let mut info = Map::new();
        info.insert("username".to_owned(), json!(self.name));
        if !self.uid.is_empty() {
            info.insert("uid".to_owned(), json!(self.uid));
        }
        if !self.groups.is_empty() {
            info.insert("groups".to_owned(), json!(self.groups));
        }
        if !self.extra.is_empty() {
            info.insert("extra".to_owned(), json!(self.extra));
        }
        Value::Object(info)
    }
}
