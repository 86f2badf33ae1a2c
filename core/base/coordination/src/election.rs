//! Elections among sessions.

use crate::claim::{Claim, oldest, prefix};
use crate::range_watcher::RangeWatcher;
use crate::retry::retry;
use crate::{Error, Session};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use quorate_store::{Compare, EventKind, KeyRange, KeyValue, SharedStore, Txn, TxnResponse};
use quorate_types::Revision;
use std::collections::BTreeMap;
use std::sync::Arc;

/// An election: of the sessions that campaign, the first one leads until it resigns or is lost.
///
/// Any process with a store can take part, and the leader has nothing to do with Raft's. For work
/// that follows that one, see [`crate::while_leading`].
///
/// ```
/// use quorate_coordination::{Election, Session};
/// # use quorate_store::{MemoryStore, SharedStore};
/// # use std::time::Duration;
/// # #[tokio::main] async fn main() -> Result<(), quorate_coordination::Error> {
/// # let store: SharedStore = MemoryStore::new(quorate_seams::SystemClock::shared());
/// let session = Session::start(store.clone(), Duration::from_secs(10)).await?;
/// let election = Election::new(store, "/elections/indexer");
/// let leadership = election.campaign(&session, "node-1").await?;
/// assert_eq!(election.leader().await?.unwrap().value, "node-1");
/// leadership.resign().await?;
/// assert_eq!(election.leader().await?, None);
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct Election {
    store: SharedStore,
    name: Arc<str>,
}

/// The leader of an election, as others see it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Leader {
    /// What it has proclaimed, such as its address.
    pub value: Bytes,
    /// Its fencing token.
    pub token: Revision,
    /// Its key.
    pub key: Bytes,
}

/// An election that was won. Dropping it resigns in the background.
#[derive(Debug)]
#[must_use = "dropping the leadership resigns"]
pub struct Leadership {
    claim: Claim,
}

impl Election {
    /// The election with this name. It owns all keys below `<name>/`.
    pub fn new(store: SharedStore, name: impl Into<Arc<str>>) -> Self {
        Self { store, name: name.into() }
    }

    /// Waits until a session on the same store leads, with a value for observers. Cancelling the
    /// call withdraws the candidate.
    ///
    /// # Errors
    /// As [`Session::lock`].
    pub async fn campaign(
        &self,
        session: &Session,
        value: impl Into<Bytes>,
    ) -> Result<Leadership, Error> {
        Ok(Leadership { claim: Claim::acquire(session, &self.name, value.into()).await? })
    }

    /// The current leader; `None` if nobody campaigns.
    ///
    /// # Errors
    /// The store failed.
    pub async fn leader(&self) -> Result<Option<Leader>, Error> {
        let found = retry(|| self.store.range(oldest(&self.name))).await?;
        Ok(found.kvs.into_iter().next().map(Leader::from))
    }

    /// Reports the current leader, then every new leader and value; `None` while there is no
    /// leader. An observer that falls behind a compaction skips to the current one. The stream
    /// continues after errors that are transient, such as that of a store which is cut off from its
    /// majority, and then reports the leader again.
    #[must_use]
    pub fn observe(&self) -> BoxStream<'static, Result<Option<Leader>, Error>> {
        let watcher =
            RangeWatcher::new(Arc::clone(&self.store), KeyRange::prefix(prefix(&self.name)));
        let observer = Observer { watcher, candidates: BTreeMap::new(), reported: None };
        let next = |mut observer: Observer| async move { Some((observer.next().await?, observer)) };
        stream::unfold(observer, next).boxed()
    }
}

impl From<KeyValue> for Leader {
    fn from(kv: KeyValue) -> Self {
        Self { value: kv.value, token: kv.create_revision, key: kv.key }
    }
}

impl Leadership {
    /// The fencing token: greater than that of every earlier leader of this election.
    #[must_use]
    pub fn token(&self) -> Revision {
        self.claim.token
    }

    /// Announces a new value without another election.
    ///
    /// # Errors
    /// [`Error::NotHeld`], or the store failed.
    pub async fn proclaim(&self, value: impl Into<Bytes>) -> Result<(), Error> {
        self.claim.set(value.into()).await
    }

    /// A condition that holds as long as the leadership does, for [`Txn::when`].
    #[must_use]
    pub fn is_held(&self) -> Compare {
        self.claim.is_held()
    }

    /// Runs a transaction if this candidate still leads, atomically and once.
    ///
    /// # Errors
    /// [`Error::NotHeld`], and then neither branch has run; or the store failed.
    pub async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        self.claim.txn(txn).await
    }

    /// Waits until the leadership is lost: its session is, or its key has been deleted.
    pub async fn lost(&self) {
        self.claim.lost().await;
    }

    /// Lets the next candidate lead, and waits until that is done.
    ///
    /// # Errors
    /// As [`crate::LockGuard::unlock`].
    pub async fn resign(self) -> Result<(), Error> {
        self.claim.release().await
    }
}

struct Observer {
    watcher: RangeWatcher,
    candidates: BTreeMap<Bytes, Leader>,
    /// The last report; `None` at the start and after an error, until the watcher is up to date.
    reported: Option<Option<Leader>>,
}

impl Observer {
    async fn next(&mut self) -> Option<Result<Option<Leader>, Error>> {
        loop {
            let changes = match self.watcher.next().await? {
                Ok(changes) => changes,
                Err(error) => {
                    self.reported = None;
                    return Some(Err(error.into()));
                }
            };
            for (kind, kv) in changes.events {
                match kind {
                    EventKind::Put => self.candidates.insert(kv.key.clone(), kv.into()),
                    EventKind::Delete => self.candidates.remove(&kv.key),
                };
            }
            let leader = self.candidates.values().min_by_key(|leader| leader.token).cloned();
            let is_news = self.reported.as_ref().map_or(changes.synced, |last| *last != leader);
            if is_news {
                self.reported = Some(leader.clone());
                return Some(Ok(leader));
            }
        }
    }
}
