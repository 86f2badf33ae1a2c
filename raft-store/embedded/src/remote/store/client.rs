//! The [`Store`] of an instance that is not a member.

use super::Lineage;
use super::link::Link;
use super::polling::{Poller, serve_referrals};
use super::voters::{Contact, Repeat, Voters};
use super::wire::{self, Answer, Call, encode_range, invalid, unexpected};
use crate::remote::{Registration, SharedNetwork};
use bytes::Bytes;
use quorate_machine::Proposer;
use quorate_macros::async_impl;
use quorate_member::unstable::{Gates, Traffic, is_system};
use quorate_mvcc::{Command, Outcome, Reply};
use quorate_seams::unstable::is_system_thread;
use quorate_seams::{Seams, Task, spawn};
use quorate_store::join::{JoinRequest, JoinResponse};
use quorate_store::{
    Consistency, Error, LeaseGranted, LeaseTimeToLive, Op, RangeRequest, RangeResponse, Status,
    Store, Txn, TxnResponse, WatchRequest, WatchStream,
};
use quorate_types::limits::MAX_TXN_OPS;
use quorate_types::{LeaseId, Revision};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};

/// Together, these limits leave room on a connection for polls and for renewals of leases.
const WRITE_WINDOW: usize = 1024;
const MAX_REQUESTS: usize = 1024;
const MAX_WATCHES: usize = 4096;
/// Below this, a voter would count as silent whenever a process is busy.
const MIN_SILENCE: Duration = Duration::from_millis(100);

/// The replicated store, as seen through its voters.
///
/// Requests go to the leader or, if that cannot be reached, to a voter that hears from it. Watches go to a follower
/// that keeps up, if there is one. Each request is sent once, and a
/// watch ends with its voter; a [`FailoverStore`](crate::FailoverStore) adds retries and resumes watches. No read sees an
/// older state than an earlier answer has shown, except for a serializable one while no voter has a leader.
///
/// In its [`Status`], the member is 0, and there is no leader while no voter with one answers.
#[derive(Debug)]
pub struct RemoteStore {
    link: Arc<Link>,
    voters: watch::Sender<Voters>,
    status: watch::Receiver<Status>,
    requests: Semaphore,
    gates: Gates,
    watches: Arc<Semaphore>,
    _polling: Task<()>,
    _referrals: Registration,
}

impl RemoteStore {
    /// Starts to look for the voters at `seeds`, which may be any instances of the cluster. A voter that has not answered
    /// for `silence` is left: choose at most a third of the shortest lease, and at least twice the round trip.
    #[must_use]
    pub fn start(
        network: SharedNetwork,
        lineage: Lineage,
        seeds: Vec<String>,
        silence: Duration,
        seams: &Seams,
    ) -> Arc<Self> {
        let voters = watch::Sender::new(Voters::default());
        voters.send_modify(|voters| voters.seeds = seeds);
        let link = Arc::new(Link::new(network, lineage, seams.clone(), voters.subscribe()));
        let (publisher, status) = watch::channel(link.status());
        let poller = Poller {
            link: Arc::clone(&link),
            voters: voters.clone(),
            silence: silence.max(MIN_SILENCE),
        };
        Arc::new(Self {
            _polling: spawn(poller.run(publisher)),
            _referrals: serve_referrals(&link),
            link,
            voters,
            status,
            requests: Semaphore::new(MAX_REQUESTS),
            gates: Gates::new(WRITE_WINDOW, &seams.clock),
            watches: Arc::new(Semaphore::new(MAX_WATCHES)),
        })
    }

    /// The addresses of the voters when there last was a leader.
    #[must_use]
    pub fn voters(&self) -> Vec<String> {
        self.voters.borrow().addresses.clone()
    }

    /// Replaces the addresses that are asked while no voter has a leader.
    pub fn set_seeds(&self, seeds: Vec<String>) {
        self.voters
            .send_if_modified(|voters| std::mem::replace(&mut voters.seeds, seeds) != voters.seeds);
    }

    /// The address of a voter or seed that refuses this store, and the lineage that it has.
    #[must_use]
    pub fn other_lineage(&self) -> Option<(String, Lineage)> {
        self.voters.borrow().contacts.iter().find_map(|(address, contact)| match contact {
            Contact::OtherLineage(lineage) => Some((address.clone(), *lineage)),
            _ => None,
        })
    }

    async fn ask(&self, call: Call, repeat: Repeat) -> Result<Answer, Error> {
        // Renewals and the system runtime must not wait behind the application's requests, and a write has passed its gate.
        let _permit = match call {
            _ if is_system_thread() => None,
            Call::KeepAlive(_) => None,
            Call::Command(_) if repeat == Repeat::Never => None,
            _ => self.requests.acquire().await.ok(),
        };
        let (answer, _) = self.link.call(&self.link.route()?, call, repeat).await?;
        Ok(answer)
    }

    /// Sends a read. `serializable_at` is the revision that it needs, if it needs no leader.
    async fn read(&self, call: Call, serializable_at: Option<Revision>) -> Result<Answer, Error> {
        let Some(revision) = serializable_at else { return self.ask(call, Repeat::Safe).await };
        let _permit = self.requests.acquire().await;
        let route = self.voters.borrow().route_serializable(revision)?;
        let (answer, _) = self.link.call(&route, call, Repeat::Safe).await?;
        Ok(answer)
    }

    async fn execute(&self, command: Command) -> Outcome {
        let encoded = command.encode().map_err(invalid)?;
        let bytes = encoded.len();
        let call = Call::Command(encoded);
        let reply = match &command {
            Command::Txn(txn) if txn.is_read_only() => {
                self.read(call, all_serializable_at(txn)).await?.into_outcome()?
            }
            _ => {
                let send = || async { self.ask(call, Repeat::Never).await?.into_outcome() };
                self.gates.pass(traffic(&command), bytes, send).await?
            }
        };
        // A follower may pass on the leader's reply before it has applied the command itself.
        if let Reply::Txn(TxnResponse { revision, .. }) | Reply::Custom { revision, .. } = &reply {
            self.link.observe(*revision);
        }
        Ok(reply)
    }

    async fn ask_lease(&self, call: Call) -> Result<wire::Lease, Error> {
        match self.ask(call, Repeat::Safe).await? {
            Answer::Lease(lease) => Ok(lease),
            other => Err(other.into_error()),
        }
    }
}

#[async_impl]
impl Store for RemoteStore {
    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        let revision = serializable_at(&request);
        self.read(Call::Range(encode_range(request)?), revision).await?.into_range()
    }

    async fn page(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        let revision = serializable_at(&request);
        self.read(Call::Page(encode_range(request)?), revision).await?.into_range()
    }

    async fn read_join(&self, request: JoinRequest) -> Result<JoinResponse, Error> {
        let revision = serializable_at(&request.range);
        self.read(Call::Join(wire::Join::new(request)?), revision).await?.into_join()
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        // Only the voter knows its limit of bytes.
        txn.check_within(MAX_TXN_OPS, usize::MAX)?;
        match self.execute(Command::Txn(txn)).await? {
            Reply::Txn(response) => Ok(response),
            _ => Err(unexpected()),
        }
    }

    async fn compact(&self, revision: Revision) -> Result<(), Error> {
        self.execute(Command::Compact { revision }).await.map(drop)
    }

    async fn watch(&self, request: WatchRequest) -> Result<WatchStream, Error> {
        let permit = Arc::clone(&self.watches).try_acquire_owned().map_err(|_| {
            invalid(format!(
                "this instance has {MAX_WATCHES} open watches: watch a prefix instead of its keys"
            ))
        })?;
        super::watch::open(Arc::clone(&self.link), request, permit).await
    }

    async fn lease_grant(&self, id: LeaseId, ttl: Duration) -> Result<LeaseGranted, Error> {
        let ttl_seconds = i64::try_from(ttl.as_nanos().div_ceil(1_000_000_000)).unwrap_or(i64::MAX);
        match self.execute(Command::LeaseGrant { id, ttl_seconds }).await? {
            Reply::LeaseGranted(granted) => Ok(granted),
            _ => Err(unexpected()),
        }
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<(), Error> {
        self.execute(Command::LeaseRevoke { ids: vec![id] }).await.map(drop)
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<Duration, Error> {
        Ok(Duration::from_millis(self.ask_lease(Call::KeepAlive(id.0)).await?.remaining_millis))
    }

    async fn lease_time_to_live(&self, id: LeaseId) -> Result<LeaseTimeToLive, Error> {
        let lease = self.ask_lease(Call::TimeToLive(id.0)).await?;
        Ok(LeaseTimeToLive {
            id,
            granted: Duration::from_secs(lease.granted_seconds),
            remaining: Duration::from_millis(lease.remaining_millis),
            keys: lease.keys,
        })
    }

    async fn leases(&self) -> Result<Vec<LeaseId>, Error> {
        match self.ask(Call::Leases(()), Repeat::Safe).await? {
            Answer::Leases(leases) => Ok(leases.ids.into_iter().map(LeaseId).collect()),
            other => Err(other.into_error()),
        }
    }

    fn status(&self) -> Status {
        self.link.status()
    }

    fn status_watch(&self) -> watch::Receiver<Status> {
        self.status.clone()
    }
}

#[async_impl]
impl Proposer for RemoteStore {
    async fn propose(&self, machine: &str, command: Bytes) -> Result<(Revision, Bytes), Error> {
        match self.execute(Command::Custom { machine: machine.to_owned(), body: command }).await? {
            Reply::Custom { revision, answer } => Ok((revision, answer)),
            _ => Err(unexpected()),
        }
    }
}

fn traffic(command: &Command) -> Traffic {
    match command {
        Command::Custom { .. } => Traffic::Commands,
        command if is_system(command) => Traffic::System,
        _ => Traffic::Writes,
    }
}

/// The revision that a read asks for, if it is serializable.
fn serializable_at(request: &RangeRequest) -> Option<Revision> {
    (request.consistency == Consistency::Serializable).then_some(request.revision)
}

/// The newest revision that a transaction asks for, if it consists of serializable reads.
fn all_serializable_at(txn: &Txn) -> Option<Revision> {
    let mut newest = None;
    for op in txn.ops_of_both_branches() {
        let revision = match op {
            Op::Range(request) => serializable_at(request)?,
            Op::Txn(nested) => all_serializable_at(nested)?,
            _ => return None,
        };
        newest = newest.max(Some(revision));
    }
    newest
}
