//! Locks with fencing tokens.

use crate::claim::{Claim, prefix};
use crate::{Error, Session};
use bytes::Bytes;
use quorate_store::{Compare, Txn, TxnResponse};
use quorate_types::Revision;

/// A lock that is held. Dropping it releases the lock in the background.
///
/// A holder can lose its lock without noticing in time, for example while its process is paused.
/// So write to the store with [`LockGuard::txn`], and give other systems the [`LockGuard::token`].
#[derive(Debug)]
#[must_use = "dropping the guard releases the lock"]
pub struct LockGuard {
    claim: Claim,
}

impl Session {
    /// Waits for a lock. Sessions get it in the order in which they asked. Unlike etcd's, the lock
    /// is not reentrant: tasks that share a session exclude each other, too. Cancelling the call
    /// gives up its place in the queue.
    ///
    /// The lock owns all keys below `<name>/`, so no other name may begin with that.
    ///
    /// # Errors
    /// [`Error::SessionLost`], [`Error::NotHeld`] if the waiting key was deleted, or the store
    /// failed.
    pub async fn lock(&self, name: &str) -> Result<LockGuard, Error> {
        Ok(LockGuard { claim: Claim::acquire(self, name, Bytes::new()).await? })
    }

    /// Takes a lock if it is free; `None` if it is not.
    ///
    /// # Errors
    /// [`Error::SessionLost`], or the store failed.
    pub async fn try_lock(&self, name: &str) -> Result<Option<LockGuard>, Error> {
        self.unless_lost(async {
            let Ok(turn) = self.turn(&prefix(name)).try_lock_owned() else { return Ok(None) };
            let claim = Claim::make(self, name, Bytes::new(), turn).await?;
            if claim.predecessor().await?.is_none() {
                return Ok(Some(LockGuard { claim }));
            }
            claim.release().await.map(|()| None)
        })
        .await
    }
}

impl LockGuard {
    /// The fencing token: greater than that of every earlier holder of this lock.
    #[must_use]
    pub fn token(&self) -> Revision {
        self.claim.token
    }

    /// The key that holds the lock.
    #[must_use]
    pub fn key(&self) -> &Bytes {
        &self.claim.key
    }

    /// A condition that holds as long as the lock does, for [`Txn::when`].
    #[must_use]
    pub fn is_held(&self) -> Compare {
        self.claim.is_held()
    }

    /// Runs a transaction if the lock is still held, atomically and once.
    ///
    /// # Errors
    /// [`Error::NotHeld`], and then neither branch has run; or the store failed.
    pub async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        self.claim.txn(txn).await
    }

    /// Waits until the lock is lost: its session is, or its key has been deleted.
    pub async fn lost(&self) {
        self.claim.lost().await;
    }

    /// Releases the lock, and waits until that is done.
    ///
    /// # Errors
    /// The store failed. The session is given up, so that the lock ends with its lease.
    pub async fn unlock(self) -> Result<(), Error> {
        self.claim.release().await
    }
}
