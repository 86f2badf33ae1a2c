//! A running process follows the record, changes it towards its own configuration, and rewrites values by it.
//!
//! Invariant: a rewrite that began under one record writes nothing under another.

use super::admission::Attempt;
use super::participant::{FRESHNESS, POLL_INTERVAL, Participant};
use super::proposal::Changes;
use super::record::{RECORD, Record, Stored};
use super::writer::Unfit;
use crate::{Encryption, Error, rewrite_all};
use futures::StreamExt;
use quorate_coordination::while_leading;
use quorate_macros::async_impl;
use quorate_seams::{Task, spawn, timeout};
use quorate_store::{
    Compare, Error as StoreError, KeyRange, SharedStore, Store, Txn, TxnResponse, WatchRequest,
};
use quorate_types::{Revision, Term};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

/// The record is read at least this often, in case a watch has gone silent.
const READ_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Default)]
struct Progress {
    /// The rewrite, and the revision of the record that it follows.
    rewriting: Option<(Revision, Task<()>)>,
    candidate: Option<Candidate>,
    /// The obstacle that was logged last.
    obstacle: Option<String>,
}

/// A change that has to stay possible for a while, because instances that are just starting have not announced their keys yet.
struct Candidate {
    next: Record,
    term: Term,
    /// The pauses between the polls that found it possible. Time without a working store does not count.
    waited: Duration,
}

impl Participant {
    pub(super) async fn keep_up(self: Arc<Self>) {
        if self.own.is_none() && self.presence.is_none() {
            return;
        }
        let mut progress = Progress::default();
        loop {
            let reason = match self.step(&mut progress).await {
                Ok(()) => continue,
                Err(Error::Store(error)) => {
                    tracing::debug!(%error, "cannot follow the encryption keys of the cluster");
                    progress.candidate = None;
                    self.seams.clock.sleep(POLL_INTERVAL).await;
                    continue;
                }
                Err(Error::Disagreement { reason }) => reason,
                Err(other) => other.to_string(),
            };
            tracing::error!(%reason, "the encryption keys no longer fit the cluster");
            self.refusal.send_replace(Some(reason));
            return;
        }
    }

    /// Makes the next change, or waits until there may be one.
    async fn step(&self, progress: &mut Progress) -> Result<(), Error> {
        let (stored, fit) = self.read().await?;
        let writing = match (fit, &stored.record) {
            (Ok(writing), _) => writing,
            (Err(Unfit::Unencrypted), Some(record)) => {
                return match self.change_at_once(&stored, record).await? {
                    Attempt::Blocked(reason) => Err(Error::Disagreement { reason }),
                    Attempt::Admitted | Attempt::Repeat => Ok(()),
                };
            }
            (Err(unfit), _) => return Err(Error::Disagreement { reason: unfit.to_string() }),
        };
        if let Some(with) = writing
            && progress.rewriting.as_ref().is_none_or(|(revision, _)| *revision != stored.modified)
        {
            progress.rewriting = Some((stored.modified, self.rewrite(&stored, with)));
        }
        let Some(record) = &stored.record else { return self.create_record(&stored).await };
        if self.own.as_ref().is_some_and(|own| !stored.follows(own)) {
            return Ok(self.change_when_settled(&stored, record, progress).await?);
        }
        progress.candidate = None;
        progress.obstacle = None;
        Ok(self.wait_for_change(&stored).await?)
    }

    async fn change_when_settled(
        &self,
        stored: &Stored,
        record: &Record,
        progress: &mut Progress,
    ) -> Result<(), StoreError> {
        let (proposal, announced) = self.propose(record, Changes::All).await?;
        if let Some(reason) = &proposal.obstacle
            && progress.obstacle.as_ref() != Some(reason)
        {
            tracing::warn!(%reason, "the cluster does not write with this instance's first encryption key");
            progress.obstacle = proposal.obstacle;
        }
        let term = self.raw.status().term;
        let last = progress.candidate.take();
        if let Some(next) = proposal.next {
            let last = last.filter(|last| last.next == next && last.term == term);
            let waited = last.map_or(Duration::ZERO, |last| last.waited + POLL_INTERVAL);
            if self.presence.as_ref().is_none_or(|presence| waited >= presence.ttl()) {
                return self.replace(stored, announced, &next).await;
            }
            progress.candidate = Some(Candidate { next, term, waited });
        }
        self.seams.clock.sleep(POLL_INTERVAL).await;
        Ok(())
    }

    async fn wait_for_change(&self, stored: &Stored) -> Result<(), StoreError> {
        let request = WatchRequest::new(KeyRange::Key(RECORD.into())).from(stored.revision.next());
        let changed = async {
            let mut batches = self.raw.watch(request).await?;
            while let Some(batch) = batches.next().await {
                if !batch?.events.is_empty() {
                    return Ok(());
                }
            }
            Err(StoreError::unavailable("the watch has ended"))
        };
        timeout(&*self.seams.clock, READ_INTERVAL, changed).await.unwrap_or(Ok(()))
    }

    /// Runs [`rewrite_all`] while the member with this store leads.
    fn rewrite(&self, stored: &Stored, with: Arc<Encryption>) -> Task<()> {
        let store: SharedStore =
            Arc::new(Conditional { store: self.raw.clone(), condition: stored.unchanged() });
        let seams = self.seams.clone();
        // Until then others may write by the former record, and the end of a rewrite has to mean that they no longer do.
        let delay = if self.presence.is_some() { 2 * FRESHNESS } else { Duration::ZERO };
        spawn(async move {
            seams.clock.sleep(delay).await;
            let _rewriting = while_leading(store.clone(), move |_| {
                rewrite_all(store.clone(), with.clone(), seams.clone())
            });
            pending::<()>().await;
        })
    }
}

/// A store whose transactions have a further condition.
#[derive(Debug)]
struct Conditional {
    store: SharedStore,
    condition: Compare,
}

#[async_impl]
impl quorate_store::wrapper::StoreWrapper for Conditional {
    fn inner(&self) -> &dyn Store {
        &*self.store
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, StoreError> {
        self.store.txn(txn.when(self.condition.clone())).await
    }
}
