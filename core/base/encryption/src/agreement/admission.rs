//! The start of a process: it is refused unless it can read what the cluster writes, and write what the cluster reads.
//!
//! Invariant: a process that is refused has not changed how the others write, or which keys they need.

use super::participant::{POLL_INTERVAL, Participant};
use super::proposal::Changes;
use super::record::{ANNOUNCEMENTS, Announced, Announcement, Record, Scope, Stored};
use super::writer::Unfit;
use crate::rewrite::first_unreadable;
use crate::start::KEY_CHECK;
use crate::{Encryption, Error, Marker, is_sealed};
use quorate_coordination::unstable::Presence;
use quorate_seams::{Task, spawn};
use quorate_store::{Error as StoreError, KeyValue, RangeRequest};
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// How long a start waits for the announcements of dead instances to expire. Elections extend their leases.
const PATIENCE: Duration = Presence::MAX_TTL.saturating_mul(2);
/// How many values of a prefix are searched for an encrypted one.
const SAMPLE_SIZE: usize = 20;

/// What an attempt at admission has come to.
pub(super) enum Attempt {
    Admitted,
    /// It has written something, so the record has to be read again.
    Repeat,
    /// It is refused for this reason, unless another instance turns out to be dead.
    Blocked(String),
}

impl Participant {
    /// Checks the keys and announces them. Keep the task: it follows and changes the cluster's keys, and rewrites values with
    /// them. It may be called again after a transient error.
    ///
    /// # Errors
    /// The keys do not fit the cluster, or the store failed.
    pub async fn join(self: &Arc<Self>) -> Result<Task<()>, Error> {
        self.check_former_keys().await?;
        let mut waited = Duration::ZERO;
        loop {
            match self.attempt().await? {
                Attempt::Admitted => return Ok(spawn(Arc::clone(self).keep_up())),
                Attempt::Repeat => {}
                Attempt::Blocked(reason) if waited >= PATIENCE => {
                    return Err(Error::Disagreement { reason });
                }
                Attempt::Blocked(reason) => {
                    if waited.is_zero() {
                        tracing::info!(%reason, "waiting for other instances to stop or restart");
                    }
                    self.seams.clock.sleep(POLL_INTERVAL).await;
                    waited += POLL_INTERVAL;
                }
            }
        }
    }

    /// A key is needed for as long as values are encrypted with it, even if it no longer writes.
    pub(crate) async fn check_former_keys(&self) -> Result<(), Error> {
        let Some(own) = &self.own else {
            return Marker::read(&self.raw).await?.map_or(Ok(()), |_| Err(Error::NoKeys));
        };
        if let Some(kv) = self.raw.range(RangeRequest::key(KEY_CHECK)).await?.kvs.first() {
            own.open(&kv.key, &kv.value).map_err(Error::WrongKeys)?;
        }
        Ok(())
    }

    async fn attempt(&self) -> Result<Attempt, Error> {
        let (stored, fit) = self.read().await?;
        let Some(record) = &stored.record else {
            return self.attempt_without_record(&stored).await;
        };
        match fit {
            Err(unfit @ (Unfit::NoKeys(_) | Unfit::MissingKey(_))) => {
                self.replace_if_outdated(&stored, record, &unfit).await
            }
            _ if self.announcement.get().is_none() => {
                self.announce(record.generation).await?;
                Ok(Attempt::Repeat)
            }
            Ok(_) if self.presence.is_some() => Ok(Attempt::Admitted),
            _ => Ok(self.change_at_once(&stored, record).await?),
        }
    }

    /// Makes the changes that cannot wait, or all if no other process uses the store.
    pub(super) async fn change_at_once(
        &self,
        stored: &Stored,
        record: &Record,
    ) -> Result<Attempt, StoreError> {
        let changes = if self.presence.is_some() { Changes::Required } else { Changes::All };
        let (proposal, announced) = self.propose(record, changes).await?;
        if let Some(obstacle) = proposal.obstacle {
            return Ok(Attempt::Blocked(format!(
                "{}, and {obstacle}: first give every instance the key to decrypt with, behind \
                 `none` or `identity`",
                Unfit::Unencrypted
            )));
        }
        let Some(next) = proposal.next else { return Ok(Attempt::Admitted) };
        self.replace(stored, announced, &next).await?;
        Ok(Attempt::Repeat)
    }

    async fn attempt_without_record(&self, stored: &Stored) -> Result<Attempt, Error> {
        if self.own.is_none() && self.presence.is_none() {
            return Ok(Attempt::Admitted);
        }
        match self.create_record(stored).await {
            // An instance must be able to start, so that somebody can make room.
            Err(Error::Store(StoreError::NoSpace)) => {}
            created => return created.map(|()| Attempt::Repeat),
        }
        if let Some(own) = &self.own {
            Marker::announce(&self.raw, own).await?;
        }
        self.announce(0).await?;
        Ok(Attempt::Admitted)
    }

    async fn announce(&self, generation: u64) -> Result<(), StoreError> {
        let announcement = Announcement::of(self.own.as_deref(), generation);
        if let Some(presence) = &self.presence {
            match presence.publish(ANNOUNCEMENTS, json!(announcement).to_string().into()).await {
                Ok(()) | Err(StoreError::NoSpace) => {}
                Err(error) => return Err(error),
            }
        }
        self.announcement.get_or_init(|| announcement);
        Ok(())
    }

    /// Records how the store is encrypted now. If an earlier release has encrypted it, the values tell: the first instance to
    /// be upgraded may be one that has missed a rotation.
    pub(super) async fn create_record(&self, stored: &Stored) -> Result<(), Error> {
        let mut record = Record::default();
        if let Some(marker) = Marker::read(&self.raw).await? {
            let own = self.own.as_deref().ok_or(Error::NoKeys)?;
            let announcement = Announcement::of(Some(own), 0);
            let prefixes: BTreeSet<_> =
                announcement.preferred.keys().chain(marker.prefixes()).collect();
            for prefix in &prefixes {
                let in_use = self.key_in_use(own, prefix, &prefixes).await?;
                let key = in_use.or_else(|| announcement.preferred_key(prefix).cloned());
                // Nothing says whether its other keys are old or new, so they count as old.
                let mut retired = announcement.keys.clone();
                retired.retain(|other| Some(other) != key.as_ref());
                record.scopes.insert((*prefix).clone(), Scope { key, since: 0, retired });
            }
        }
        Ok(self.replace(stored, Announced::default(), &record).await?)
    }

    /// The key of the last completed rewrite, or else that of some value which belongs to this one of the prefixes.
    async fn key_in_use(
        &self,
        own: &Encryption,
        prefix: &str,
        prefixes: &BTreeSet<&String>,
    ) -> Result<Option<String>, Error> {
        let mut sample = self.raw.range(RangeRequest::key(KEY_CHECK)).await?.kvs;
        if sample.is_empty() {
            let request = RangeRequest::prefix(prefix.to_owned()).limit(SAMPLE_SIZE);
            sample = self.raw.page(request).await?.kvs;
            let belongs = |kv: &KeyValue| {
                let longest = prefixes.iter().rfind(|it| kv.key.starts_with(it.as_bytes()));
                longest.is_some_and(|it| it.as_str() == prefix)
            };
            sample.retain(belongs);
        }
        let Some(kv) = sample.iter().find(|kv| is_sealed(&kv.value)) else { return Ok(None) };
        own.open(&kv.key, &kv.value).map_err(Error::WrongKeys)?;
        Ok(own.key_id_of(&kv.key, &kv.value))
    }

    /// The record names a key that this process lacks. It is out of date if no value has that key and nobody writes with it,
    /// as after a rotation under a release that does not know the record.
    async fn replace_if_outdated(
        &self,
        stored: &Stored,
        record: &Record,
        unfit: &Unfit,
    ) -> Result<Attempt, Error> {
        let no_keys = Encryption::of_prefixes(&[], &[]);
        let with = self.own.as_deref().unwrap_or(&no_keys);
        let announced = self.others().await?;
        if let Some(error) = first_unreadable(&self.raw, with, record.scopes.keys()).await? {
            return Err(if self.own.is_some() { Error::WrongKeys(error) } else { Error::NoKeys });
        }
        if !announced.by_name.is_empty() {
            return Ok(Attempt::Blocked(unfit.to_string()));
        }
        let own = Announcement::of(self.own.as_deref(), 0);
        let mut next = Record { generation: record.generation + 1, ..record.clone() };
        for prefix in record.differences(&own) {
            let mut scope = record.scope(prefix);
            scope.change(own.preferred_key(prefix), next.generation);
            next.scopes.insert(prefix.clone(), scope);
        }
        self.replace(stored, announced, &next).await?;
        Ok(Attempt::Repeat)
    }
}
