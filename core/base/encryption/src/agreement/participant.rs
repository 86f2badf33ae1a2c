//! One process's part in the agreement: what its start, its upkeep and its stores share.
//!
//! Invariant: a value that may have to be encrypted is written by a record that was current at most [`FRESHNESS`] ago, by a clock
//! that goes on while the process is paused.

use super::proposal::{Changes, Proposal, propose};
use super::record::{Announced, Announcement, RECORD, Record, Stored};
use super::writer::{Unfit, Writing, writing};
use crate::{Encryption, Error, Marker};
use quorate_coordination::unstable::Presence;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, Seams};
use quorate_store::{Error as StoreError, Op, SharedStore, Txn};
use quorate_types::LeaseId;
use serde_json::json;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;

/// How long a reading of the record is good for writes.
pub(super) const FRESHNESS: Duration = Duration::from_secs(1);
/// The interval at which an instance that waits for a change looks at the announcements.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A process that uses the store, with keys or without.
#[derive(Debug)]
pub struct Participant {
    /// The store that neither encrypts nor decrypts.
    pub(super) raw: SharedStore,
    pub(super) own: Option<Arc<Encryption>>,
    /// `None` if it is alone, or only follows what the others agree on.
    pub(super) presence: Option<Arc<Presence>>,
    /// Whether no other process uses the store.
    pub(super) is_alone: bool,
    pub(super) seams: Seams,
    /// Set once its keys have fitted the record.
    pub(super) announcement: OnceLock<Announcement>,
    /// Why it must not continue.
    pub(super) refusal: watch::Sender<Option<String>>,
    reading: Mutex<Option<Reading>>,
}

/// What followed from the record when it was last read.
#[derive(Debug)]
struct Reading {
    /// The boot time before the request.
    sent: Monotonic,
    /// The lease under which the process was announced then.
    lease: Option<LeaseId>,
    writing: Writing,
    /// Where `writing` has providers.
    prefixes: Vec<String>,
}

impl Participant {
    /// Reads and writes nothing before [`Participant::join`]. `presence` is `None` if no other process uses the store.
    #[must_use]
    #[doc(hidden)]
    pub fn new(
        raw: SharedStore,
        own: Option<Arc<Encryption>>,
        presence: Option<Arc<Presence>>,
        seams: &Seams,
    ) -> Arc<Self> {
        let is_alone = presence.is_none();
        Arc::new(Self { presence, is_alone, ..Self::without_presence(raw, own, seams) })
    }

    /// A client, which never joins. It holds back no key, and so reads the record again before it writes.
    #[doc(hidden)]
    #[must_use]
    pub fn unannounced(raw: SharedStore, own: Option<Arc<Encryption>>, seams: &Seams) -> Arc<Self> {
        Arc::new(Self::without_presence(raw, own, seams))
    }

    /// Fails unless it has the keys with which the cluster encrypts.
    #[doc(hidden)]
    pub async fn check_keys(&self) -> Result<(), Error> {
        let (_, fit) = self.read().await?;
        match fit {
            Ok(_) => Ok(()),
            Err(Unfit::NoKeys(_)) => Err(Error::NoKeys),
            Err(unfit) => Err(Error::Disagreement { reason: unfit.to_string() }),
        }
    }

    fn without_presence(raw: SharedStore, own: Option<Arc<Encryption>>, seams: &Seams) -> Self {
        Self {
            raw,
            own,
            presence: None,
            is_alone: false,
            seams: seams.clone(),
            announcement: OnceLock::new(),
            refusal: watch::Sender::new(None),
            reading: Mutex::default(),
        }
    }

    /// Completes if the cluster has changed its keys while this process was cut off or paused, and it cannot follow.
    pub async fn refused(&self) -> Error {
        let mut refusal = self.refusal.subscribe();
        loop {
            if let Some(reason) = refusal.borrow_and_update().clone() {
                return Error::Disagreement { reason };
            }
            // The sender is in `self`, so waiting cannot fail.
            let _ = refusal.changed().await;
        }
    }

    /// What to encrypt a transaction with.
    pub(super) async fn writing_for(&self, txn: &Txn) -> Result<Writing, StoreError> {
        if !txn.has_puts() {
            return Ok(self.own.clone());
        }
        if let Some(reading) = &*self.reading.lock()
            && self.is_good_for(reading, txn)
        {
            return Ok(reading.writing.clone());
        }
        let (_, fit) = self.read().await?;
        fit.map_err(|unfit| StoreError::Invalid { reason: unfit.to_string() })
    }

    fn is_good_for(&self, reading: &Reading, txn: &Txn) -> bool {
        if self.is_alone || self.seams.clock.boot_time() < reading.sent + FRESHNESS {
            return true;
        }
        let Some(presence) = &self.presence else { return false };
        // While it is announced, the cluster takes up no key that it lacks, and its watch reports other changes.
        let has_stayed_announced =
            reading.lease.is_some() && reading.lease == presence.live_lease();
        let covers_all = self.own.as_ref().is_some_and(|own| own.covers_application());
        has_stayed_announced
            && !puts_below(txn, &reading.prefixes)
            && !(covers_all && puts_outside_runtime(txn))
    }

    /// Reads the record, and writes by it from now on.
    pub(super) async fn read(&self) -> Result<(Stored, Result<Writing, Unfit>), StoreError> {
        let sent = self.seams.clock.boot_time();
        let lease = self.presence.as_ref().and_then(|presence| presence.live_lease());
        let stored = Stored::read(&self.raw).await?;
        let fit = writing(self.own.as_ref(), stored.record.as_ref());
        let mut reading = self.reading.lock();
        if reading.as_ref().is_none_or(|last| last.sent <= sent) {
            *reading = fit.clone().ok().map(|writing| {
                let prefixes = writing.as_deref().map(Encryption::prefixes).unwrap_or_default();
                Reading { sent, lease, writing, prefixes }
            });
        }
        Ok((stored, fit))
    }

    pub(crate) fn has_keys(&self) -> bool {
        self.own.is_some()
    }

    /// Its name among the announcements.
    pub(super) fn name(&self) -> &str {
        self.presence.as_deref().map_or("", Presence::name)
    }

    /// The announcements of the other processes.
    pub(super) async fn others(&self) -> Result<Announced, StoreError> {
        // Those in the store of a process that is alone come from a backup.
        if self.presence.is_none() {
            return Ok(Announced::default());
        }
        let mut announced = Announced::read(&self.raw).await?;
        announced.by_name.remove(self.name());
        Ok(announced)
    }

    /// What it may change, and the announcements from which that follows.
    pub(super) async fn propose(
        &self,
        record: &Record,
        changes: Changes,
    ) -> Result<(Proposal, Announced), StoreError> {
        let own = self.announcement.get().cloned().unwrap_or_default();
        let mut live = self.others().await?;
        live.by_name.insert(self.name().to_owned(), own.clone());
        Ok((propose(record, &own, &live.by_name, changes), live))
    }

    /// Replaces the record, unless it or an announcement has changed since it was read.
    pub(super) async fn replace(
        &self,
        stored: &Stored,
        announced: Announced,
        next: &Record,
    ) -> Result<(), StoreError> {
        let mut txn = Txn::put(RECORD, json!(next).to_string()).when(stored.unchanged());
        txn.compares.extend(announced.unchanged);
        if let Ok(Some(with)) = writing(self.own.as_ref(), Some(next)) {
            txn = Marker::announce_in(txn, &self.raw, &with).await?;
        }
        let is_change = stored.record.is_some();
        if self.raw.txn(txn).await?.succeeded && is_change {
            let mut keys: Vec<_> = next.keys().into_values().flatten().collect();
            keys.sort_unstable();
            keys.dedup();
            tracing::info!(?keys, "the cluster now encrypts with these keys");
        }
        Ok(())
    }
}

fn puts_below(txn: &Txn, prefixes: &[String]) -> bool {
    txn.ops_of_both_branches().any(|op| match op {
        Op::Put(put) => prefixes.iter().any(|prefix| put.key.starts_with(prefix.as_bytes())),
        Op::Txn(nested) => puts_below(nested, prefixes),
        _ => false,
    })
}

fn puts_outside_runtime(txn: &Txn) -> bool {
    txn.ops_of_both_branches().any(|op| match op {
        Op::Put(put) => !put.key.starts_with(b"/quorate/"),
        Op::Txn(nested) => puts_outside_runtime(nested),
        _ => false,
    })
}
