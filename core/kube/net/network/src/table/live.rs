//! The table of a cache, updated incrementally from its changes.
//!
//! Invariant: it always equals the result of [`ProxyTable::read`](super::ProxyTable::read), apart from the
//! further addresses of the machine.

use super::{Backing, Frontend, Omission, Rank, ServicePods, of_port, of_service};
use crate::load_balancer::is_off;
use crate::table::gate::{LocalNode, LocalNodes, ProxyGate, Tenants, cidrs};
use crate::table::host_ports::HostPorts;
use quorate_kinds::{Node, Service};
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::Kind;
use quorate_types::ObjectKey;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

/// An object that wants to be served at some addresses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Claimant {
    Service(ObjectKey),
    /// A pod with host ports.
    Pod(ObjectKey),
}

impl Claimant {
    fn namespace(&self) -> &str {
        let (Self::Service(key) | Self::Pod(key)) = self;
        key.namespace.as_deref().unwrap_or_default()
    }
}

/// How a claimant wants an address to be served.
#[derive(Debug)]
struct Claim {
    rank: Rank,
    /// When the Service was created.
    created: Option<String>,
    backing: Backing,
}

/// Returns whether this machine has an address.
type IsLocal = Box<dyn Fn(IpAddr) -> bool + Send>;

/// The table, with all data that it is computed from.
pub(crate) struct LiveTable {
    here: IsLocal,
    tenants: Tenants,
    /// The nodes that have an address of this machine.
    nodes: LocalNodes,
    gate: ProxyGate,
    slices: ServicePods,
    ports: HostPorts,
    claims: BTreeMap<Frontend, BTreeMap<Claimant, Claim>>,
    /// The frontends of each claimant.
    wanted: BTreeMap<Claimant, BTreeSet<Frontend>>,
    /// The Services with external addresses.
    external: BTreeSet<Claimant>,
    /// What is left out of each Service, and the part of that which is not reported yet.
    omissions: BTreeMap<ObjectKey, Omission>,
    unreported: BTreeMap<ObjectKey, Omission>,
}

impl fmt::Debug for LiveTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LiveTable").field("claims", &self.claims).finish_non_exhaustive()
    }
}

/// The frontends whose backing has changed; `None` if a frontend is no longer served.
pub(crate) type Changed = BTreeMap<Frontend, Option<Backing>>;

impl LiveTable {
    /// Reads the table. The whole table counts as changed.
    pub(crate) fn read(
        snapshot: &Snapshot,
        tenants: Tenants,
        here: impl Fn(IpAddr) -> bool + Send + 'static,
    ) -> (Self, Changed) {
        let mut table = Self {
            tenants,
            nodes: LocalNode::all(snapshot, &here),
            gate: ProxyGate::default(),
            here: Box::new(here),
            slices: ServicePods::read(snapshot),
            ports: HostPorts::of(snapshot),
            claims: BTreeMap::new(),
            wanted: BTreeMap::new(),
            external: BTreeSet::new(),
            omissions: BTreeMap::new(),
            unreported: BTreeMap::new(),
        };
        table.renew_gate(snapshot);
        let all = table.all(snapshot);
        let changed = table.settle(snapshot, all);
        (table, changed)
    }

    /// The backing of a frontend. If several objects want the same address, their [`Rank`] decides.
    pub(crate) fn get(&self, frontend: &Frontend) -> Option<&Backing> {
        let claims = self.claims.get(frontend)?.iter();
        let first = claims.min_by_key(|(claimant, claim)| (claim.rank, &claim.created, *claimant));
        first.map(|(_, claim)| &claim.backing)
    }

    /// Whether [`Self::update`] has any use for a change.
    pub(crate) fn concerns(change: &CacheChange) -> bool {
        match change.kind.kind.as_str() {
            "Pod" => change.versions().any(|pod| pod.pointer("/status/podIP").is_some()),
            kind => matches!(kind, "Service" | "EndpointSlice" | "Node"),
        }
    }

    /// Applies the changes that led to this snapshot.
    pub(crate) fn update(&mut self, snapshot: &Snapshot, changes: &[CacheChange]) -> Changed {
        let (mut concerned, mut all, mut services) = (BTreeSet::new(), false, false);
        for change in changes {
            match (change.kind.group.as_str(), change.kind.kind.as_str()) {
                ("", "Service") => {
                    concerned.insert(Claimant::Service(change.key.clone()));
                    services = true;
                    all |= is_off(snapshot) != self.gate.is_service_lb_off;
                }
                ("discovery.k8s.io", "EndpointSlice") => {
                    let services = self.slices.note(snapshot, change);
                    concerned.extend(services.into_iter().map(Claimant::Service));
                }
                ("", "Pod") if self.ports.note(change) => {
                    concerned.insert(Claimant::Pod(change.key.clone()));
                    // The network of its node may be younger than the last change of the Node object.
                    if let Some(port) = self.ports.of_pod(&change.key).first() {
                        let (node, before) =
                            (ObjectKey::cluster(&port.node), self.nodes.get(&port.node).copied());
                        self.note_node(snapshot, &node);
                        all |= self.nodes.get(&node.name).copied() != before;
                    }
                }
                ("", "Node") => all |= self.note_node(snapshot, &change.key),
                _ => {}
            }
        }
        if all || (services && self.has_moved(snapshot)) {
            self.renew_gate(snapshot);
            concerned.extend(self.all(snapshot));
        }
        self.settle(snapshot, concerned)
    }

    /// Applies a change of what the namespaces say.
    pub(crate) fn set_tenants(&mut self, snapshot: &Snapshot, tenants: Tenants) -> Changed {
        if tenants == self.tenants {
            return Changed::new();
        }
        let changed = match tenants.reserved == self.tenants.reserved {
            true => &tenants.confined ^ &self.tenants.confined,
            false => &tenants.confined | &self.tenants.confined,
        };
        let has_other_hosts = tenants.hosts != self.tenants.hosts;
        self.tenants = tenants;
        let has_moved = has_other_hosts || self.has_moved(snapshot);
        self.renew_gate(snapshot);
        let mut concerned = self.all(snapshot);
        concerned.retain(|claimant| has_moved || changed.contains(claimant.namespace()));
        self.settle(snapshot, concerned)
    }

    /// Whether the cluster has other ranges than the gate knows.
    fn has_moved(&self, snapshot: &Snapshot) -> bool {
        cidrs(snapshot, &self.tenants.declared, &self.nodes).as_ref() != self.gate.cidrs()
    }

    fn renew_gate(&mut self, snapshot: &Snapshot) {
        let cidrs = cidrs(snapshot, &self.tenants.declared, &self.nodes);
        let machine = std::mem::take(&mut self.gate.machine);
        self.gate = ProxyGate::new(snapshot, cidrs, self.tenants.clone(), &self.nodes);
        self.gate.machine = machine;
    }

    /// Whether the table depends on [`Self::set_machine`].
    pub(crate) fn follows_machine(&self) -> bool {
        self.gate.follows_machine()
    }

    /// Sets the addresses of this machine, among which nodes choose those of node ports.
    pub(crate) fn set_machine(
        &mut self,
        snapshot: &Snapshot,
        addresses: BTreeSet<Ipv4Addr>,
    ) -> Changed {
        if addresses == self.gate.machine {
            return Changed::new();
        }
        self.gate.machine = addresses;
        self.settle(snapshot, self.all(snapshot))
    }

    /// What has newly been left out of Services.
    pub(crate) fn take_omissions(&mut self) -> BTreeMap<ObjectKey, Omission> {
        std::mem::take(&mut self.unreported)
    }

    /// Whether any Service has external addresses (`externalIPs`).
    pub(crate) fn has_external(&self) -> bool {
        !self.external.is_empty()
    }

    /// Checks again which external addresses this machine has. They may move from one machine to
    /// another at any time, without a change of any object.
    pub(crate) fn update_external(&mut self, snapshot: &Snapshot) -> Changed {
        self.settle(snapshot, self.external.clone())
    }

    /// Updates a node. Returns whether it runs on this machine, or did: then the machine's own
    /// addresses may have changed too.
    fn note_node(&mut self, snapshot: &Snapshot, key: &ObjectKey) -> bool {
        let node = snapshot.object(&Node::group_kind(), key);
        let node = node.and_then(|node| LocalNode::of(&node, &*self.here));
        let before = match node {
            Some(node) => self.nodes.insert(key.name.clone(), node),
            None => self.nodes.remove(&key.name),
        };
        before.is_some() || node.is_some()
    }

    fn all(&self, snapshot: &Snapshot) -> BTreeSet<Claimant> {
        let services = snapshot.list::<Service>();
        let services = services.map(|service| Claimant::Service(service.object.key()));
        let pods = self.ports.pods().cloned().map(Claimant::Pod);
        services.chain(pods).chain(self.wanted.keys().cloned()).collect()
    }

    fn settle(&mut self, snapshot: &Snapshot, concerned: BTreeSet<Claimant>) -> Changed {
        let mut before = Changed::new();
        for claimant in concerned {
            let claims = self.claims_of(snapshot, &claimant);
            let former = self.wanted.remove(&claimant).unwrap_or_default();
            for frontend in former.iter().chain(claims.keys()) {
                before.entry(*frontend).or_insert_with(|| self.get(frontend).cloned());
            }
            for frontend in &former {
                if let Some(others) = self.claims.get_mut(frontend) {
                    others.remove(&claimant);
                    if others.is_empty() {
                        self.claims.remove(frontend);
                    }
                }
            }
            if !claims.is_empty() {
                self.wanted.insert(claimant.clone(), claims.keys().copied().collect());
            }
            let service = match &claimant {
                Claimant::Service(key) => snapshot.object(&Service::group_kind(), key),
                Claimant::Pod(_) => None,
            };
            let external = service.as_ref().and_then(|it| it.pointer("/spec/externalIPs"));
            match external.and_then(Value::as_array).is_some_and(|all| !all.is_empty()) {
                true => self.external.insert(claimant.clone()),
                false => self.external.remove(&claimant),
            };
            let created = service.and_then(|it| it.metadata.creation_timestamp.clone());
            for (frontend, (rank, backing)) in claims {
                let claim = Claim { rank, created: created.clone(), backing };
                self.claims.entry(frontend).or_default().insert(claimant.clone(), claim);
            }
        }
        let now = before.into_iter().map(|(frontend, before)| {
            let now = self.get(&frontend).cloned();
            (now != before).then_some((frontend, now))
        });
        now.flatten().collect()
    }

    fn claims_of(
        &mut self,
        snapshot: &Snapshot,
        claimant: &Claimant,
    ) -> BTreeMap<Frontend, (Rank, Backing)> {
        let mut claims = match claimant {
            Claimant::Service(key) => {
                let service = snapshot.get::<Service>(key);
                let read = service.map(|it| of_service(&it, &self.slices, &self.gate, &*self.here));
                let (claims, omission) = read.unwrap_or_default();
                self.note_omission(key, omission);
                claims
            }
            Claimant::Pod(pod) => {
                let ports = self.ports.of_pod(pod).iter();
                ports.flat_map(|port| of_port(port, &self.gate, &*self.here)).collect()
            }
        };
        claims.sort_by_key(|(_, rank, _)| *rank);
        let mut first = BTreeMap::new();
        for (frontend, rank, backing) in claims {
            first.entry(frontend).or_insert((rank, backing));
        }
        first
    }

    fn note_omission(&mut self, service: &ObjectKey, omission: Option<Omission>) {
        let Some(omission) = omission else {
            self.omissions.remove(service);
            return;
        };
        if self.omissions.insert(service.clone(), omission) != Some(omission) {
            self.unreported.insert(service.clone(), omission);
        }
    }
}
