//! The identity behind a request.

/// The user that makes a request, and the revision at which its identity was established. The
/// listener authenticates; permissions are checked where the request takes effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Caller {
    user: String,
    revision: u64,
}

impl Caller {
    /// A user whose identity was established at this revision of users and roles.
    pub fn new(user: impl Into<String>, revision: u64) -> Self {
        Self { user: user.into(), revision }
    }

    /// A caller that has not authenticated. It may do only what everybody may.
    #[must_use]
    pub fn anonymous() -> Self {
        Self::default()
    }

    /// The user's name; empty for an anonymous caller.
    #[must_use]
    pub fn user(&self) -> &str {
        &self.user
    }

    /// Revision of users and roles at which the identity was established; 0 for an anonymous caller.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Whether the caller has not authenticated.
    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        self.user.is_empty()
    }
}
