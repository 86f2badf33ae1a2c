//! A timer without its types, and how its deadlines are stored.
//!
//! Invariant: each deadline is stored twice, under its key and in a queue that is sorted by time.
//! Each timer has its own queue, so a release passes over timers that it does not know.

use super::Keyed;
use crate::draft::Draft;
use crate::keys::Keys;
use crate::overlay::Overlay;
use crate::reset::{Deadline, Origin};
use crate::source::Source;
use crate::tables::Keyspace;
use crate::time::Timestamp;
use crate::wire::{self, Kind, Outcome};
use crate::{State, StateMachine, Timer};
use bytes::{Buf, Bytes};
use quorate_codec::Key;
use std::sync::Arc;

pub(crate) struct DeclaredTimer {
    pub(crate) name: &'static str,
    /// The deadline of each key.
    pub(crate) deadlines: Keyspace,
    pub(crate) keyed: Keyed,
    /// For each deadline and key, how often its command has failed.
    queue: Keyspace,
    describe: fn(&Keyspace, &[u8]) -> String,
    fire: Box<Fire>,
}

type Fire = dyn Fn(&DeclaredTimer, &Draft<'_>, &[u8]) -> Result<(), Outcome> + Send + Sync;

/// An entry of a timer's queue.
pub(crate) struct Due {
    pub(crate) deadline: Timestamp,
    /// Its key in [`DeclaredTimer::deadlines`].
    pub(crate) key: Bytes,
    pub(crate) failures: u32,
}

impl DeclaredTimer {
    pub(super) fn new<M: StateMachine, K: Key>(
        keys: &Keys,
        timer: Timer<K>,
        machine: Arc<M>,
        command: impl Fn(K) -> M::Command + Send + Sync + 'static,
    ) -> Self {
        Self {
            name: timer.name(),
            deadlines: Keyspace::typed(keys.deadlines(timer.name())),
            keyed: Keyed::timer::<K>(keys, timer.name()),
            queue: Keyspace::typed(keys.timer_queue(timer.name())),
            describe: Keyspace::describe::<K>,
            fire: Box::new(move |this, draft, key| {
                let command = command(this.deadlines.decode(key)?);
                let since = wire::since::<M>(&command);
                if since > draft.version {
                    let reason = format!("its command needs version {since}, which is not active");
                    return Err(Outcome::new(Kind::NotReady, reason));
                }
                match machine.apply(&mut State::new(draft), command) {
                    Ok(_) => Ok(()),
                    Err(_) => Err(Outcome::new(Kind::Rejection, "")),
                }
            }),
        }
    }

    pub(crate) fn deadline(overlay: &Overlay<'_>, key: &[u8]) -> Option<Deadline> {
        Deadline::decode(overlay.get(key)?)
    }

    pub(crate) fn set(
        &self,
        draft: &Draft<'_>,
        key: &Bytes,
        deadline: Timestamp,
        origin: Origin,
        failures: u32,
    ) {
        let overlay = &draft.overlay;
        self.cancel(overlay, key);
        let stored = Deadline { time: deadline, origin: Some(origin) };
        overlay.write(key.clone(), Some(stored.encode()));
        let failures = Bytes::copy_from_slice(&failures.to_be_bytes());
        overlay.write(self.queue_key(deadline, key), Some(failures));
    }

    /// Returns whether the key had a deadline.
    pub(crate) fn cancel(&self, overlay: &Overlay<'_>, key: &Bytes) -> bool {
        let Some(deadline) = Self::deadline(overlay, key) else { return false };
        self.remove(overlay, key, deadline.time);
        true
    }

    pub(crate) fn remove(&self, overlay: &Overlay<'_>, key: &Bytes, deadline: Timestamp) {
        overlay.write(key.clone(), None);
        overlay.write(self.queue_key(deadline, key), None);
    }

    pub(crate) fn earliest(&self, overlay: &Overlay<'_>) -> Option<Due> {
        overlay.range(self.queue.all()).find_map(|(entry, mut failures)| {
            Some(Due {
                deadline: self.queued_at(&entry)?,
                key: self.deadlines.absolute(&self.queue.relative(&entry)[Timestamp::BYTES..]),
                failures: failures.try_get_u32().unwrap_or(0),
            })
        })
    }

    /// The deadline in a key of the store, if that belongs to this timer's queue.
    pub(crate) fn queued_at(&self, entry: &[u8]) -> Option<Timestamp> {
        Timestamp::read(entry.strip_prefix(&self.queue.prefix[..])?)
    }

    /// Runs the command of a key. A rejection counts as a failure.
    pub(crate) fn fire(&self, draft: &Draft<'_>, key: &[u8]) -> Result<(), Outcome> {
        (self.fire)(self, draft, key)
    }

    /// A key as a message shows it.
    pub(crate) fn describe(&self, key: &[u8]) -> String {
        (self.describe)(&self.deadlines, key)
    }

    fn queue_key(&self, deadline: Timestamp, key: &[u8]) -> Bytes {
        [&self.queue.prefix, &deadline.to_bytes(), self.deadlines.relative(key)].concat().into()
    }
}
