//! Enforces NetworkPolicies for this node's pods by rules in their own networks.
//!
//! Invariants: a pod has its rules before its first container starts, and does not start if they
//! cannot be set. Until the cache of policies has synced, no rules change, and only static pods
//! start. If pods share the node's network, policies are not enforced, and a condition of the
//! node says so.

use super::{Networks, Node};
use crate::pod::host_name;
use quorate_kinds::NetworkPolicy;
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_network::policy::{Allowed, Direction, PolicyTable, PolicyWatch, Ranges, is_told};
use quorate_pod_network::{Exception, Restrictions};
use quorate_reconcile::{Snapshot, SyncingCache};
use quorate_seams::sync::Mutex;
use quorate_seams::{spawn_blocking, timeout};
use quorate_types::{ObjectKey, Uid};
use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

/// Wait before a failed update of rules is repeated.
const RETRY: Duration = Duration::from_secs(1);
/// How long a starting pod waits until the policies that select it are known.
const PATIENCE: Duration = Duration::from_secs(5);
/// Timeout of one wait for the first policies, which is then repeated.
const LOOK: Duration = Duration::from_secs(3600);

/// The rules of connected pods; `None` for pods that an earlier agent has connected.
#[derive(Debug, Default)]
pub(super) struct PodRules(Mutex<BTreeMap<Uid, Option<Restrictions>>>);

impl PodRules {
    fn of_former(pods: impl IntoIterator<Item = Uid>) -> Self {
        Self(Mutex::new(pods.into_iter().map(|pod| (pod, None)).collect()))
    }

    pub(super) fn forget(&self, pod: &Uid) {
        self.0.lock().remove(pod);
    }

    fn has(&self, pod: &Uid) -> bool {
        self.0.lock().contains_key(pod)
    }

    /// Whether a pod is connected and has rules other than these.
    fn differ(&self, pod: &Uid, wanted: &Restrictions) -> bool {
        self.0.lock().get(pod).is_some_and(|known| known.as_ref() != Some(wanted))
    }

    fn note(&self, pod: &Uid, rules: Restrictions) {
        self.0.lock().insert(pod.clone(), Some(rules));
    }

    /// Records that a pod is connected and that its rules are still unknown.
    fn note_unknown(&self, pod: &Uid) {
        self.0.lock().entry(pod.clone()).or_default();
    }
}

impl Node {
    /// Sets the cache with all policies and the objects that they select. `pods` were connected by
    /// an earlier agent.
    pub(crate) fn with_policies(
        mut self,
        policies: Option<SyncingCache>,
        pods: impl IntoIterator<Item = Uid>,
    ) -> Self {
        self.connections.policies = policies;
        self.connections.rules = PodRules::of_former(pods);
        self
    }

    /// Status, reason and message of the condition that says whether policies are enforced for pods
    /// of this node; `None` as long as that is unknown.
    pub(super) fn policy_condition(&self) -> Option<(&'static str, &'static str, &'static str)> {
        Some(match (self.networks(), &self.connections.policies) {
            (Networks::Own(_), Some(policies))
                if policies.snapshot().is_some_and(|it| is_told(&it)) =>
            {
                ("True", "PodsHaveNetworks", "network policies are enforced")
            }
            (Networks::Own(_), Some(_)) => return None,
            (Networks::Own(_), None) => {
                ("False", "PoliciesNotSeen", "the agent does not receive network policies")
            }
            _ => ("False", "SharedNetwork", "pods share the network of their node"),
        })
    }

    /// Stops updating the rules of a pod that has terminated, because its network is about to be
    /// removed.
    pub(crate) fn forget_rules(&self, pod: &Uid) {
        self.connections.rules.forget(pod);
    }

    /// Sets the rules of a pod that has just been connected.
    pub(super) async fn restrict_new(&self, pod: &Uid, namespace: OwnedFd) -> Result<(), String> {
        let key = self.cache.snapshot().and_then(|all| all.by_uid(pod)).map(|pod| pod.key());
        let Some(policies) = self.policies_for(key.as_ref()).await? else {
            self.connections.rules.note_unknown(pod);
            return Ok(());
        };
        let table = PolicyTable::read(&policies);
        let wanted = key.map(|key| restrictions(&key, &table)).unwrap_or_default();
        // A new network has no rules, so there is nothing to do unless the pod needs some or had
        // others before.
        if wanted != Restrictions::default() || self.connections.rules.differ(pod, &wanted) {
            self.restrict(namespace, wanted.clone()).await?;
        }
        self.connections.rules.note(pod, wanted);
        Ok(())
    }

    /// The policies, once they are known to cover this pod; `None` if the servers do not send any.
    /// A static pod has no key, and does not wait for them.
    async fn policies_for(&self, pod: Option<&ObjectKey>) -> Result<Option<Snapshot>, String> {
        let Some(policies) = &self.connections.policies else { return Ok(None) };
        let Some(pod) = pod else { return Ok(policies.snapshot().filter(is_told)) };
        let unknown = || "the network policies for the pod are not known yet".to_owned();
        let synced = timeout(&*self.seams.clock, PATIENCE, policies.wait_for_sync()).await;
        let policies = synced.ok_or_else(unknown)?;
        if !is_told(&policies.snapshot()) {
            return Ok(None);
        }
        // The pod arrives through another cache, which may be ahead of this one.
        let found = policies.until(&self.seams.clock, PATIENCE, |snapshot| {
            let none = snapshot.list::<NetworkPolicy>().next().is_none();
            (none || snapshot.get::<Pod>(pod).is_some()).then(|| snapshot.clone())
        });
        found.await.map(Some).ok_or_else(unknown)
    }

    async fn restrict(&self, namespace: OwnedFd, rules: Restrictions) -> Result<(), String> {
        let Networks::Own(network) = self.networks() else { return Ok(()) };
        let set = spawn_blocking(move || network.restrict(namespace, &rules)).await;
        set.ok_or("setting the pod's network policies failed, see the agent's log")?
            .map_err(|it| it.to_string())
    }

    /// Follows the policies and the objects that they select until the future is dropped.
    pub(crate) async fn watch_policies(self: Arc<Self>) {
        let clock = Arc::clone(&self.seams.clock);
        let Some(cache) = &self.connections.policies else { return };
        let cache = cache.wait_for_sync().await;
        while cache.until(&clock, LOOK, |known| is_told(known).then_some(())).await.is_none() {}
        let mut policies = PolicyWatch::new(cache, Arc::clone(&clock));
        loop {
            let settled = self.update_rules(policies.table()).await;
            tokio::select! {
                () = policies.changed() => {}
                () = clock.sleep(RETRY), if !settled => {}
            }
        }
    }

    /// Updates the rules of all connected pods. Returns whether all are up to date.
    async fn update_rules(&self, table: &PolicyTable) -> bool {
        let runs = self.pods.runs.lock().clone();
        let mut settled = true;
        for (pod, runs) in runs.into_iter().filter(|(_, runs)| !runs.over) {
            let wanted = restrictions(&runs.key, table);
            let executor = self.executor(&runs.executor).filter(|it| it.capabilities().sandboxes);
            let Some(executor) = executor.filter(|_| self.connections.rules.differ(&pod, &wanted))
            else {
                continue;
            };
            // The first call creates the sandbox, so it needs the host name. This may be a pod of
            // an earlier agent that is about to start again.
            let Some(name) = self.host_name(&runs.key) else {
                settled = false;
                continue;
            };
            let updated = match executor.open_sandbox(&pod, name.as_deref()).await {
                Ok(namespace) => self.restrict(namespace, wanted.clone()).await,
                Err(error) => Err(error.to_string()),
            };
            if !self.connections.rules.has(&pod) {
                // The pod has terminated meanwhile. If that was before the call above, the call has
                // created a new sandbox.
                if let Err(error) = executor.remove_pod(&pod).await {
                    tracing::warn!(pod = %runs.key, %error, "cannot remove the sandbox of a terminated pod");
                }
                continue;
            }
            match updated {
                Ok(()) => self.connections.rules.note(&pod, wanted),
                Err(error) => {
                    tracing::warn!(pod = %runs.key, error, "cannot enforce network policies, trying again");
                    settled = false;
                }
            }
        }
        settled
    }

    /// The pod's host name, if it has one. The outer option is `None` while the cache does not
    /// contain the pod.
    fn host_name(&self, pod: &ObjectKey) -> Option<Option<String>> {
        let pod = self.cache.snapshot()?.get::<Pod>(pod)?;
        Some(host_name(&pod).unwrap_or_default())
    }
}

/// The rules that follow from the policies for a pod. Nodes are always allowed: those of other
/// machines check the policies themselves before they connect.
fn restrictions(pod: &ObjectKey, table: &PolicyTable) -> Restrictions {
    let Some(policy) = table.of(pod) else { return Restrictions::default() };
    let ranges = |ranges: &Ranges| ranges.iter().collect();
    let nodes: Ranges = table.nodes().iter().copied().collect();
    let nodes = Exception { peers: Some(ranges(&nodes)), ports: None };
    let exception = |allowed: &Allowed| Exception {
        peers: allowed.peers.as_deref().map(ranges),
        ports: allowed.ports.as_ref().map(|ports| {
            ports.iter().map(|(protocol, first, last)| (protocol.number(), *first, *last)).collect()
        }),
    };
    let side = |direction: &Direction| {
        let all = direction.as_ref()?.iter().map(exception);
        Some([nodes.clone()].into_iter().chain(all).collect())
    };
    Restrictions { ingress: side(&policy.ingress), egress: side(&policy.egress) }
}
