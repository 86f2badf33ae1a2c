//! The trait [`Store`].

use crate::join::{JoinRequest, JoinResponse, in_steps};
use crate::{
    Error, LeaseGranted, LeaseTimeToLive, RangeRequest, RangeResponse, Txn, TxnResponse,
    WatchRequest, WatchStream,
};
use async_trait::async_trait;
use quorate_types::{LeaseId, MemberId, Revision, Term};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The status of a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Revision this handle's member has applied.
    pub revision: Revision,
    /// Oldest revision that can still be read; [`Revision::NONE`] before the first compaction.
    pub compacted: Revision,
    /// The member behind this handle.
    pub member: MemberId,
    /// The leader, as far as the member knows.
    pub leader: Option<MemberId>,
    /// The member's term.
    pub term: Term,
}

impl Status {
    /// The term under which this member leads; `None` while it does not. Writes fenced with it are
    /// refused once another leader has been elected.
    #[must_use]
    pub fn leading(&self) -> Option<Term> {
        (self.leader == Some(self.member)).then_some(self.term)
    }
}

/// A revisioned key space with transactions, watches and leases.
///
/// Cancelling a write by dropping its future leaves its outcome unknown; dropping any other future
/// has no effect.
#[async_trait]
pub trait Store: Send + Sync + std::fmt::Debug + 'static {
    /// Reads a range.
    ///
    /// ```
    /// use quorate_store::{RangeRequest, Store, Txn};
    /// # futures::executor::block_on(async {
    /// # let store = quorate_store::MemoryStore::new(quorate_seams::ManualClock::new());
    /// store.txn(Txn::put("/jobs/a", "1")).await?;
    /// assert_eq!(store.range(RangeRequest::prefix("/jobs/")).await?.kvs[0].key, "/jobs/a");
    /// # Ok::<(), quorate_store::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`Error::Compacted`], [`Error::FutureRevision`], or the store is not available.
    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error>;

    /// Reads the first keys of a range, up to the limit, in byte order; `sort` and `filter` are
    /// ignored. For reading a large range in pages at one revision: an implementation may stop at
    /// the limit and count only what it returns. If there is a limit, it may stop earlier where
    /// values are large, after one key at least: `more` says whether there are others. The default
    /// implementation is [`Store::range`].
    ///
    /// # Errors
    /// As for [`Store::range`].
    async fn page(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.range(request).await
    }

    /// Reads a range and the keys that its values name, at one revision.
    ///
    /// # Errors
    /// As for [`Store::range`].
    #[doc(hidden)]
    async fn read_join(&self, request: JoinRequest) -> Result<JoinResponse, Error> {
        in_steps(self, request).await
    }

    /// Runs a transaction.
    ///
    /// ```
    /// use quorate_store::{Compare, Store, Txn};
    /// # futures::executor::block_on(async {
    /// # let store = quorate_store::MemoryStore::new(quorate_seams::ManualClock::new());
    /// let create = || Txn::put("owner", "me").when(Compare::absent("owner"));
    /// assert!(store.txn(create()).await?.succeeded);
    /// assert!(!store.txn(create()).await?.succeeded);
    /// # Ok::<(), quorate_store::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// See [`Error::certainty`] for whether the transaction may have been applied.
    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error>;

    /// Removes the history before a revision: everything that was overwritten or deleted by then.
    /// Reads at exactly that revision still work. Compacting twice at the same revision is refused
    /// as [`Error::Compacted`] (etcd's rule).
    ///
    /// # Errors
    /// [`Error::Compacted`], [`Error::FutureRevision`], or as for [`Store::txn`].
    async fn compact(&self, revision: Revision) -> Result<(), Error>;

    /// Watches a range from what this handle's member has applied.
    ///
    /// ```
    /// use futures::StreamExt;
    /// use quorate_store::{KeyRange, Store, Txn, WatchRequest};
    /// # futures::executor::block_on(async {
    /// # let store = quorate_store::MemoryStore::new(quorate_seams::ManualClock::new());
    /// let revision = store.txn(Txn::put("greeting", "hello")).await?.revision;
    /// let mut watch = store.watch(WatchRequest::new(KeyRange::all()).from(revision)).await?;
    /// assert_eq!(watch.next().await.unwrap()?.events[0].kv.value, "hello");
    /// # Ok::<(), quorate_store::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// The store is not available; [`Error::Compacted`] comes as the first item of the stream.
    async fn watch(&self, request: WatchRequest) -> Result<WatchStream, Error>;

    /// Grants a lease; with [`LeaseId::NONE`] the store chooses the id.
    ///
    /// # Errors
    /// [`Error::LeaseExists`], [`Error::LeaseTtl`], or as for [`Store::txn`].
    async fn lease_grant(&self, id: LeaseId, ttl: Duration) -> Result<LeaseGranted, Error>;

    /// Ends a lease and deletes its keys in one revision.
    ///
    /// # Errors
    /// [`Error::LeaseNotFound`], or as for [`Store::txn`].
    async fn lease_revoke(&self, id: LeaseId) -> Result<(), Error>;

    /// Renews a lease for its whole time to live, which is returned. Kept in the leader's memory,
    /// never in the log.
    ///
    /// # Errors
    /// [`Error::LeaseNotFound`], or the leader cannot be reached.
    async fn lease_keep_alive(&self, id: LeaseId) -> Result<Duration, Error>;

    /// Returns how long a lease still lives, and its keys.
    ///
    /// # Errors
    /// [`Error::LeaseNotFound`], or the leader cannot be reached.
    async fn lease_time_to_live(&self, id: LeaseId) -> Result<LeaseTimeToLive, Error>;

    /// All leases, sorted.
    ///
    /// # Errors
    /// The store is not available.
    async fn leases(&self) -> Result<Vec<LeaseId>, Error>;

    /// The status of the store as this member sees it. Cheap.
    fn status(&self) -> Status;

    /// Follows leadership: the value changes when leader or term do. The revision in it may lag.
    fn status_watch(&self) -> watch::Receiver<Status>;
}

/// A store that components share.
pub type SharedStore = Arc<dyn Store>;
