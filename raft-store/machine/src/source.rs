//! What a command reads from, and what it returns to be written.

use crate::growth::Room;
use crate::pace::MachineTime;
use crate::span::{Direction, Span, prefixed};
use bytes::Bytes;
use quorate_seams::WallTime;
use quorate_types::Revision;
use quorate_types::limits::DEFAULT_QUOTA_BYTES;
use std::collections::BTreeMap;

/// The changes of a command, by key in the store; `None` deletes.
pub(crate) type Writes = BTreeMap<Bytes, Option<Bytes>>;

/// Followed by the reason, this stands for a row that a source cannot decrypt. No encoded value
/// begins with it.
pub(crate) const UNDECRYPTABLE: &[u8] = b"\xffundecryptable:";

/// The keys of the store just before a command. If a read fails it returns nothing, and whoever
/// made the source discards the command's effects.
pub(crate) trait Source {
    fn get(&self, key: &[u8]) -> Option<Bytes>;

    /// The first keys of a span in a direction. The span is not empty, and the limit is not zero.
    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Vec<(Bytes, Bytes)>;

    /// The first keys with a prefix.
    fn first(&self, prefix: &str, limit: usize) -> Vec<(Bytes, Bytes)> {
        self.scan(&prefixed(prefix.to_owned().into()), Direction::Ascending, limit)
    }

    /// The create revision of a fence's subject; [`Revision::NONE`] if the source does not have it.
    fn create_revision(&self, _key: &[u8]) -> Revision {
        Revision::NONE
    }

    /// The revision at which one of the machine's keys was written. For a recent write it may be
    /// [`Source::revision`] instead.
    fn mod_revision(&self, _key: &[u8]) -> Revision {
        self.revision()
    }

    /// The leader's time; `None` for a command that is in the log, see [`crate::replay`].
    fn wall_time(&self) -> Option<WallTime>;

    /// The time of a command that finds `stored` under a key. It goes on only on the leader.
    fn time_after(&self, _key: &[u8], stored: MachineTime) -> MachineTime {
        stored
    }

    fn runs_on_leader(&self) -> bool {
        self.wall_time().is_some()
    }

    fn revision(&self) -> Revision;

    /// Whether other writes may come between [`Source::revision`] and the command.
    fn revision_is_lower_bound(&self) -> bool {
        false
    }

    /// Whether the store has reached its quota.
    fn is_full(&self) -> bool {
        false
    }

    /// What the store still takes.
    fn room(&self) -> Room {
        Room::Plenty
    }

    /// From now on, [`Room::Reserve`] counts as [`Room::Plenty`].
    fn use_reserve(&self) {}

    /// The store's quota, divided by the number of its machines.
    fn quota_share(&self) -> u64 {
        DEFAULT_QUOTA_BYTES
    }

    /// Notes that this release cannot decode something that an earlier one may have.
    fn report_unreadable(&self, _reason: &str) {}
}
