//! Configuration of a member.

use crate::error::Error;
use crate::peer_sockets::PeerSockets;
use crate::platform::Platform;
use crate::space::{Quota, WhenFull};
use quorate_mvcc::{Machine, Machines};
use quorate_raft::{Retention, Timing};
use quorate_types::limits::DEFAULT_QUOTA_BYTES;
use quorate_types::{ClusterId, MemberId};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Options of a member.
///
/// The first of three members that form a cluster:
///
/// ```
/// use quorate_member::MemberOptions;
/// use quorate_types::{ClusterId, MemberId};
/// let peers = [1, 2, 3].map(|id| (MemberId(id), format!("10.0.0.{id}:2380")));
/// let listen = "10.0.0.1:2380".parse().unwrap();
/// let options = MemberOptions::new(ClusterId(7), MemberId(1), "/var/lib/quorate", listen);
/// let options = options.peers(peers.into());
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MemberOptions {
    /// Id of the cluster, the same for all its members. Members and directories of other clusters
    /// are refused.
    pub cluster: ClusterId,
    /// Id of this member. Never use it again in this cluster with another data directory.
    pub id: MemberId,
    /// Directory for log and state. Created if it does not exist.
    pub data_dir: PathBuf,
    /// Directory for the log if it is not in the data directory, for example on a dedicated disk.
    pub wal_dir: Option<PathBuf>,
    /// Sockets for member-to-member traffic, in place of [`MemberOptions::listen`].
    pub sockets: Option<PeerSockets>,
    /// Address for member-to-member traffic. Port 0 picks any free port; only for a cluster of one.
    pub listen: SocketAddr,
    /// The members that form the cluster and their addresses (`host:port`), including this one.
    /// Empty means a cluster of one. All of them must be up once for the cluster to form; after
    /// that a majority is enough.
    pub peers: BTreeMap<MemberId, String>,
    /// Addresses of other members that are known from configuration or discovery. They take
    /// precedence over the addresses in the membership, which are those of the time when the
    /// cluster was formed and are wrong after all members have moved together.
    pub addresses: BTreeMap<MemberId, String>,
    /// Whether this member waits to be added to an existing cluster instead of forming one with its
    /// peers. Ignored once it belongs to a cluster. A member that was first started like this never
    /// forms one, whatever is set later.
    pub join: bool,
    /// Heartbeat interval and election timeouts.
    pub timing: Timing,
    /// Longest time that a request waits; `None` for 5 s plus two election timeouts.
    pub request_timeout: Option<Duration>,
    /// Sizes of the raft log.
    pub log: quorate_log::Options,
    /// Number of log entries after which the state is flushed to disk; 50 000 by default.
    pub snapshot_after: u64,
    /// Number of log entries kept for members that lag; 100 000 by default. A member that lags
    /// further receives a snapshot.
    pub keep_entries: u64,
    /// The same two limits in bytes; whichever is reached first applies.
    pub retention: Retention,
    /// Size of the state in bytes beyond which growth is refused; 0 for
    /// [`quorate_types::limits::DEFAULT_QUOTA_BYTES`].
    pub quota_bytes: u64,
    /// What happens when the quota is reached; by default an alarm, as in etcd.
    pub when_full: WhenFull,
    /// Commands defined by the application; they must be the same on every member of the cluster.
    pub machines: Machines,
    /// Whether the cluster version rises only by [`crate::MemberStore::begin_cluster_version`].
    #[doc(hidden)]
    pub defers_cluster_version: bool,
    pub(crate) platform: Option<Arc<dyn Platform>>,
}

impl MemberOptions {
    /// Options for a cluster of one, with defaults for everything else.
    pub fn new(
        cluster: ClusterId,
        id: MemberId,
        data_dir: impl Into<PathBuf>,
        listen: SocketAddr,
    ) -> Self {
        Self {
            cluster,
            id,
            data_dir: data_dir.into(),
            wal_dir: None,
            sockets: None,
            listen,
            peers: BTreeMap::new(),
            addresses: BTreeMap::new(),
            join: false,
            timing: Timing::default(),
            request_timeout: None,
            log: quorate_log::Options::default(),
            snapshot_after: 50_000,
            keep_entries: 100_000,
            retention: Retention::default(),
            quota_bytes: 0,
            when_full: WhenFull::default(),
            machines: Machines::default(),
            defers_cluster_version: false,
            platform: None,
        }
    }

    /// Sets the members that form the cluster, including this one.
    #[must_use]
    pub fn peers(mut self, peers: BTreeMap<MemberId, String>) -> Self {
        self.peers = peers;
        self
    }

    /// Waits to be added to an existing cluster instead of forming one; see
    /// [`crate::Member::add_learner`].
    #[must_use]
    pub fn join(mut self) -> Self {
        self.join = true;
        self
    }

    /// Sets the heartbeat interval and the election timeouts.
    #[must_use]
    pub fn timing(mut self, timing: Timing) -> Self {
        self.timing = timing;
        self
    }

    /// Sets the sizes of the raft log.
    #[must_use]
    pub fn log(mut self, log: quorate_log::Options) -> Self {
        self.log = log;
        self
    }

    /// Sets after how many log entries the state is flushed to disk, and how many entries stay in
    /// the log after that.
    #[must_use]
    pub fn snapshots(mut self, after: u64, keep: u64) -> Self {
        self.snapshot_after = after;
        self.keep_entries = keep;
        self
    }

    /// Sets after how many bytes of log the state is flushed to disk, and how many bytes stay in
    /// the log after that.
    #[must_use]
    pub fn retention(mut self, retention: Retention) -> Self {
        self.retention = retention;
        self
    }

    /// Sets the size of the state in bytes beyond which growth is refused; 0 for the default.
    #[must_use]
    pub fn quota(mut self, bytes: u64) -> Self {
        self.quota_bytes = bytes;
        self
    }

    /// Sets what happens when the state has reached its quota.
    #[must_use]
    pub fn when_full(mut self, when_full: WhenFull) -> Self {
        self.when_full = when_full;
        self
    }

    /// Adds commands defined by the application; see [`Machine`].
    #[must_use]
    pub fn machine(mut self, machine: Arc<dyn Machine>) -> Self {
        self.machines = self.machines.with(machine);
        self
    }

    /// Runs the member in a simulation.
    #[doc(hidden)]
    #[must_use]
    pub fn platform(self, platform: &Arc<dyn Platform>) -> Self {
        platform.tune(Self { platform: Some(Arc::clone(platform)), ..self })
    }

    pub(crate) fn quota_or_default(&self) -> Quota {
        let bytes = if self.quota_bytes == 0 { DEFAULT_QUOTA_BYTES } else { self.quota_bytes };
        Quota { bytes, when_full: self.when_full }
    }

    pub(crate) fn check(&self) -> Result<(), Error> {
        let invalid = |reason: String| Err(Error::Options { reason });
        if !self.peers.is_empty() && !self.peers.contains_key(&self.id) {
            return invalid(format!("peers do not contain member {:x} itself: add it", self.id.0));
        }
        if self.peers.len() > 1 && self.listen.port() == 0 && self.sockets.is_none() {
            return invalid(
                "listen has port 0, but the peers must know the port: choose one".into(),
            );
        }
        Ok(())
    }

    pub(crate) fn request_timeout_or_default(&self) -> Duration {
        self.request_timeout.unwrap_or_else(|| self.timing.request_timeout())
    }
}
