//! Settings that all members of a cluster share.

use crate::Layout;
use quorate_machine::Machines;
use quorate_seams::Seams;
use quorate_store::AutoCompaction;
use quorate_types::limits::DEFAULT_QUOTA_BYTES;
use std::time::Duration;

/// Kubernetes' interval. Watches that reconnect within it resume; later ones must list again.
const DEFAULT_HISTORY: Duration = Duration::from_secs(300);

/// What a launcher needs to start members on disk.
#[derive(Clone, Debug)]
pub struct MemberSettings {
    pub(crate) layout: Layout,
    pub(crate) timing: MemberTiming,
    pub(crate) limits: StoreLimits,
    pub(crate) seams: Seams,
    pub(crate) machines: Machines,
    #[cfg(feature = "raft")]
    pub(crate) has_short_lease_extension: bool,
    #[cfg(feature = "raft")]
    pub(crate) platform: Option<std::sync::Arc<dyn quorate_member::Platform>>,
}

impl MemberSettings {
    /// Settings of the members in this data directory.
    pub fn new(layout: Layout, timing: MemberTiming, limits: StoreLimits, seams: Seams) -> Self {
        Self {
            layout,
            timing,
            limits,
            seams,
            machines: Machines::default(),
            #[cfg(feature = "raft")]
            has_short_lease_extension: false,
            #[cfg(feature = "raft")]
            platform: None,
        }
    }

    /// Sets the state machines of the application.
    #[must_use]
    pub fn machines(self, machines: Machines) -> Self {
        Self { machines, ..self }
    }

    /// Lets leases end sooner after an election; see [`quorate_member::MemberStore::shorten_lease_extension`].
    #[cfg(feature = "raft")]
    #[must_use]
    pub fn short_lease_extension(self) -> Self {
        Self { has_short_lease_extension: true, ..self }
    }

    /// Runs a server in a simulation.
    #[cfg(feature = "raft")]
    #[doc(hidden)]
    #[must_use]
    pub fn platform(self, platform: std::sync::Arc<dyn quorate_member::Platform>) -> Self {
        Self { platform: Some(platform), ..self }
    }
}

/// Heartbeat interval and election timeout of the store's members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberTiming {
    /// Interval of the leader's heartbeats; 100 ms by default, as in etcd.
    pub heartbeat: Duration,
    /// The election timeout; 1 s by default, as in etcd. A follower starts an election after a random 1.3 to 1.8 times
    /// this time without a heartbeat, so that writes resume within twice this time. Between distant members, it grows by itself to
    /// 7.5 round trips.
    pub election: Duration,
}

impl Default for MemberTiming {
    fn default() -> Self {
        Self { heartbeat: Duration::from_millis(100), election: Duration::from_secs(1) }
    }
}

/// How long the store keeps history, and how large it may grow.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct StoreLimits {
    /// When history is compacted.
    pub kept: AutoCompaction,
    /// The size that the state may reach, in bytes.
    pub quota: u64,
}

impl Default for StoreLimits {
    fn default() -> Self {
        Self { kept: AutoCompaction::Periodic(DEFAULT_HISTORY), quota: DEFAULT_QUOTA_BYTES }
    }
}
