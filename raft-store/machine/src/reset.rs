//! What is stored for a reset of a machine's time, and which deadlines it moves.
//!
//! A reset sets the time back at once, and then visits the deadlines in steps, between which other
//! commands run.
//!
//! Invariant: a reset moves a deadline at most once, and none that was set after it began. Each
//! deadline says how many resets preceded it. One that release 0.4.0 has set is judged by its revision.

use crate::keys::Keys;
use crate::source::Source;
use crate::time::Timestamp;
use bytes::{Buf, BufMut, Bytes};
use quorate_types::Revision;
use std::time::Duration;

/// A deadline of an earlier release that may or may not stem from the wrong time is moved if it is nearer to that time than
/// the difference divided by this. A fixed date falls there only by chance.
const NEAR: u32 = 10;

/// The latest reset of a machine.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reset {
    /// How many there have been, including this one.
    pub(crate) count: u32,
    /// When the time was found to be ahead, by the wall clock. Later times were wrong.
    pub(crate) since: Timestamp,
    pub(crate) from: Timestamp,
    pub(crate) to: Timestamp,
    /// The time was certainly wrong from this revision on,
    pub(crate) first_revision: Revision,
    /// and up to this one.
    pub(crate) last_revision: Revision,
    /// The key from which on deadlines have yet to be visited; empty if none have.
    pub(crate) cursor: Bytes,
}

/// A deadline as it is stored under its key. Release 0.4.0 has stored only its first field.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    pub(crate) time: Timestamp,
    pub(crate) origin: Option<Origin>,
}

/// The command that has set a deadline.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Origin {
    pub(crate) time: Timestamp,
    /// How many resets had begun.
    pub(crate) resets: u32,
    /// Whether the deadline was counted from the time. Release 0.5 has set this whenever the command had read the time.
    pub(crate) is_delay: bool,
}

impl Reset {
    /// The default if there has been none.
    pub(crate) fn read(source: &dyn Source, keys: &Keys) -> Self {
        source.get(&keys.reset).and_then(Self::decode).unwrap_or_default()
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut bytes = self.count.to_be_bytes().to_vec();
        bytes.extend([self.since, self.from, self.to].map(Timestamp::to_bytes).concat());
        bytes.put_i64(self.first_revision.0);
        bytes.put_i64(self.last_revision.0);
        bytes.put_slice(&self.cursor);
        bytes.into()
    }

    pub(crate) fn is_running(&self) -> bool {
        !self.cursor.is_empty()
    }

    pub(crate) fn difference(&self) -> Duration {
        self.from - self.to
    }

    /// What the deadline under a key becomes; `None` if it stays.
    pub(crate) fn moved(&self, source: &dyn Source, key: &[u8], old: Deadline) -> Option<Deadline> {
        if !self.is_running() || !self.stems_from_wrong_time(source, key, old) {
            return None;
        }
        let origin = Origin { time: self.to, resets: self.count, is_delay: false };
        Some(Deadline { time: old.time.before(self.difference()), origin: Some(origin) })
    }

    fn stems_from_wrong_time(&self, source: &dyn Source, key: &[u8], deadline: Deadline) -> bool {
        let distance = (deadline.time - self.from).max(self.from - deadline.time);
        let is_near = distance <= self.difference() / NEAR;
        let Some(origin) = deadline.origin else {
            let written = source.mod_revision(key);
            return written <= self.last_revision && (written >= self.first_revision || is_near);
        };
        let was_set_meanwhile =
            origin.resets.wrapping_add(1) == self.count && origin.time > self.since;
        was_set_meanwhile && (origin.is_delay || is_near)
    }

    fn decode(mut bytes: Bytes) -> Option<Self> {
        let count = bytes.try_get_u32().ok()?;
        let since = Timestamp::take(&mut bytes)?;
        let from = Timestamp::take(&mut bytes)?;
        let to = Timestamp::take(&mut bytes)?;
        let first_revision = Revision(bytes.try_get_i64().ok()?);
        let last_revision = Revision(bytes.try_get_i64().ok()?);
        Some(Self { count, since, from, to, first_revision, last_revision, cursor: bytes })
    }
}

impl Deadline {
    pub(crate) fn decode(mut bytes: Bytes) -> Option<Self> {
        let time = Timestamp::take(&mut bytes)?;
        Some(Self { time, origin: Origin::decode(bytes) })
    }

    pub(crate) fn encode(self) -> Bytes {
        let mut bytes = self.time.to_bytes().to_vec();
        if let Some(origin) = self.origin {
            bytes.put_slice(&origin.time.to_bytes());
            bytes.put_u32(origin.resets);
            bytes.put_u8(origin.is_delay.into());
        }
        bytes.into()
    }
}

impl Origin {
    /// That of a fixed date. No wrong time is this early, so no reset moves the date.
    pub(crate) const DATE: Self = Self { time: Timestamp::EPOCH, resets: 0, is_delay: false };

    fn decode(mut bytes: Bytes) -> Option<Self> {
        let time = Timestamp::take(&mut bytes)?;
        let resets = bytes.try_get_u32().ok()?;
        Some(Self { time, resets, is_delay: bytes.try_get_u8().ok()? != 0 })
    }
}
