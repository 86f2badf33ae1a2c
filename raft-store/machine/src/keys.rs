//! Where machines and their versions are stored.

/// The prefix of [`ACTIVE`] and [`MEMBERS`].
pub(crate) const VERSIONS: &str = "/quorate/machine-versions/";
/// Followed by a machine's name: its active version.
pub(crate) const ACTIVE: &str = "/quorate/machine-versions/active/";
/// Followed by a member's id in hexadecimal: the versions that it supports, by name.
pub(crate) const MEMBERS: &str = "/quorate/machine-versions/members/";

/// The keys of one machine.
#[derive(Debug)]
pub(crate) struct Keys {
    /// The key of its active version.
    pub(crate) active: String,
    /// The prefix of everything that its commands write.
    pub(crate) root: String,
    /// The prefix of its state.
    pub(crate) state: String,
}

impl Keys {
    pub(crate) fn of(name: &str) -> Self {
        let root = format!("/quorate/machines/{name}/");
        Self { active: format!("{ACTIVE}{name}"), state: format!("{root}state/"), root }
    }
}
