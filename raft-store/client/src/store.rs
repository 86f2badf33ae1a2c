//! The store over the network: a handle to an etcd.

use crate::errors::{Refusal, refusal};
use crate::keyspace::Keyspace;
use crate::last_status::LastStatus;
use crate::leader::follow;
use crate::options::Options;
use crate::request_ids::WrappedTxn;
use crate::{leases, request, response, watch};
use etcd_client::Client;
use quorate_macros::async_impl;
use quorate_seams::{Monotonic, Task, spawn, timeout};
use quorate_store::{
    Error, LeaseGranted, LeaseTimeToLive, Op, PutOp, RangeRequest, RangeResponse, Status, Store,
    Txn, TxnResponse, WatchRequest, WatchStream,
};
use quorate_types::limits::MAX_REQUEST_BYTES;
use quorate_types::{LeaseId, MemberId, Revision};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::{Mutex, watch as channel};

/// Minimum time for which request ids are remembered.
const REQUEST_IDS_KEPT: Duration = Duration::from_secs(3600);

/// An etcd as a [`Store`].
///
/// Its [`Status::member`] is the handle itself and [`Status::leader`] the handle that leads among
/// those of one root, see [`Options::campaign`]. A handle that is dropped leads until its lease
/// ends; [`EtcdStore::close`] ends its leadership at once.
///
/// In addition to the [`Store`] contract:
/// - A repeated request with the same id ([`Txn::request_id`]) gets the response of the first one
///   if it only puts keys, otherwise [`Error::AlreadyApplied`]. Ids are kept for at least an hour,
///   however many there are. A transaction with an id increments the store's revision even if it
///   changes nothing else.
/// - A range without an end covers only the root. If a transaction puts a key and deletes
///   everything from some key on, etcd refuses it, although it would accept the same for its whole
///   key space.
/// - TTLs of leases are reported in whole seconds.
/// - The etcd user needs permission for everything below the root, and for every key if watches
///   request progress.
pub struct EtcdStore {
    inner: Arc<Inner>,
    follower: Task<()>,
}

impl fmt::Debug for EtcdStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let root = &self.inner.options.root;
        f.debug_struct("EtcdStore").field("root", root).finish_non_exhaustive()
    }
}

/// The state that the parts of a handle share.
pub(crate) struct Inner {
    pub(crate) client: Client,
    pub(crate) space: Keyspace,
    pub(crate) options: Options,
    pub(crate) member: MemberId,
    pub(crate) last_status: LastStatus,
    /// Size limit for a transaction in bytes.
    request_limit: AtomicUsize,
    /// The lease of the request ids, and when to replace it.
    request_ids_lease: Mutex<Option<(LeaseId, Monotonic)>>,
}

impl EtcdStore {
    /// Creates a handle to the keys below a root. Reads once to check that the servers respond.
    ///
    /// # Errors
    /// [`Error::Invalid`] for options that are not valid, or the servers cannot be reached.
    pub async fn new(client: Client, options: Options) -> Result<Self, Error> {
        check(&options)?;
        let member = MemberId(options.random.next_u64() >> 1);
        let inner = Arc::new(Inner {
            client,
            space: Keyspace::new(&options.root),
            options,
            member,
            last_status: LastStatus::new(member),
            request_limit: AtomicUsize::new(MAX_REQUEST_BYTES),
            request_ids_lease: Mutex::new(None),
        });
        inner.read(&RangeRequest::key("now").count_only()).await?;
        let follower = spawn(follow(Arc::clone(&inner)));
        Ok(Self { inner, follower })
    }

    /// Accepts transactions of up to `bytes` from now on, if that is more than
    /// [`MAX_REQUEST_BYTES`]. The servers must accept slightly more: see their
    /// `--max-request-bytes`.
    pub fn set_max_request_bytes(&self, bytes: usize) {
        self.inner.request_limit.fetch_max(bytes, Ordering::Relaxed);
    }

    /// Closes the handle; if it leads, another one can take over at once.
    ///
    /// # Errors
    /// The lease could not be revoked; the leadership ends when it expires.
    pub async fn close(self) -> Result<(), Error> {
        drop(self.follower);
        let client = &self.inner.client;
        let mut keys = client.kv_client();
        let held = keys.get(self.inner.space.leader(), None);
        let held = self.inner.in_time(async { Ok(held.await.map_err(refusal)?) }).await?;
        let own = self.inner.member.0.to_string();
        match held.kvs().first().filter(|kv| kv.value() == own.as_bytes()) {
            Some(kv) => leases::revoke(client.lease_client(), LeaseId(kv.lease())).await,
            None => Ok(()),
        }
    }
}

fn check(options: &Options) -> Result<(), Error> {
    let invalid = |reason: &str| Err(Error::Invalid { reason: reason.to_owned() });
    if options.root.is_empty() {
        return invalid("root is empty: set a prefix such as \"/quorate/\"");
    }
    if options.leader_ttl < Duration::from_secs(2) {
        return invalid(
            "leader_ttl is below two seconds, too short for an etcd lease: choose a longer one",
        );
    }
    Ok(())
}

impl Inner {
    /// Limits a call to the request timeout.
    async fn in_time<T>(&self, call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        let answer = timeout(&*self.options.clock, self.options.request_timeout, call).await;
        answer.unwrap_or(Err(Error::Timeout))
    }

    pub(crate) async fn read(&self, asked: &RangeRequest) -> Result<RangeResponse, Error> {
        asked.range.check()?;
        let (key, options) = request::range(&self.space, asked);
        let mut client = self.client.kv_client().max_decoding_message_size(usize::MAX);
        let got = match client.get(key, Some(options)).await {
            Ok(got) => got,
            Err(error) => return Err(self.explained(refusal(error), asked.revision).await),
        };
        let revision = response::revision(got.header());
        self.last_status.saw(revision);
        Ok(response::range(&self.space, asked, &got, revision))
    }

    /// Requests the details that an error of the server leaves out.
    async fn explained(&self, refused: Refusal, requested: Revision) -> Error {
        match refused {
            Refusal::Compacted => match self.compacted().await {
                Ok(compacted) => Error::Compacted { requested, compacted },
                Err(error) => error,
            },
            Refusal::FutureRevision => match self.current().await {
                Ok(current) => Error::FutureRevision { requested, current },
                Err(error) => error,
            },
            other => other.into(),
        }
    }

    async fn current(&self) -> Result<Revision, Error> {
        let (key, options) = request::range(&self.space, &RangeRequest::key("now").count_only());
        let got = self.client.kv_client().get(key, Some(options)).await;
        Ok(response::revision(got.map_err(refusal)?.header()))
    }

    /// The oldest revision that can be read, which etcd returns to a watch from the first revision.
    async fn compacted(&self) -> Result<Revision, Error> {
        let from = etcd_client::WatchOptions::new().with_start_revision(1);
        let mut client = self.client.watch_client();
        let mut answers =
            client.watch(self.space.key(b"now"), Some(from)).await.map_err(refusal)?;
        while let Some(message) = answers.message().await.map_err(refusal)? {
            if message.canceled() {
                let compacted = Revision(message.compact_revision());
                self.last_status.saw_compacted(compacted);
                return Ok(compacted);
            }
        }
        Err(Error::unavailable("the server does not report its compacted revision"))
    }

    async fn transact(&self, asked: &Txn) -> Result<TxnResponse, Error> {
        let max_bytes = self.request_limit.load(Ordering::Relaxed);
        let wrapped = WrappedTxn::new(&self.space, asked, self.options.max_txn_ops, max_bytes)?;
        let request_ids_lease = match asked.request_id {
            Some(_) => self.request_ids_lease().await?,
            None => LeaseId::NONE,
        };
        let mut client = self.client.kv_client().max_decoding_message_size(usize::MAX);
        match client.txn(wrapped.message(request_ids_lease)).await {
            Ok(got) => {
                self.last_status.saw(response::revision(got.header()));
                wrapped.outcome(&got)
            }
            Err(error) => Err(self.refused(refusal(error), asked).await),
        }
    }

    async fn refused(&self, refused: Refusal, asked: &Txn) -> Error {
        match refused {
            Refusal::KeyNotFound => Error::KeyNotFound { key: self.first_missing(asked).await },
            Refusal::LeaseNotFound => {
                // The lease of the request ids, which has expired, is not the caller's: the next
                // attempt uses a new one.
                *self.request_ids_lease.lock().await = None;
                match self.first_unknown_lease(asked).await {
                    Some(lease) => Error::LeaseNotFound(lease),
                    None => Error::unavailable(
                        "the lease of the request ids has expired: send the request again",
                    ),
                }
            }
            refused => self.explained_txn(refused, asked).await,
        }
    }

    async fn explained_txn(&self, refused: Refusal, asked: &Txn) -> Error {
        let read = reads(asked).into_iter().filter(|revision| *revision != Revision::NONE);
        let requested = match &refused {
            Refusal::FutureRevision => read.max(),
            _ => read.min(),
        };
        self.explained(refused, requested.unwrap_or_default()).await
    }

    /// The first key that a put requires to exist and that does not.
    async fn first_missing(&self, asked: &Txn) -> String {
        let mut last = String::new();
        for put in puts(asked).into_iter().filter(|put| put.ignore_value || put.ignore_lease) {
            last = String::from_utf8_lossy(&put.key).into_owned();
            let found = self.read(&RangeRequest::key(put.key.clone()).count_only()).await;
            if found.is_ok_and(|found| found.count == 0) {
                break;
            }
        }
        last
    }

    async fn first_unknown_lease(&self, asked: &Txn) -> Option<LeaseId> {
        for put in puts(asked).into_iter().filter(|put| put.lease != LeaseId::NONE) {
            let left = leases::time_to_live(&self.space, self.client.lease_client(), put.lease);
            if matches!(left.await, Err(Error::LeaseNotFound(_))) {
                return Some(put.lease);
            }
        }
        None
    }

    /// The lease for request ids: a new one every hour, with a TTL of two hours.
    async fn request_ids_lease(&self) -> Result<LeaseId, Error> {
        let mut request_ids_lease = self.request_ids_lease.lock().await;
        // The lease also runs while this machine sleeps.
        let now = self.options.clock.boot_time();
        if let Some((lease, until)) = *request_ids_lease
            && now < until
        {
            return Ok(lease);
        }
        let (client, random) = (self.client.lease_client(), &*self.options.random);
        let lease = leases::grant_reserved(client, random, REQUEST_IDS_KEPT * 2).await?;
        *request_ids_lease = Some((lease, now + REQUEST_IDS_KEPT));
        Ok(lease)
    }
}

fn puts<'a>(txn: &'a Txn) -> Vec<&'a PutOp> {
    let of = |op: &'a Op| match op {
        Op::Put(put) => vec![put],
        Op::Txn(nested) => puts(nested),
        _ => Vec::new(),
    };
    txn.ops_of_both_branches().flat_map(of).collect()
}

fn reads(txn: &Txn) -> Vec<Revision> {
    let of = |op: &Op| match op {
        Op::Range(request) => vec![request.revision],
        Op::Txn(nested) => reads(nested),
        _ => Vec::new(),
    };
    txn.ops_of_both_branches().flat_map(of).collect()
}

#[async_impl]
impl Store for EtcdStore {
    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.inner.in_time(self.inner.read(&request)).await
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        self.inner.in_time(self.inner.transact(&txn)).await
    }

    async fn compact(&self, revision: Revision) -> Result<(), Error> {
        let inner = &self.inner;
        if revision <= Revision::NONE {
            // etcd accepts some of these and compacts nothing.
            let compacted = inner.last_status.status().compacted;
            return Err(Error::Compacted { requested: revision, compacted });
        }
        let compacting = async {
            match inner.client.kv_client().compact(revision.0, None).await {
                Ok(_) => {
                    inner.last_status.saw_compacted(revision);
                    Ok(())
                }
                Err(error) => Err(inner.explained(refusal(error), revision).await),
            }
        };
        inner.in_time(compacting).await
    }

    async fn watch(&self, request: WatchRequest) -> Result<WatchStream, Error> {
        self.inner.in_time(watch::open(Arc::clone(&self.inner), request)).await
    }

    async fn lease_grant(&self, id: LeaseId, ttl: Duration) -> Result<LeaseGranted, Error> {
        self.inner.in_time(leases::grant(self.inner.client.lease_client(), id, ttl)).await
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<(), Error> {
        self.inner.in_time(leases::revoke(self.inner.client.lease_client(), id)).await
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<Duration, Error> {
        self.inner.in_time(leases::keep_alive(self.inner.client.lease_client(), id)).await
    }

    async fn lease_time_to_live(&self, id: LeaseId) -> Result<LeaseTimeToLive, Error> {
        let inner = &self.inner;
        inner.in_time(leases::time_to_live(&inner.space, inner.client.lease_client(), id)).await
    }

    async fn leases(&self) -> Result<Vec<LeaseId>, Error> {
        self.inner.in_time(leases::list(self.inner.client.lease_client())).await
    }

    fn status(&self) -> Status {
        self.inner.last_status.status_at(self.inner.options.clock.boot_time())
    }

    fn status_watch(&self) -> channel::Receiver<Status> {
        self.inner.last_status.follow()
    }
}
