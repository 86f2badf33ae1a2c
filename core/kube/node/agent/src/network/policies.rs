//! Enforces NetworkPolicies for this node's pods by rules in their own networks.
//!
//! Invariants: a pod has its rules before its first container starts, and does not start if they
//! cannot be set. Until the cache of policies has synced, no rules change, and only static pods
//! start. If pods share the node's network, policies are not enforced, and a condition of the
//! node says so.

use super::NetworkMode;
use crate::base::error::BoxError;
use crate::base::pod_spec::host_name;
use crate::context::NodeContext;
use crate::context::pod_manager::PodManager;
use crate::lifecycle::status::ContainerEvent;
use quorate_kinds::NetworkPolicy;
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_network::policy::{Allowed, PolicyTable, PolicyWatch, Ranges, is_complete};
use quorate_pod_network::{Exception, PodNetwork, Restrictions};
use quorate_reconcile::{Snapshot, SyncingCache};
use quorate_resources::{Kind, Object};
use quorate_seams::sync::Mutex;
use quorate_seams::{spawn_blocking, timeout};
use quorate_types::{ContextError, ObjectKey, Uid};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// Wait before a failed update of rules is repeated.
const RETRY: Duration = Duration::from_secs(1);
/// How long a starting pod waits until the policies that select it are known.
const POLICY_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of one wait for the first policies, which is then repeated.
const SYNC_TIMEOUT: Duration = Duration::from_secs(3600);

/// Everything of ICMP, TCP, UDP and SCTP but port 53.
const ALL_BUT_DNS: [(u8, u16, u16); 6] = [
    (1, 0, u16::MAX),
    (6, 0, 52),
    (6, 54, u16::MAX),
    (17, 0, 52),
    (17, 54, u16::MAX),
    (132, 0, u16::MAX),
];

/// Keeps the rules in the networks of pods in line with the policies.
#[derive(Debug)]
pub(crate) struct PolicyEnforcer {
    node: Arc<NodeContext>,
    mode: watch::Receiver<NetworkMode>,
    policies: Option<SyncingCache>,
    /// The rules of connected pods; `None` while they are unknown.
    rules: Mutex<BTreeMap<Uid, Option<Restrictions>>>,
    renewed: Notify,
    /// The policies that are known to exceed their budget.
    too_large: Mutex<BTreeSet<ObjectKey>>,
}

impl PolicyEnforcer {
    pub(super) fn new(
        node: Arc<NodeContext>,
        mode: watch::Receiver<NetworkMode>,
        policies: Option<SyncingCache>,
        connected: Vec<Uid>,
    ) -> Self {
        let rules = Mutex::new(connected.into_iter().map(|pod| (pod, None)).collect());
        Self { node, mode, policies, rules, renewed: Notify::new(), too_large: Mutex::default() }
    }

    /// Sets the rules of all restricted pods again.
    pub(super) fn renew(&self) {
        for rules in self.rules.lock().values_mut() {
            rules.take_if(|rules| *rules != Restrictions::default());
        }
        self.renewed.notify_one();
    }

    /// Whether a pod is connected and has rules other than these.
    fn differs(&self, pod: &Uid, wanted: &Restrictions) -> bool {
        self.rules.lock().get(pod).is_some_and(|known| known.as_ref() != Some(wanted))
    }

    /// Status, reason and message of the condition that says whether policies are enforced for pods
    /// of this node; `None` as long as that is unknown.
    pub(crate) fn condition(&self) -> Option<(&'static str, &'static str, &'static str)> {
        let mode = self.mode.borrow().clone();
        Some(match (mode, &self.policies) {
            (NetworkMode::Own(network), Some(policies))
                if policies.snapshot().is_some_and(|it| is_complete(&it)) =>
            {
                let message = match network.guards_sources() {
                    true if network.guards_raw_sockets() => "network policies are enforced",
                    true => {
                        "network policies are enforced, but a pod with NET_RAW can pass its egress rules: the kernel's \
                         nftables lack the egress hook, route realms or connection labels"
                    }
                    false => {
                        "network policies are enforced, but a pod with NET_RAW can forge its address: the kernel has \
                         no nftables for bridges"
                    }
                };
                ("True", "PodsHaveNetworks", message)
            }
            (NetworkMode::Own(_), Some(_)) => return None,
            (NetworkMode::Own(_), None) => {
                ("False", "PoliciesNotSeen", "the agent does not receive network policies")
            }
            _ => ("False", "SharedNetwork", "pods share the network of their node"),
        })
    }

    /// Stops updating the rules of a pod that has terminated, because its network is about to be
    /// removed.
    pub(crate) fn forget(&self, pod: &Uid) {
        self.rules.lock().remove(pod);
    }

    /// Sets the rules of a pod that has just been connected.
    pub(super) async fn restrict_new(&self, pod: &Uid, namespace: OwnedFd) -> Result<(), BoxError> {
        let key = self.node.cache.snapshot().and_then(|all| all.by_uid(pod)).map(|pod| pod.key());
        let Some(policies) = self.policies_for(key.as_ref()).await? else {
            self.rules.lock().entry(pod.clone()).or_default();
            return Ok(());
        };
        let scope = key.as_ref().and_then(|key| key.namespace.as_deref()).unwrap_or_default();
        let has_policies =
            policies.objects_in(&NetworkPolicy::group_kind(), scope).next().is_some();
        let table =
            if has_policies { PolicyTable::read(&policies) } else { PolicyTable::default() };
        let wanted = match key.as_ref().filter(|key| table.of(key).is_some()) {
            Some(key) => restrictions(key, &table, &self.exempt(&table)),
            None => Restrictions::default(),
        };
        // A new network has no rules, so there is nothing to do unless the pod needs some or had
        // others before.
        if wanted != Restrictions::default() || self.differs(pod, &wanted) {
            self.restrict(namespace, wanted.clone()).await?;
        }
        self.rules.lock().insert(pod.clone(), Some(wanted));
        if let Some(policy) = key.and_then(|key| table.of(&key)?.too_large.clone()) {
            self.warn_of(&policy);
        }
        Ok(())
    }

    /// The policies, once they are known to cover this pod; `None` if the servers do not send any.
    /// A static pod has no key, and does not wait for them.
    async fn policies_for(
        &self,
        pod: Option<&ObjectKey>,
    ) -> Result<Option<Snapshot>, ContextError> {
        let Some(policies) = &self.policies else { return Ok(None) };
        let Some(pod) = pod else { return Ok(policies.snapshot().filter(is_complete)) };
        let unknown = || ContextError::new("the network policies for the pod are not known yet");
        let synced =
            timeout(&*self.node.seams.clock, POLICY_TIMEOUT, policies.wait_for_sync()).await;
        let policies = synced.ok_or_else(unknown)?;
        if !is_complete(&policies.snapshot()) {
            return Ok(None);
        }
        // The pod arrives through another cache, which may be ahead of this one.
        let found = policies.until(&self.node.seams.clock, POLICY_TIMEOUT, |snapshot| {
            let none = !snapshot.has_any(&NetworkPolicy::group_kind());
            (none || snapshot.get::<Pod>(pod).is_some()).then(|| snapshot.clone())
        });
        found.await.map(Some).ok_or_else(unknown)
    }

    async fn restrict(&self, namespace: OwnedFd, rules: Restrictions) -> Result<(), BoxError> {
        let NetworkMode::Own(network) = self.mode.borrow().clone() else { return Ok(()) };
        let set = spawn_blocking(move || network.isolate(namespace, &rules)).await;
        Ok(set.ok_or("setting the pod's network policies failed, see the agent's log")??)
    }

    /// Follows the policies and the objects that they select until the future is dropped.
    pub(crate) async fn run(self: Arc<Self>, pods: Arc<PodManager>) {
        let clock = Arc::clone(&self.node.seams.clock);
        let Some(cache) = &self.policies else { return };
        let cache = cache.wait_for_sync().await;
        while cache
            .until(&clock, SYNC_TIMEOUT, |known| is_complete(known).then_some(()))
            .await
            .is_none()
        {}
        let mut policies = PolicyWatch::new(cache, Arc::clone(&clock));
        loop {
            let settled = self.update_rules(&pods, policies.table()).await;
            tokio::select! {
                biased;
                () = policies.changed() => {}
                () = self.renewed.notified() => {}
                () = clock.sleep(RETRY), if !settled => {}
            }
        }
    }

    /// Updates the rules of all connected pods. Returns whether all are up to date.
    async fn update_rules(&self, pods: &PodManager, table: &PolicyTable) -> bool {
        let (mut settled, exempt) = (true, self.exempt(table));
        let mut too_large = BTreeSet::new();
        for (pod, runs) in pods.active() {
            let wanted = restrictions(&runs.key, table, &exempt);
            if let Some(policy) = table.of(&runs.key).and_then(|it| it.too_large.as_ref()) {
                too_large.insert(policy.clone());
            }
            let executor =
                self.node.executor(&runs.executor).filter(|it| it.capabilities().sandboxes);
            let Some(executor) = executor.filter(|_| self.differs(&pod, &wanted)) else {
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
                Err(error) => Err(error.into()),
            };
            if !self.rules.lock().contains_key(&pod) {
                // The pod has terminated meanwhile. If that was before the call above, the call has
                // created a new sandbox.
                if let Err(error) = executor.remove_pod(&pod).await {
                    tracing::warn!(pod = %runs.key, %error, "cannot remove the sandbox of a terminated pod");
                }
                continue;
            }
            match updated {
                Ok(()) => drop(self.rules.lock().insert(pod, Some(wanted))),
                Err(error) => {
                    tracing::warn!(pod = %runs.key, %error, "cannot enforce network policies, trying again");
                    settled = false;
                }
            }
        }
        self.too_large.lock().retain(|policy| too_large.contains(policy));
        too_large.iter().for_each(|policy| self.warn_of(policy));
        settled
    }

    /// Writes an event for a policy that exceeds its budget, once.
    fn warn_of(&self, policy: &ObjectKey) {
        let known = self.policies.as_ref().and_then(SyncingCache::snapshot);
        let Some(object) = known.and_then(|it| it.object(&NetworkPolicy::group_kind(), policy))
        else {
            return;
        };
        if self.too_large.lock().insert(policy.clone()) {
            let message = "The policies of this namespace expand to more rules than a node accepts, so pods that this \
                           one selects may connect less than it allows: use fewer rules, peers or ports";
            let event = ContainerEvent::warning("", "TooLarge", message.to_owned());
            self.node.events.record_about(Object::clone(&object), event);
        }
    }

    /// Who is exempt from the policies of this node's pods.
    fn exempt(&self, table: &PolicyTable) -> Exempt {
        if table.is_empty() {
            return Exempt::default();
        }
        let machine = PodNetwork::machine_addresses().unwrap_or_default();
        Exempt::new(table, &machine, self.node.options.host_ip())
    }

    /// The pod's host name, if it has one. The outer option is `None` while the cache does not
    /// contain the pod.
    fn host_name(&self, pod: &ObjectKey) -> Option<Option<String>> {
        let pod = self.node.cache.snapshot()?.get::<Pod>(pod)?;
        Some(host_name(&pod).unwrap_or_default())
    }
}

/// The addresses that no policy keeps from a pod.
#[derive(Debug, Default)]
struct Exempt {
    /// Those of the nodes of its machine.
    own: Ranges,
    /// These, and the gateways of all nodes: from there only proxies connect, which have checked the policies for their
    /// clients.
    callers: Ranges,
}

impl Exempt {
    /// What other nodes publish counts only if this machine really has it.
    fn new(table: &PolicyTable, machine: &BTreeSet<Ipv4Addr>, node: IpAddr) -> Self {
        let mut own = machine & table.nodes();
        if let IpAddr::V4(node) = node {
            own.insert(node);
        }
        let callers = own.iter().copied().chain(table.gateways()).collect();
        Self { own: own.into_iter().collect(), callers }
    }
}

/// The rules that follow from the policies for a pod.
fn restrictions(pod: &ObjectKey, table: &PolicyTable, exempt: &Exempt) -> Restrictions {
    let Some(policy) = table.of(pod) else { return Restrictions::default() };
    let exception =
        |peers: &Ranges, ports| Exception { peers: Some(peers.iter().collect()), ports };
    // An `ipBlock` that admits a machine also admits what its programs send through a tunnel.
    let with_tunnels = |allowed: &Allowed| {
        let mut allowed = allowed.clone();
        if let Some(peers) = &mut allowed.peers {
            let admitted = table.tunnel_addresses().filter(|(machine, _)| peers.contains(*machine));
            *peers = Arc::new(peers.union(&admitted.map(|(_, tunnel)| tunnel).collect()));
        }
        Exception::from(&allowed)
    };
    let ingress = policy.ingress.as_ref().map(|all| {
        [exception(&exempt.callers, None)].into_iter().chain(all.iter().map(with_tunnels)).collect()
    });
    let egress = policy.egress.as_ref().map(|all| {
        let ports = (!policy.allows_dns).then(|| ALL_BUT_DNS.into());
        let machine = (policy.allows_dns || !all.is_empty()).then(|| exception(&exempt.own, ports));
        machine.into_iter().chain(all.iter().map(Exception::from)).collect()
    });
    Restrictions { ingress, egress }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_reconcile::Cache;
    use serde_json::json;

    #[test]
    fn a_closed_pod_admits_its_own_machine_and_the_gateways_of_others() {
        let (_cache, feeder) = Cache::builder().synced(Arc::new(quorate_kinds::registry()), []);
        let node = |number: u8| {
            let addresses =
                json!([{ "type": "InternalIP", "address": format!("192.168.7.{number}") }]);
            json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": format!("n{number}") },
                "spec": { "podCIDR": format!("10.20.{number}.0/24") }, "status": { "addresses": addresses } })
        };
        let metadata = json!({ "name": "web", "namespace": "shop" });
        let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": { "containers": [] } });
        let mut policy = json!({ "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata,
            "spec": { "podSelector": {}, "policyTypes": ["Ingress", "Egress"] } });
        for object in [node(1), node(2), pod, policy.clone()] {
            feeder.put(Object::from_value(object).unwrap());
        }
        let table = PolicyTable::read(&feeder.snapshot());
        let machine = [[10, 20, 1, 1], [172, 17, 0, 1], [192, 168, 7, 1]].map(Ipv4Addr::from);
        let exempt = Exempt::new(&table, &machine.into(), [192, 168, 7, 1].into());
        let rules = restrictions(&ObjectKey::namespaced("shop", "web"), &table, &exempt);
        let peers = |side: Option<Vec<Exception>>| -> Vec<String> {
            let all = side.unwrap().into_iter().flat_map(|it| it.peers.unwrap());
            all.map(|(first, _)| first.to_string()).collect()
        };
        assert_eq!(peers(rules.ingress), ["10.20.1.1", "10.20.2.1", "192.168.7.1"]);
        assert_eq!(rules.egress, Some(Vec::new()));

        let other = json!([{ "ipBlock": { "cidr": "192.168.7.2/32" } }]);
        policy["spec"]["ingress"] = json!([{ "from": other }]);
        policy["spec"]["egress"] = json!([{ "to": other }]);
        feeder.put(Object::from_value(policy).unwrap());
        let table = PolicyTable::read(&feeder.snapshot());
        let rules = restrictions(&ObjectKey::namespaced("shop", "web"), &table, &exempt);
        assert_eq!(peers(rules.ingress)[3..], ["10.20.2.0", "192.168.7.2"]);
        assert_eq!(rules.egress.as_ref().unwrap()[0].ports, Some(ALL_BUT_DNS.into()));
        assert_eq!(peers(rules.egress), ["10.20.1.1", "192.168.7.1", "192.168.7.2"]);
    }
}
