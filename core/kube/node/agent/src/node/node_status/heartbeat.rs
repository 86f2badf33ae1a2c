//! Renews the node's lease: one small write per heartbeat.
//!
//! When the lease expires, the control plane considers the node lost. The agent keeps its pods
//! running, so that a service that is cut off from the control plane stays available, and stops those
//! that were evicted as soon as it learns of that. [`AgentStatus`](crate::AgentStatus) shows that the
//! lease is lost.

use super::object::{NodeStatusManager, Readiness, json};
use super::throttle::LogThrottle;
use crate::base::object::{new_object, part_of};
use crate::base::time::micro_time;
use crate::context::NodeContext;
use crate::context::lease::{NodeLease, Renewal};
use crate::context::pod_manager::PodManager;
use quorate_kinds::failover;
use quorate_kinds::k8s_openapi::api::coordination::v1::LeaseSpec;
use quorate_resources::{Error, Object};
use quorate_seams::{Monotonic, bug, timeout};
use quorate_types::{GroupKind, ObjectKey, Uid};
use std::sync::Arc;
use std::time::Duration;

/// The namespace of node leases.
const NAMESPACE: &str = "kube-node-lease";

/// Keeps the Node object and the lease up to date.
#[derive(Debug)]
pub(crate) struct Heartbeat {
    node: Arc<NodeContext>,
    pods: Arc<PodManager>,
    status: Arc<NodeStatusManager>,
    renewals: Arc<NodeLease>,
    lease: Option<Object>,
    /// The Lease that was renewed last, and how many there have been.
    uid: Option<Uid>,
    generation: u64,
    warning: LogThrottle,
    /// Whether the last log message was about a failure.
    has_warned: bool,
}

impl Heartbeat {
    pub(crate) fn new(
        node: Arc<NodeContext>,
        pods: Arc<PodManager>,
        status: Arc<NodeStatusManager>,
        renewals: Arc<NodeLease>,
    ) -> Self {
        let warning = LogThrottle::default();
        Self {
            node,
            pods,
            status,
            renewals,
            lease: None,
            uid: None,
            generation: 0,
            warning,
            has_warned: false,
        }
    }

    /// Sends heartbeats until the future is dropped.
    pub(crate) async fn run(mut self) {
        let clock = self.node.seams.clock.clone();
        let mut intervals = self.renewals.intervals();
        let mut took = Duration::ZERO;
        loop {
            let usual = self.node.options.heartbeat;
            let beat = intervals.borrow_and_update().values().copied().fold(usual, Ord::min);
            // A heartbeat that hangs must not delay the next one, but on a slow link, one has to get through.
            let (limit, began) = ((2 * took).clamp(beat, usual.saturating_mul(2)), clock.now());
            let outcome = timeout(&*clock, limit, self.beat()).await;
            took = clock.now() - began;
            let outcome = outcome.unwrap_or(Err(Error::Store(quorate_store::Error::Timeout)));
            let wait = if outcome.is_ok() { beat } else { beat / 8 };
            self.log(outcome);
            self.publish_status();
            if bug("agent-stops-pods-without-servers") {
                self.pods.notify_all();
            }
            timeout(&*clock, wait, intervals.changed()).await;
        }
    }

    /// Logs failures once a minute, and their end.
    fn log(&mut self, outcome: Result<(), Error>) {
        let node = &self.node.options.node_name;
        match outcome {
            Ok(()) if self.has_warned => {
                tracing::info!(node, "heartbeats succeed again");
                self.has_warned = false;
            }
            Err(error) if self.warning.allows(self.node.seams.clock.now()) => {
                tracing::warn!(node, %error, "heartbeat failed, retrying");
                self.has_warned = true;
            }
            _ => {}
        }
    }

    fn publish_status(&self) {
        let now = self.node.seams.clock.boot_time();
        let lease = self.renewals.state(self.node.options.lease_duration, now);
        let pods = self.pods.count();
        self.node.status.send_if_modified(|status| {
            let changed = status.lease != lease || status.pods != pods;
            status.lease = lease;
            status.pods = pods;
            changed
        });
    }

    /// Renews the lease, and writes the Node object if necessary. A renewed lease counts even if
    /// writing the object fails, because the control plane judges the node by its lease.
    async fn beat(&mut self) -> Result<(), Error> {
        let sent = self.node.seams.clock.boot_time();
        if self.lease.is_none() {
            let registered = self.status.register(Readiness::Ready).await;
            self.lease = Some(self.first_lease().await?);
            self.renewed(sent);
            return registered;
        }
        self.renew().await?;
        self.renewed(sent);
        if self.status.needs_registration() {
            self.status.register(Readiness::Ready).await?;
        }
        Ok(())
    }

    fn renewed(&mut self, sent: Monotonic) {
        let confirmed = self.node.seams.clock.boot_time();
        let uid = self.lease.as_ref().and_then(|lease| lease.metadata.uid.clone());
        self.generation += u64::from(uid != self.uid);
        self.uid = uid;
        self.renewals.renewed(Renewal { sent, confirmed, generation: self.generation });
    }

    async fn renew(&mut self) -> Result<(), Error> {
        let Some(mut lease) = self.lease.take() else { return Ok(()) };
        // Without a resource version, the last write wins. Only this agent renews the lease.
        lease.metadata.resource_version = None;
        self.fill(&mut lease);
        match self.node.objects.update(lease.clone()).await {
            Ok(renewed) => self.lease = Some(renewed),
            Err(error) if error.is_not_found() || error.is_conflict() => {
                self.lease = Some(self.first_lease().await?);
            }
            Err(error) => {
                self.lease = Some(lease);
                return Err(error);
            }
        }
        Ok(())
    }

    /// Creates the lease, or takes over that of an earlier agent of this node.
    async fn first_lease(&self) -> Result<Object, Error> {
        let objects = &self.node.objects;
        let key = ObjectKey::namespaced(NAMESPACE, &self.node.options.node_name);
        let kind = GroupKind::new("coordination.k8s.io", "Lease");
        let mut fresh = new_object("coordination.k8s.io/v1", "Lease", key.clone());
        self.fill(&mut fresh);
        match objects.get(&kind, &key).await {
            Ok(mut current) => {
                self.fill(&mut current);
                objects.update(current).await
            }
            Err(error) if error.is_not_found() => match objects.create(fresh.clone()).await {
                Err(Error::NamespaceMissing { .. }) => {
                    self.create_namespace().await?;
                    objects.create(fresh).await
                }
                created => created,
            },
            Err(error) => Err(error),
        }
    }

    async fn create_namespace(&self) -> Result<(), Error> {
        let namespace = new_object("v1", "Namespace", ObjectKey::cluster(NAMESPACE));
        match self.node.objects.create(namespace).await {
            Err(error) if !error.is_already_exists() => Err(error),
            _ => Ok(()),
        }
    }

    fn fill(&self, lease: &mut Object) {
        lease.metadata.annotations.insert(failover::SUPPORTED.to_owned(), "true".to_owned());
        // The garbage collector then deletes the lease together with the Node.
        lease.metadata.owner_references = Vec::from_iter(self.node.cached_object().map(|node| {
            let mut owner = node.owner_reference();
            (owner.controller, owner.block_owner_deletion) = (false, false);
            owner
        }));
        lease.body.insert("spec".to_owned(), self.spec(lease));
    }

    fn spec(&self, current: &Object) -> serde_json::Value {
        let options = &self.node.options;
        let now = micro_time(self.node.seams.clock.wall().as_millis());
        let before: LeaseSpec = part_of(current, "spec");
        let seconds = options.lease_duration.as_millis().div_ceil(1000);
        json(&LeaseSpec {
            holder_identity: Some(options.node_name.clone()),
            lease_duration_seconds: Some(i32::try_from(seconds).unwrap_or(i32::MAX)),
            acquire_time: before.acquire_time.clone().or_else(|| Some(now.clone())),
            renew_time: Some(now),
            ..before
        })
    }
}
