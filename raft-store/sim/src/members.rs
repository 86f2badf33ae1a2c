//! Three members and their network, for a simulation of what runs on top of the store.

use crate::cluster::Cluster;
use crate::net::Net;
use crate::plan::Plan;
use crate::run::scratch;
use quorate_raft::Timing;
use quorate_seams::{Crash, Host, World};
use quorate_store::SharedStore;
use quorate_types::MemberId;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use tempfile::TempDir;

/// Heartbeats are most of the work of an idle store, so they are as rare as elections allow.
const TIMING: Timing = Timing {
    heartbeat: Duration::from_millis(300),
    election_min: Duration::from_secs(1),
    election_max: Duration::from_secs(2),
};

/// The members on [`Members::HOSTS`], and the network between all hosts of their world.
pub struct Members {
    cluster: Arc<Cluster>,
    scratch: TempDir,
}

fn member_on(host: Host) -> MemberId {
    MemberId(host.0.into())
}

impl Members {
    /// The hosts of the members.
    pub const HOSTS: [Host; 3] = [Host(1), Host(2), Host(3)];

    /// Members that have not started yet. The seed also decides how the world orders its tasks.
    ///
    /// # Errors
    /// There is no directory for temporary files.
    pub fn new(world: &World, seed: u64) -> io::Result<Self> {
        let drawn = Plan::of(seed);
        let plan = Plan {
            members: 3,
            timing: TIMING,
            request_timeout: Duration::from_secs(4),
            segment_bytes: 256 << 10,
            cache_bytes: 1 << 20,
            snapshot_after: drawn.snapshot_after.max(200),
            keep_entries: drawn.keep_entries.max(20),
            ring_events: drawn.ring_events.max(64),
            compaction_step: 1024,
            ..drawn
        };
        let (control, scratch) = (world.control(), scratch()?);
        control.set_choice(plan.choice);
        control.set_timer_slack(plan.slack);
        let net = Net::new(control.clone(), world.random("net"));
        let cluster = Cluster::new(plan, control, world.random("members"), net, scratch.path());
        Ok(Self { cluster, scratch })
    }

    /// A real directory that is removed with the members.
    #[must_use]
    pub fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    /// Starts a member from its disk.
    pub fn start(&self, host: Host) {
        self.cluster.start(member_on(host));
    }

    /// Crashes a member and all other tasks of its host; `crash` decides what happens to data that is not durable.
    pub fn crash(&self, host: Host, crash: Crash) {
        self.cluster.take_down(member_on(host), crash);
    }

    /// The store of a member, once it runs.
    #[must_use]
    pub fn store(&self, host: Host) -> Option<SharedStore> {
        let (store, _) = self.cluster.core(member_on(host))?;
        Some(Arc::new(store))
    }

    /// Cuts or restores the link between any two hosts, in one direction.
    pub fn set_cut(&self, from: Host, to: Host, cut: bool) {
        self.cluster.net.set_cut(member_on(from), member_on(to), cut);
    }

    /// Waits as long as a message takes between two hosts; false if it is lost.
    pub async fn carry(&self, from: Host, to: Host) -> bool {
        self.cluster.net.carry(member_on(from), member_on(to)).await
    }

    /// Takes what members have done wrong, such as two leaders in one term.
    #[must_use]
    pub fn take_violations(&self) -> Vec<String> {
        self.cluster.findings.take()
    }
}

impl fmt::Debug for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cluster.status_report())
    }
}
