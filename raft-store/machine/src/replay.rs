//! What differs for a command that is itself in the log, so that every member runs it. Releases up
//! to 0.3 have logged all commands in that form, and 0.5 does so below cluster version 6.
//!
//! Invariant: the result is the one that the command had when it was logged, down to the text of an
//! error. Other code tells such a command by [`Source::runs_on_leader`].

#[cfg(feature = "raft")]
mod member;

#[cfg(feature = "raft")]
pub(crate) use member::{apply, command_name};

use crate::keys::MEMBERS;
use crate::source::Source;
use crate::versions::{EXACT, READ_BACK};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

/// Whether values and answers that would be read back as others are refused. For a logged command,
/// that depends on the oldest member of its time.
pub(crate) fn is_exact(source: &dyn Source) -> bool {
    source.runs_on_leader() || all_publish(source, EXACT)
}

/// Encodes a value that JSON cannot hold exactly, unless [`is_exact`].
pub(crate) fn inexact_value<T: Serialize + DeserializeOwned>(
    source: &dyn Source,
    value: &T,
) -> serde_json::Result<Vec<u8>> {
    let json = serde_json::to_vec(value)?;
    if all_publish(source, READ_BACK) {
        serde_json::from_slice::<T>(&json)?;
    }
    Ok(json)
}

fn all_publish(source: &dyn Source, mark: &str) -> bool {
    source.first(MEMBERS, usize::MAX).iter().all(|(_, json)| {
        serde_json::from_slice::<BTreeMap<String, u32>>(json).is_ok_and(|it| it.contains_key(mark))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encode::{answer, value};
    use crate::memory::Replica;
    use crate::span::{Direction, Span};
    use bytes::Bytes;
    use quorate_seams::WallTime;
    use quorate_types::Revision;

    /// The keys as a logged command sees them.
    struct Logged(Replica);

    impl Source for Logged {
        fn get(&self, key: &[u8]) -> Option<Bytes> {
            self.0.get(key)
        }

        fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Vec<(Bytes, Bytes)> {
            self.0.scan(span, direction, limit)
        }

        fn wall_time(&self) -> Option<WallTime> {
            None
        }

        fn revision(&self) -> Revision {
            self.0.revision()
        }
    }

    fn beside(oldest: &'static str) -> Replica {
        let mut replica = Replica::default();
        replica.keys.insert(format!("{MEMBERS}1").into(), r#"{"/exact":0,"/read-back":0}"#.into());
        replica.keys.insert(format!("{MEMBERS}2").into(), oldest.into());
        replica
    }

    fn outcomes(source: &dyn Source) -> [String; 3] {
        let infinite = [Some(f64::INFINITY)];
        let all = [
            value(source, &[f64::NAN]),
            value(source, &infinite),
            answer(source, &infinite, false),
        ];
        all.map(|encoded| {
            encoded.map_or_else(|error| error.to_string(), |json| String::from_utf8(json).unwrap())
        })
    }

    #[test]
    fn a_logged_command_refuses_a_value_only_as_the_oldest_member_did() {
        let logged = |oldest| outcomes(&Logged(beside(oldest)));
        let unreadable = "invalid type: null, expected f64 at line 1 column 5";
        let altered = "[0]: Some(inf) would be read back as None";
        let named = format!("[0]: cannot be read back: {unreadable}");
        let exact = [named.as_str(), altered, altered];
        assert_eq!(logged("{}"), ["[null]"; 3]);
        assert_eq!(logged(r#"{"/read-back":0}"#), [unreadable, "[null]", "[null]"]);
        assert_eq!(logged(r#"{"/exact":0,"/read-back":0}"#), exact);
        assert_eq!(outcomes(&beside("{}")), exact, "on the leader");
    }
}
