//! Durable timers, as a command sets and cancels them.

use crate::AsKey;
use crate::draft::Draft;
use crate::keys::assert_name;
use crate::reset::{Origin, Reset};
use crate::schema::{Access, DeclaredTimer};
use crate::time::Timestamp;
use bytes::Bytes;
use quorate_codec::Key;
use std::fmt;
use std::marker::PhantomData;
use std::time::{Duration, SystemTime};

/// The name of a durable timer, which has at most one deadline for each key of type `K`.
///
/// [`crate::Schema::timer`] says which command runs when a deadline has passed, and
/// [`crate::State::timer`] sets deadlines. They are part of the state, so they survive restarts and
/// elections.
pub struct Timer<K> {
    name: &'static str,
    key: PhantomData<fn() -> K>,
}

/// A timer that a command has opened with [`crate::State::timer`].
pub struct TimerHandle<'a, K> {
    draft: &'a Draft<'a>,
    timer: Timer<K>,
    /// `None` if the schema lacks the timer, which has failed the command.
    declared: Option<&'a DeclaredTimer>,
}

impl<K> Timer<K> {
    /// The timer with this name.
    ///
    /// # Panics
    /// As [`crate::Table::new`].
    #[must_use]
    pub const fn new(name: &'static str) -> Self
    where
        K: Key,
    {
        assert_name(name);
        Self { name, key: PhantomData }
    }

    /// Its name.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        self.name
    }
}

impl<'a, K: Key> TimerHandle<'a, K> {
    /// Sets or moves the deadline of a key to a delay from now, rounded up to a millisecond. If the machine's time is wrong,
    /// a [reset](crate::Client::reset_time) moves the deadline along, so that the delay stays the same.
    #[doc(alias = "set")]
    pub fn set_after(&self, key: &(impl AsKey<K> + ?Sized), delay: Duration) {
        self.set_deadline(key, self.draft.now() + delay, self.draft.origin());
    }

    /// Sets or moves the deadline of a key to a date, rounded up to a millisecond. No reset of the time moves a date. One in
    /// the past counts as now.
    #[doc(alias = "set")]
    pub fn set_at(&self, key: &(impl AsKey<K> + ?Sized), date: SystemTime) {
        let deadline = Timestamp::ceiling(date);
        // A timer that sets itself to a time in the past would otherwise starve all others.
        if deadline < self.draft.time() {
            return self.set_after(key, Duration::ZERO);
        }
        self.set_deadline(key, deadline, Origin::DATE);
    }

    fn set_deadline(&self, key: &(impl AsKey<K> + ?Sized), deadline: Timestamp, origin: Origin) {
        if let Some(timer) = self.declared
            && self.draft.admit_write()
            && self.draft.check(timer.keyed.check(self.draft, Access::Insert)).is_some()
            && let Some(key) = self.draft.check(timer.deadlines.encode_checked(key))
        {
            timer.set(self.draft, &key, deadline, origin, 0);
        }
    }

    /// Removes the deadline of a key, so that its command will not run. Returns whether it had one.
    pub fn cancel(&self, key: &(impl AsKey<K> + ?Sized)) -> bool {
        self.locate(key).is_some_and(|(timer, key)| timer.cancel(&self.draft.overlay, &key))
    }

    /// The deadline of a key. The command that it triggers no longer sees it.
    #[must_use]
    pub fn get(&self, key: &(impl AsKey<K> + ?Sized)) -> Option<SystemTime> {
        let (_, key) = self.locate(key)?;
        let stored = DeclaredTimer::deadline(&self.draft.overlay, &key)?;
        // A reset of the time may not have come to this key yet.
        let reset = Reset::read(&self.draft.overlay, &self.draft.machine.keys);
        let moved = reset.moved(&self.draft.overlay, &key, stored);
        Some(moved.unwrap_or(stored).time.into())
    }

    pub(crate) fn new(draft: &'a Draft<'a>, timer: Timer<K>) -> Self {
        draft.require_leader();
        Self { draft, timer, declared: draft.check(draft.machine.schema.timer(timer.name)) }
    }

    fn locate(&self, key: &(impl AsKey<K> + ?Sized)) -> Option<(&'a DeclaredTimer, Bytes)> {
        let timer = self.declared?;
        self.draft.check(timer.keyed.check(self.draft, Access::Read))?;
        Some((timer, self.draft.check(timer.deadlines.encode(key))?))
    }
}

impl<K> Clone for Timer<K> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<K> Copy for Timer<K> {}

impl<K> fmt::Debug for Timer<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Timer").field(&self.name).finish()
    }
}

impl<K> fmt::Debug for TimerHandle<'_, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TimerHandle").field(&self.timer.name).finish()
    }
}
