//! State shared by all services: the member, its clock, and the response headers.

pub(crate) mod auth_options;
pub(crate) mod checks;
pub(crate) mod counts;
pub(crate) mod large_revisions;

use crate::calls::backlog::Backlog;
use crate::calls::{CallMetrics, Rules};
use crate::descriptors::Descriptors;
use crate::proto::etcdserverpb::ResponseHeader;
use auth_options::{AuthOptions, TokenKind};
use checks::CheckCounts;
use counts::Counts;
use large_revisions::LargeRevisions;
use quorate_member::Member;
use quorate_seams::SharedClock;
use quorate_store::Store;
use quorate_types::Revision;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// Most passwords hashed or compared at a time; others wait.
const MAX_CONCURRENT_HASHES: usize = 2;
/// Most concurrent snapshots; others wait. Each uses a thread and keeps old files of the state.
const MAX_CONCURRENT_SNAPSHOTS: usize = 4;

/// Options for serving clients.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ServerOptions {
    /// Interval at which an idle watch reports its progress, if the client has requested that; 10
    /// minutes by default.
    pub progress_interval: Duration,
    /// Most compares, and most operations per branch, in one transaction; 128 by default.
    pub max_txn_ops: usize,
    /// Most bytes of a request; 1.5 MiB by default, at most 32 MiB.
    pub max_request_bytes: usize,
    /// Most concurrent requests and streams of one connection; unlimited by default.
    pub max_streams: u32,
    /// Idle time after which a client is pinged, and the time that it has to respond; two hours and
    /// 20 seconds by default. `None` disables pings.
    pub keep_alive: Option<(Duration, Duration)>,
    /// Whether to refuse membership changes that would cost the quorum.
    pub strict_reconfig: bool,
    /// Most learners at a time; 1 by default.
    pub max_learners: usize,
    /// Whether the metrics have a histogram of durations for each gRPC method; off by default.
    pub extensive_metrics: bool,
    /// Whether to serve the JSON gateway under `/v3/`.
    pub gateway: bool,
    /// Host names under which HTTP is served without TLS; all if the list is empty or contains `*`.
    pub hosts: Vec<String>,
    /// Origins whose web pages may read responses over HTTP, such as `https://example.com`; all if
    /// the list is empty or contains `*`.
    pub origins: Vec<String>,
    /// The etcd version that is reported to clients; [`crate::ETCD_VERSION`] by default. Clients
    /// check it before they use a feature, and tools of another version may expect another one.
    pub version: String,
    /// How clients authenticate, once authentication is enabled.
    pub auth: AuthOptions,
}

impl Default for ServerOptions {
    fn default() -> Self {
        Self {
            progress_interval: Duration::from_secs(600),
            max_txn_ops: 128,
            max_request_bytes: quorate_types::limits::MAX_REQUEST_BYTES,
            max_streams: u32::MAX,
            keep_alive: Some((Duration::from_secs(7200), Duration::from_secs(20))),
            strict_reconfig: true,
            max_learners: 1,
            extensive_metrics: false,
            gateway: true,
            hosts: Vec::new(),
            origins: Vec::new(),
            version: crate::ETCD_VERSION.to_owned(),
            auth: AuthOptions::default(),
        }
    }
}

/// State shared by all services of one listener.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) member: Member,
    pub(crate) clock: SharedClock,
    pub(crate) options: ServerOptions,
    pub(crate) backlog: Arc<Backlog>,
    pub(crate) large_revisions: LargeRevisions,
    pub(crate) descriptors: Descriptors,
    pub(crate) call_metrics: Arc<CallMetrics>,
    pub(crate) rules: Arc<Rules>,
    pub(crate) counts: Counts,
    pub(crate) checks: Vec<CheckCounts>,
    pub(crate) hashes: Arc<Semaphore>,
    pub(crate) snapshots: Arc<Semaphore>,
    status: tokio::sync::watch::Receiver<quorate_store::Status>,
}

pub(crate) type Context = Arc<Shared>;

impl Shared {
    pub(crate) fn new(member: &Member, clock: SharedClock, options: ServerOptions) -> Context {
        let backlog = Backlog::new(member.core().read_budget().clone());
        let status = member.status_watch();
        if let TokenKind::Simple { ttl } = options.auth.tokens {
            member.core().tokens().set_ttl(ttl);
        }
        member.core().set_max_request_bytes(options.max_request_bytes);
        let descriptors = Descriptors::load();
        let call_metrics =
            CallMetrics::new(&descriptors, SharedClock::clone(&clock), options.extensive_metrics);
        let call_metrics = Arc::new(call_metrics);
        let election = member.core().election_timeout();
        let rules = Arc::new(Rules::new(member, SharedClock::clone(&clock), election));
        let (counts, checks) = (Counts::default(), checks::counts());
        Arc::new(Self {
            member: member.clone(),
            clock,
            options,
            backlog,
            large_revisions: LargeRevisions::default(),
            descriptors,
            call_metrics,
            rules,
            counts,
            checks,
            hashes: Arc::new(Semaphore::new(MAX_CONCURRENT_HASHES)),
            snapshots: Arc::new(Semaphore::new(MAX_CONCURRENT_SNAPSHOTS)),
            status,
        })
    }

    /// The response header for a revision.
    pub(crate) fn header(&self, revision: Revision) -> ResponseHeader {
        ResponseHeader {
            cluster_id: self.member.cluster().0,
            member_id: self.member.id().0,
            revision: revision.0,
            raft_term: self.status.borrow().term.0,
        }
    }

    /// The response header for the current revision.
    pub(crate) fn header_now(&self) -> ResponseHeader {
        self.header(self.member.core().revision())
    }
}
