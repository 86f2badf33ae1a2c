//! Applying entries in two stages: first their effects are computed, then they are written. While
//! one batch is being written, the next one can be computed on top of it.
//!
//! [`Mvcc::apply`] runs both stages one after the other; consensus can run them on two threads.
//!
//! Invariants: readers, watchers and callers see nothing of a batch before it is written. Batches
//! are written in log order, and none that was computed on top of a failed one. At most one batch
//! is computed and not written while the next one is computed.

use super::{Mvcc, Published};
use crate::apply::{Written, invariants};
use crate::auth::AuthEffects;
use crate::db::meta::Meta;
use crate::db::{Batch, View};
use crate::index::Index;
use crate::overlay::Over;
use crate::read::Keyspace;
use crate::replay::ComputedEntry;
use crate::{ApplyEntry, Error, LeaseChange, Outcome, apply};
use quorate_auth::AuthState;
use quorate_seams::bug;
use quorate_store::Event;
use quorate_types::{LogIndex, Revision};
use std::sync::{Arc, MutexGuard, Weak};

/// The base for computing the next entries, in addition to what readers see.
#[derive(Debug, Default)]
pub(super) struct Newest {
    /// The last computed batch, until readers see it.
    ahead: Weak<PendingBatch>,
}

/// A batch that is not written yet, and the metadata of the state once it is.
#[derive(Debug)]
struct PendingBatch {
    /// The last entry before it.
    after: Option<LogIndex>,
    batch: Batch,
    meta: Meta,
    users: Arc<AuthState>,
    written: Vec<Written>,
    /// The index after the batch, as long as the state has this [`Published::epoch`].
    index: Index,
    epoch: u64,
}

impl PendingBatch {
    /// The index after this batch. `now` is the state before or after it.
    fn index_over(&self, now: &Published) -> Index {
        if self.epoch == now.epoch {
            return self.index.clone();
        }
        let mut index = now.index.clone();
        if now.meta.revision < self.meta.revision {
            for Written { key, head, .. } in &self.written {
                index.push(key, *head, self.index.value(key, *head).unwrap_or_default());
            }
        }
        index
    }
}

/// The computed effects of entries. Nothing is changed until [`Mvcc::write`] is called.
#[derive(Debug)]
#[must_use = "nothing has happened yet"]
pub struct Prepared {
    ahead: Arc<PendingBatch>,
    auth: AuthEffects,
    outcomes: Vec<Option<Outcome>>,
    leases: Vec<LeaseChange>,
    outdated: u64,
    announcement: Announcement,
    computed: Vec<ComputedEntry>,
}

/// Changes that readers see already and watchers have not been notified of; see
/// [`Mvcc::apply_quietly`].
#[derive(Debug)]
#[must_use = "watchers miss what is never announced"]
pub struct Announcement {
    revisions: Vec<(Revision, Vec<Event>)>,
    /// Whether the changes are included: they are not if there were no watchers when they were
    /// computed, or if their previous values are too large.
    whole: bool,
}

impl Mvcc {
    /// Applies committed entries in one atomic write, then notifies the watchers. Returns one
    /// outcome per entry, `None` for entries that are no command or were applied before.
    ///
    /// # Errors
    /// The database failed or a command cannot be decoded; the state is unchanged. The member must
    /// not continue.
    pub fn apply(&self, entries: Vec<ApplyEntry>) -> Result<Vec<Option<Outcome>>, Error> {
        let (outcomes, announcement) = self.apply_quietly(entries)?;
        self.announce(announcement);
        Ok(outcomes)
    }

    /// As [`Mvcc::apply`], but leaves notifying the watchers to [`Mvcc::announce`], which must be
    /// called before anything else is written. This way, requests that wait for an outcome are
    /// answered before all watchers are woken.
    ///
    /// # Errors
    /// As [`Mvcc::apply`].
    pub fn apply_quietly(
        &self,
        entries: Vec<ApplyEntry>,
    ) -> Result<(Vec<Option<Outcome>>, Announcement), Error> {
        self.write(self.prepare(entries)?)
    }

    /// The first half of [`Mvcc::apply_quietly`]: computes the effects of entries. The entries of
    /// at most one earlier call may still be on their way through [`Mvcc::write`].
    ///
    /// # Errors
    /// As [`Mvcc::apply`].
    pub fn prepare(&self, entries: Vec<ApplyEntry>) -> Result<Prepared, Error> {
        let mut newest = self.newest();
        let ahead = newest.ahead.upgrade();
        // Read after `ahead`: a batch that is no longer there is included in this.
        let now = self.now();
        let (before, users) = match &ahead {
            Some(ahead) => (&ahead.meta, Arc::clone(&ahead.users)),
            None => (&now.meta, self.auth.state()),
        };
        invariants::check_ahead(ahead.as_ref().and_then(|ahead| ahead.after), &now.meta)?;
        let seen = ahead.as_ref().filter(|_| !bug("mvcc-overlooks-what-is-being-written"));
        let over = seen.map(|ahead| Over { base: &*now.view, batch: &ahead.batch });
        let view: &dyn View = match &over {
            Some(over) => over,
            None => &*now.view,
        };
        let index = seen.map_or_else(|| now.index.clone(), |ahead| ahead.index_over(&now));
        let (keyspace, watched) = (Keyspace { view, index: &index }, self.ring.watchers() > 0);
        let (meta, auth) = (before.clone(), Arc::clone(&users));
        let effects = apply::apply(keyspace, meta, auth, entries, &self.options.machines, watched)?;
        invariants::check_batch(before, &effects)?;
        let ahead = Arc::new(PendingBatch {
            after: before.applied.index,
            batch: effects.batch,
            meta: effects.meta,
            users: effects.auth.state.clone().unwrap_or(users),
            written: effects.written,
            index: effects.index,
            epoch: now.epoch,
        });
        newest.ahead = Arc::downgrade(&ahead);
        Ok(Prepared {
            ahead,
            auth: effects.auth,
            outcomes: effects.outcomes,
            leases: effects.leases,
            outdated: effects.outdated,
            computed: effects.computed,
            announcement: Announcement { revisions: effects.revisions, whole: effects.watched },
        })
    }

    /// The second half of [`Mvcc::apply_quietly`]: writes the computed effects. Batches must be
    /// written in the order in which they were computed.
    ///
    /// # Errors
    /// The database failed, now or for an earlier batch; the state is unchanged. The member must
    /// not continue.
    pub fn write(&self, prepared: Prepared) -> Result<(Vec<Option<Outcome>>, Announcement), Error> {
        // A failed write may have been published in part.
        let written =
            self.write_next(prepared).inspect_err(|_| *self.newest() = Newest::default())?;
        self.sweep(self.options.compaction_step)?;
        Ok(written)
    }

    fn write_next(
        &self,
        prepared: Prepared,
    ) -> Result<(Vec<Option<Outcome>>, Announcement), Error> {
        let Prepared { ahead, auth, outcomes, leases, outdated, announcement, computed } = prepared;
        let _writer = self.writer.lock();
        let now = self.now();
        invariants::check_order(ahead.after, &now.meta)?;
        self.replay.admit(&computed, self.machines(), || self.durable_index())?;
        self.auth.publish(auth);
        self.db.write(&ahead.batch)?;
        let view = Arc::new(now.view.after(&ahead.batch, self.db.view()));
        view.refresh(&ahead.batch, &ahead.written, announcement.whole);
        let (index, meta) = (ahead.index_over(&now), ahead.meta.clone());
        let indexed = index.counted_bytes().saturating_sub(now.index.counted_bytes());
        self.publish(Published { view, index, meta, epoch: now.epoch });
        self.space.written(ahead.batch.bytes().max(indexed), outdated);
        self.leases.publish(&leases);
        self.counter.applied(&outcomes);
        Ok((outcomes, announcement))
    }

    /// Notifies watchers of what was applied.
    pub fn announce(&self, announcement: Announcement) {
        let Announcement { revisions, whole } = announcement;
        if whole {
            self.ring.publish(revisions);
        } else if let Some((last, _)) = revisions.last() {
            self.ring.pass_over(*last);
        }
    }

    /// Held while entries are computed and while the state is replaced. Lock this before `writer`.
    pub(super) fn newest(&self) -> MutexGuard<'_, Newest> {
        // After a panic, the last computed batch may not be recorded.
        self.newest.lock_or_reset()
    }
}
