//! A claim to a lock or an election, by etcd's recipe.
//!
//! A claim is the key `<name>/<lease in hexadecimal>`, attached to that lease. The oldest claim
//! holds; each of the others waits for the deletion of the one before it.
//!
//! Invariant: a claim that nobody waits for does not stay. A task of its own writes the key and
//! deletes it, so that cancelling the caller interrupts neither. If that task cannot tell whether
//! the key is gone, it gives up the session.

use crate::map::first;
use crate::retry::{back_off, commit, commit_unconditional, may_pass, retry};
use crate::{Error, Session};
use bytes::Bytes;
use futures::StreamExt;
use quorate_seams::{Detached, spawn_detached};
use quorate_store::{
    Certainty, Compare, CompareOp, CompareTarget, Error as StoreError, EventKind, KeyRange, Op,
    OpResponse, PutOp, RangeRequest, RevisionFilter, SortTarget, Txn, TxnResponse, WatchRequest,
};
use quorate_types::{LeaseId, Revision};
use tokio::sync::{OwnedMutexGuard, oneshot, watch};

/// A claim that is in the store. Dropping it deletes the key in the background.
#[derive(Debug)]
pub(crate) struct Claim {
    session: Session,
    name: String,
    pub(crate) key: Bytes,
    /// The create revision of the key.
    pub(crate) token: Revision,
    /// Whether it is known that there was no older claim when this one was made.
    was_first: bool,
    release: oneshot::Sender<()>,
    task: Detached<Result<(), StoreError>>,
    _counted: watch::Receiver<()>,
}

/// The prefix of the claims to a name.
pub(crate) fn prefix(name: &str) -> Bytes {
    format!("{name}/").into()
}

/// Reads the claim that holds.
pub(crate) fn oldest(name: &str) -> RangeRequest {
    RangeRequest::prefix(prefix(name)).sorted(SortTarget::CreateRevision, false).limit(1)
}

impl Claim {
    /// Makes a claim and waits until it holds.
    pub(crate) async fn acquire(
        session: &Session,
        name: &str,
        value: Bytes,
    ) -> Result<Self, Error> {
        let acquire = async {
            let turn = session.turn(&prefix(name)).lock_owned().await;
            let claim = Self::make(session, name, value, turn).await?;
            claim.wait().await?;
            Ok(claim)
        };
        session.unless_lost(acquire).await
    }

    /// Makes a claim, which may have to wait.
    pub(crate) async fn make(
        session: &Session,
        name: &str,
        value: Bytes,
        turn: OwnedMutexGuard<()>,
    ) -> Result<Self, Error> {
        let key = key(name, session.lease());
        let txn =
            Txn::ops([put(&key, value, session.lease()), Op::Range(oldest(name).keys_only())]);
        let ((made, response), (release, released)) = (oneshot::channel(), oneshot::channel());
        let task = spawn_detached(own(session.clone(), key.clone(), txn, made, released, turn));
        let done = response.await.unwrap_or_else(|_| Err(stopped()))?;
        let (session, name, token) = (session.clone(), name.to_owned(), done.revision);
        let was_first = done.responses.last().and_then(first).is_some_and(|kv| kv.key == key);
        Ok(Self {
            _counted: session.count_claim(),
            session,
            name,
            key,
            token,
            was_first,
            release,
            task,
        })
    }

    /// Waits until all older claims are gone.
    async fn wait(&self) -> Result<(), Error> {
        loop {
            match self.predecessor().await {
                Ok(None) => return Ok(()),
                Ok(Some((key, existed))) => self.deletion(&key, existed).await,
                // The session decides how long the store may be away.
                Err(Error::Store(error)) if may_pass(&error) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// The key of the claim before this one, and a revision at which it existed.
    pub(crate) async fn predecessor(&self) -> Result<Option<(Bytes, Revision)>, Error> {
        if self.was_first {
            return Ok(None);
        }
        let older = RevisionFilter { max_create: Revision(self.token.0 - 1), ..Default::default() };
        let before = RangeRequest::prefix(prefix(&self.name)).filtered(older).keys_only();
        let before = before.sorted(SortTarget::CreateRevision, true).limit(1);
        let txn = Txn::ops([Op::Range(before)]).when(self.is_held());
        let found = retry(|| self.session.store().txn(txn.clone())).await?;
        if !found.succeeded {
            return Err(self.not_held());
        }
        Ok(found.responses.first().and_then(first).map(|kv| (kv.key.clone(), found.revision)))
    }

    /// Waits until a key that existed at a revision may have been deleted.
    async fn deletion(&self, key: &Bytes, existed: Revision) {
        let request = WatchRequest::new(KeyRange::Key(key.clone())).from(existed.next());
        if let Ok(mut watch) = self.session.store().watch(request.without(EventKind::Put)).await {
            while let Some(Ok(batch)) = watch.next().await {
                if !batch.events.is_empty() {
                    return;
                }
            }
        }
        back_off(5).await;
    }

    /// Waits until the key is deleted or the session is lost.
    pub(crate) async fn lost(&self) {
        let deleted = async {
            loop {
                match self.session.store().range(RangeRequest::key(self.key.clone())).await {
                    Ok(found) if found.kvs.iter().any(|kv| kv.create_revision == self.token) => {
                        self.deletion(&self.key, found.revision).await;
                    }
                    Ok(_) => return,
                    Err(_) => back_off(5).await,
                }
            }
        };
        tokio::select! {
            biased;
            () = self.session.lost() => {}
            () = deleted => {}
        }
    }

    /// The condition that the key still exists.
    pub(crate) fn is_held(&self) -> Compare {
        let range = KeyRange::Key(self.key.clone());
        Compare { range, op: CompareOp::Equal, target: CompareTarget::CreateRevision(self.token) }
    }

    /// Runs a transaction, with either of its branches, only if the key still exists.
    pub(crate) async fn txn(&self, mut txn: Txn) -> Result<TxnResponse, Error> {
        let request_id = txn.request_id.take();
        let guarded = Txn { request_id, ..Txn::ops([Op::Txn(txn)]).when(self.is_held()) };
        let mut done =
            commit(self.session.store(), guarded).await.map_err(quorate_store::Error::of_write)?;
        match done.responses.pop() {
            Some(OpResponse::Txn(inner)) => Ok(TxnResponse { revision: done.revision, ..inner }),
            _ => Err(self.not_held()),
        }
    }

    /// Changes the value of the key, if it still exists.
    pub(crate) async fn set(&self, value: Bytes) -> Result<(), Error> {
        self.txn(Txn::ops([put(&self.key, value, self.session.lease())])).await.map(drop)
    }

    /// Deletes the key, and waits until that is done.
    pub(crate) async fn release(self) -> Result<(), Error> {
        drop(self.release);
        Ok(self.task.await.unwrap_or_else(|_| Err(stopped()))?)
    }

    fn not_held(&self) -> Error {
        Error::NotHeld { name: self.name.clone(), token: self.token }
    }
}

/// The task that writes a claim's key, and deletes it once `released` resolves.
async fn own(
    session: Session,
    key: Bytes,
    txn: Txn,
    made: oneshot::Sender<Result<TxnResponse, StoreError>>,
    released: oneshot::Receiver<()>,
    _turn: OwnedMutexGuard<()>,
) -> Result<(), StoreError> {
    let done = commit_unconditional(session.store(), txn).await;
    let failure = done.as_ref().err().map(StoreError::certainty);
    // The put may still be applied, even after a deletion.
    if failure == Some(Certainty::Unknown) {
        session.abandon();
    }
    // Nobody listens if the caller was cancelled.
    let _ = made.send(done);
    if failure.is_some() {
        return Ok(());
    }
    let _ = released.await;
    // With its request id, a late copy of the deletion cannot hit the session's next claim.
    commit_unconditional(session.store(), Txn::delete(key)).await.map(drop).inspect_err(|error| {
        if !session.is_lost() {
            tracing::warn!(lease = %session.lease(), %error, "cannot release a lock: ending its session");
            session.abandon();
        }
    })
}

fn key(name: &str, lease: LeaseId) -> Bytes {
    // As Go prints a number.
    let sign = if lease.0 < 0 { "-" } else { "" };
    format!("{name}/{sign}{:x}", lease.0.unsigned_abs()).into()
}

fn put(key: &Bytes, value: Bytes, lease: LeaseId) -> Op {
    Op::Put(PutOp { key: key.clone(), value, lease, ..PutOp::default() })
}

fn stopped() -> StoreError {
    let reason = "the async runtime is shutting down".to_owned();
    StoreError::unavailable_with(reason, Certainty::Unknown)
}
