//! The options of one member's consensus.

use crate::error::Error;
use openraft::{Config, SnapshotPolicy};
use quorate_types::{ClusterId, MemberId};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// Intervals of heartbeats and elections, which determine how soon a cluster notices that its
/// leader is gone.
///
/// The heartbeat must be well below the election timeouts. The wider the range of the timeouts, the
/// more rarely two members start an election at once. Between distant members, both timeouts grow
/// with the round trip, see [`crate::Consensus::timing`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Interval between the heartbeats of a leader.
    pub heartbeat: Duration,
    /// Minimum election timeout. A member starts an election once it has heard nothing from the
    /// leader for `election_max`, which is the leader's lease, and then for a random timeout.
    pub election_min: Duration,
    /// Maximum election timeout.
    pub election_max: Duration,
}

impl Default for Timing {
    /// Heartbeats every 100 ms, timeouts of 1 to 2 s, and so elections after 3 to 4 s.
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_secs(1),
            election_max: Duration::from_secs(2),
        }
    }
}

impl Timing {
    /// For members on the same machine: heartbeats every 30 ms, elections after 450 to 600 ms.
    #[must_use]
    pub fn fast() -> Self {
        Self {
            heartbeat: Duration::from_millis(30),
            election_min: Duration::from_millis(150),
            election_max: Duration::from_millis(300),
        }
    }

    /// The timing for an election timeout as etcd means it: a dead leader is replaced after one to
    /// two of them, the lease included.
    #[doc(hidden)]
    #[must_use]
    pub fn with_election_timeout(heartbeat: Duration, election: Duration) -> Self {
        Self { heartbeat, election_min: election * 2 / 5, election_max: election * 9 / 10 }
    }

    /// The default time limit of a request: 5 s plus two election timeouts (etcd's rule).
    #[must_use]
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election_max
    }

    /// The time limit of a small call to a member whose round trip is not known.
    #[must_use]
    pub fn first_contact(&self) -> Duration {
        self.election_min.max(Duration::from_secs(3))
    }
}

/// Options of one member's consensus.
#[derive(Clone, Debug)]
pub struct Options {
    /// The id of the cluster.
    pub cluster: ClusterId,
    /// The id of this member.
    pub id: MemberId,
    /// The members that form the cluster, including this one, with their addresses. A member that
    /// formed the cluster alone has no peers to ask whether one exists: with an emptied directory,
    /// it forms another one, unless it is started with the members that were added since, or
    /// without `form`.
    pub peers: BTreeMap<MemberId, String>,
    /// Whether a member that has never run forms a new cluster with its peers once all of them
    /// answer. If not, it waits until an existing cluster adds it.
    pub form: bool,
    /// Intervals of heartbeats and elections.
    pub timing: Timing,
    /// Time limit of a request. Between distant members, a large write gets more.
    pub request_timeout: Duration,
    /// Number of entries after which the state is made durable, so that the log can be purged.
    pub snapshot_after: u64,
    /// Number of entries that stay in the log for members that lag behind.
    pub keep_entries: u64,
    /// The same two limits in bytes; whichever is reached first applies.
    pub retention: Retention,
    /// Directory for snapshots in transfer, on the state's file system. Emptied at start.
    pub scratch: PathBuf,
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl Options {
    pub(crate) fn config(&self) -> Result<Config, Error> {
        let timing = &self.timing;
        let config = Config {
            cluster_name: self.cluster.to_string(),
            heartbeat_interval: millis(timing.heartbeat),
            election_timeout_min: millis(timing.election_min),
            election_timeout_max: millis(timing.election_max),
            // With a full channel, a slow command would stop openraft's core. `backlog` bounds it.
            state_machine_channel_size: Some(1 << 24),
            max_payload_entries: 2048,
            replication_lag_threshold: self.snapshot_after.saturating_add(self.keep_entries),
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_after),
            // `retention` purges the log instead.
            max_in_snapshot_log_to_keep: u64::MAX,
            enable_pre_vote: Some(true),
            // A learner may restart with an empty directory, and a voter may try to, but is
            // refused, see `incarnation`. Neither may stop the leader.
            allow_log_reversion: Some(true),
            // A restarted leader has to be elected again: its state may lag behind what it
            // committed.
            enable_leader_restore: Some(false),
            backoff: Some(format!(
                "{}ms ..{}ms",
                millis(timing.heartbeat),
                millis(timing.election_min)
            )),
            ..Config::default()
        };
        config.validate().map_err(|error| Error::Options { reason: error.to_string() })
    }
}

/// Limits for the size of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// Bytes of log after which the state is made durable, so that the log before that point can be
    /// purged. A leader whose state is four times as far behind holds writes until it has caught
    /// up; a follower whose state is eight times as far behind takes no more entries.
    pub snapshot_bytes: u64,
    /// Bytes of entries that stay in the log for members that lag behind; a member that lags
    /// further receives a snapshot. More stays until the state has been made durable.
    pub keep_bytes: u64,
}

impl Default for Retention {
    /// 64 MiB and 128 MiB: half a million small writes, a few seconds at full speed.
    fn default() -> Self {
        Self { snapshot_bytes: 64 << 20, keep_bytes: 128 << 20 }
    }
}
