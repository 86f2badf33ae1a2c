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
//! | 7 | the sessions, idempotency keys, tombstones and checks of indexes that state machines keep |
//!
//! Every member supports [`OLDEST_VERSION`], so nothing waits for that version, and the first leader
//! of a cluster commits it at once. Still, a state gets it only from the log: effects name the last
//! write to the machines' keys, and all members must begin to record that write at the same entry.
//!
//! Invariants: the cluster version never decreases, and a program that does not support it does not
//! open the state.

use std::sync::OnceLock;

/// The oldest format of commands, and the format of all replies.
pub(crate) const FIRST: u8 = 1;

/// The version of an empty state, and the least that an opened state has; see [`crate::db::migration`].
pub(crate) const INITIAL: u8 = 5;

/// The version from which the log may have the effects of a [`crate::LeaderMachine`].
pub(crate) const EFFECTS: u8 = 6;

/// The newest version.
pub(crate) const NEWEST: u8 = 7;

/// The version that every member of a cluster must support.
pub const OLDEST_VERSION: u8 = 6;

/// Environment variable that limits the members of this process, and so the cluster, to an older
/// version.
const VERSION_VARIABLE: &str = "QUORATE_CLUSTER_VERSION";

/// The newest version that members in this process support. Set the environment variable
/// `QUORATE_CLUSTER_VERSION` to the version of the previous release to keep a downgrade possible.
/// With a value that is no number or is below [`OLDEST_VERSION`], no state can be opened.
#[must_use]
pub fn supported_version() -> u8 {
    version_limit().as_ref().map_or(OLDEST_VERSION, |version| *version)
}

/// The variable's value, if it asks for a version that this release cannot keep to.
pub(crate) fn refused_version_limit() -> Option<String> {
    version_limit().clone().err()
}

fn version_limit() -> &'static Result<u8, String> {
    static LIMIT: OnceLock<Result<u8, String>> = OnceLock::new();
    LIMIT.get_or_init(|| {
        parse_version_limit(
            &std::env::var_os(VERSION_VARIABLE).unwrap_or_default().to_string_lossy(),
        )
    })
}

/// The version, or else the text that is refused.
fn parse_version_limit(text: &str) -> Result<u8, String> {
    match text.trim() {
        "" => Ok(NEWEST),
        text => match text.parse::<u64>() {
            Ok(version) if version >= OLDEST_VERSION.into() => {
                Ok(u8::try_from(version).unwrap_or(NEWEST).min(NEWEST))
            }
            _ => Err(text.to_owned()),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_can_be_pinned_only_to_supported_versions() {
        for (text, version) in [("", NEWEST), (" ", NEWEST), (" 6\n", 6), ("999", NEWEST)] {
            assert_eq!(parse_version_limit(text), Ok(version), "{text:?}");
        }
        for text in ["0", "5", "0.5.0"] {
            assert_eq!(parse_version_limit(text), Err(text.to_owned()));
        }
    }
}
