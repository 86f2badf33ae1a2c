//! Instances that form one cluster from the same settings, and share out its votes by themselves.
//!
//! ```text
//! settings    what all instances are given
//! state       `instance.json`: the id, the promise of a founder, the cluster, the member
//! protocol    the messages between instances
//! context     what the tasks of one instance share
//! discovery   greets seeds, DNS addresses and contacts, to find the leader or to be found
//! founding    decides whether a new cluster may be founded; pure
//! roster      the instances that the leader hears from
//! leader      takes the instances' heartbeats, and keeps the voters and the standbys
//! member      starts this instance's member, and disposes of its data
//! serving     when that member takes requests
//! stop        this instance's side of an orderly stop
//! driver      the loop that founds or joins, sends heartbeats, and does what the answers say
//! service     answers other instances
//! recovery    begins a new lineage, from a backup or from one member
//! observer    what the status shows of it
//! launcher    all of this for the servers of a `Cluster`
//! ```
//!
//! Invariants: an instance tells others only what is durable; one that has seen a cluster never founds another; a
//! member's id is used with one log only; a member's data is deleted only once its removal is committed.

mod context;
mod discovery;
mod driver;
mod founding;
mod launcher;
mod leader;
mod member;
mod observer;
mod protocol;
mod recovery;
mod roster;
mod service;
mod serving;
mod settings;
mod state;
mod stop;
#[cfg(test)]
mod tests;

pub use launcher::SeedLauncher;
#[doc(hidden)]
pub use observer::{MembershipObserver, MembershipView};
pub use settings::AutopilotSettings;
pub use state::InstanceId;

use crate::remote::{Port, Secret, SharedNetwork};
use crate::{CloseOnDrop, Error, FailoverStore, MemberSettings, RunningMember};
use context::{Context, Status};
use driver::Driver;
use quorate_macros::boxed;
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, TaskSet, spawn_detached};
use quorate_types::{ClusterId, Revision};
use std::sync::Arc;
use tokio::runtime::Handle;

/// One instance's part in its cluster. Dropping it is like a crash.
#[derive(Debug)]
pub struct Autopilot {
    context: Arc<Context>,
    lineage: state::Lineage,
    tasks: TaskSet,
    open_store: Mutex<Option<CloseOnDrop>>,
}

impl Autopilot {
    /// Joins or founds the cluster. Waits without limit until it works, and logs what it waits for. The data directory
    /// must be locked.
    #[boxed]
    pub async fn start(own: AutopilotSettings, settings: MemberSettings) -> Result<Self, Error> {
        Self::start_with_observer(own, settings, &drop).await
    }

    /// As [`Autopilot::start`], and hands out an observer before it waits.
    #[doc(hidden)]
    #[boxed]
    pub async fn start_with_observer(
        own: AutopilotSettings,
        settings: MemberSettings,
        opened: &(dyn Fn(MembershipObserver) + Sync),
    ) -> Result<Self, Error> {
        let context = Arc::new(Context::open(own, settings).await?);
        opened(MembershipObserver(Arc::downgrade(&context)));
        // A forced cluster still has the addresses of its former peers.
        let is_original = context.lineage().is_some_and(|lineage| !lineage.is_restored);
        if context.own.is_standalone && is_original && context.state().has_peers() {
            let reason = "must be set, with the seeds and the secret (QUORATE_ADDRESS, QUORATE_SEEDS, QUORATE_SECRET), \
                          because the data directory belongs to a cluster of several instances";
            return Err(Error::Setting { field: "address", reason: reason.to_owned() });
        }
        context.save()?;
        let tasks = TaskSet::new();
        tasks.spawn(Driver::new(Arc::clone(&context)).run());
        let open_store = Mutex::new(Some(CloseOnDrop(Arc::clone(&context.store))));
        let lineage = context.wait_for(|status| status.joined).await?;
        Ok(Self { context, lineage, tasks, open_store })
    }

    /// Tells the instance that waits at this address to found the cluster. If that instance has or finds one, nothing
    /// changes. Returns the id of the cluster in either case.
    #[boxed]
    pub async fn found(address: &str, secret: &Secret, seams: &Seams) -> Result<ClusterId, Error> {
        let address = settings::normalize("address", address)?;
        let port = Port::bind("127.0.0.1:0", secret, seams).await?;
        let founded = service::request_founding(&*port, &*seams.clock, &address).await;
        port.close().await;
        founded
    }

    /// The store, which works whether or not this instance runs a member.
    #[must_use]
    pub fn store(&self) -> Arc<FailoverStore> {
        Arc::clone(&self.context.store)
    }

    /// The member that this instance runs at the moment, as a voter or a standby, once it has caught up.
    #[must_use]
    pub fn member(&self) -> Option<Arc<dyn RunningMember>> {
        self.context.status.borrow().ready_member().map(|member| member as _)
    }

    /// The way to other instances.
    #[must_use]
    pub fn network(&self) -> SharedNetwork {
        Arc::clone(&self.context.network)
    }

    /// The id of this instance.
    #[must_use]
    pub fn id(&self) -> InstanceId {
        self.context.id
    }

    /// The name of this instance.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.context.name
    }

    /// Where others reach this instance.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.context.own.address
    }

    /// The id of the cluster. A restored or forced cluster has a new one.
    #[must_use]
    pub fn cluster_id(&self) -> ClusterId {
        self.lineage.cluster
    }

    /// The first revision after the latest restore or forced cluster, if there was one.
    #[must_use]
    pub fn restored_at(&self) -> Option<Revision> {
        self.lineage.is_restored.then_some(self.lineage.began)
    }

    /// Whether this instance votes, as far as it knows.
    #[must_use]
    pub fn is_voter(&self) -> bool {
        self.context.member().is_some_and(|it| it.consensus().voters().contains_key(&it.id()))
    }

    /// The addresses of the voters, as last reported by the leader.
    #[must_use]
    pub fn voters(&self) -> Vec<String> {
        self.context.status.borrow().voters.clone()
    }

    /// Uses another secret from now on.
    pub fn set_secret(&self, secret: &Secret) -> Result<(), Error> {
        Ok(self.context.port.iter().try_for_each(|port| port.set_secret(secret))?)
    }

    /// Ends the effect of [`AutopilotSettings::defers_vote`].
    pub fn allow_vote(&self) {
        self.context.status.send_modify(|status| status.is_vote_allowed = true);
        self.context.wake_driver.notify_one();
    }

    /// Hands over the vote, if this instance has one, and takes none until its next start. The store goes on working.
    ///
    /// # Errors
    /// [`Error::Refused`] if the cluster cannot do without this voter, or has no leader. The instance then stays.
    #[boxed]
    pub async fn leave(&self) -> Result<(), Error> {
        self.context.status.send_modify(|status| status.departure = Some(Ok(())));
        self.context.wake_driver.notify_one();
        let outcome = |status: &Status| match status.departure {
            Some(Err(reason)) => Some(Err(Error::Refused { reason: reason.to_owned() })),
            _ => (!status.is_member).then_some(Ok(())),
        };
        self.context.wait_for(outcome).await?
    }

    /// Waits until the instance has stopped because of a failure, and returns that.
    pub async fn failed(&self) -> Error {
        self.context.failed().await
    }

    /// Stops as a crash would. The directory and the port are free when it returns.
    #[boxed]
    pub async fn kill(&self) {
        self.stop_tasks().await;
        self.context.close().await;
    }

    async fn stop_tasks(&self) {
        drop(self.open_store.lock().take());
        self.tasks.stop().await;
        self.context.status.send_modify(|status| status.is_stopped = true);
    }
}

/// Releases the member and the port, to which clones of the store still refer.
impl Drop for Autopilot {
    fn drop(&mut self) {
        drop(self.context.take_member());
        if let Some(port) = self.context.port.clone()
            && Handle::try_current().is_ok()
        {
            drop(spawn_detached(async move { port.close().await }));
        }
    }
}
