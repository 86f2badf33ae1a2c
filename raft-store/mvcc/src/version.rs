//! The cluster version: one number for all formats that members write for each other, so that a new
//! format is used only once every member can read it.
//!
//! Members report the version that they support. The leader commits the lowest of these versions
//! ([`crate::begin_version`]), and the state stores it ([`crate::Mvcc::version`]). From then on, members
//! may use what is new in that version.
//!
//! | version | added |
//! |---|---|
//! | 3 | the first release, whose members report no version |
//! | 4 | the cluster version itself |
//! | 5 | a state, and so a snapshot, has each value only in its history |
//! | 6 | the effects of a state machine's command, in place of the command; the alarm CORRUPT |
//!
//! Invariants: the cluster version never decreases, and a program that does not support it does not
//! open the state.

use std::sync::OnceLock;

/// The version that every release can read.
pub(crate) const FIRST: u8 = 1;

/// The version from which the log may have the effects of a [`crate::LeaderMachine`].
pub(crate) const EFFECTS: u8 = 6;

/// The newest version.
pub(crate) const NEWEST: u8 = 6;

/// The version of a cluster that has never raised it, and of members that report none.
pub const FIRST_RELEASE: u8 = 3;

/// Environment variable that limits the members of this process, and so the cluster, to an older
/// version.
const VERSION_VARIABLE: &str = "QUORATE_CLUSTER_VERSION";

/// The newest version that members in this process support. Set the environment variable
/// `QUORATE_CLUSTER_VERSION` to an older version to keep a downgrade to that release possible:
/// members then act as members of that release. A value that is not a number stands for the first
/// release.
#[must_use]
pub fn supported_version() -> u8 {
    static MAX_VERSION: OnceLock<u8> = OnceLock::new();
    *MAX_VERSION.get_or_init(|| {
        parse_version_limit(
            &std::env::var_os(VERSION_VARIABLE).unwrap_or_default().to_string_lossy(),
        )
    })
}

fn parse_version_limit(text: &str) -> u8 {
    match text.trim() {
        "" => NEWEST,
        text => {
            let version = text.parse().unwrap_or(u64::from(FIRST_RELEASE));
            u8::try_from(version).unwrap_or(NEWEST).clamp(FIRST_RELEASE, NEWEST)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_can_be_pinned_only_to_known_versions() {
        for (text, version) in [
            ("", NEWEST),
            (" ", NEWEST),
            ("3", 3),
            (" 4\n", 4),
            ("0", FIRST_RELEASE),
            ("999", NEWEST),
            ("0.1.0", FIRST_RELEASE),
        ] {
            assert_eq!(parse_version_limit(text), version, "{text:?}");
        }
    }
}
