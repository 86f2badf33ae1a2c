//! The table of a cache, updated incrementally from its changes.
//!
//! Invariant: it always equals the result of [`ProxyTable::read`](super::ProxyTable::read).

use super::{Backing, Frontend, Nodes, ServicePods, internal, nodes, of_port, of_service};
use crate::host_ports::HostPorts;
use quorate_kinds::{Node, Service};
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::Kind;
use quorate_types::ObjectKey;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

/// An object that wants to be served at some addresses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Claimant {
    Service(ObjectKey),
    /// A pod with host ports.
    Pod(ObjectKey),
}

impl Claimant {
    fn is_pod(&self) -> bool {
        matches!(self, Self::Pod(_))
    }
}

/// How a claimant wants an address to be served.
#[derive(Debug)]
struct Claim {
    /// When the Service was created.
    created: Option<String>,
    backing: Backing,
}

/// Returns whether this machine has an address.
type IsLocal = Box<dyn Fn(IpAddr) -> bool + Send>;

/// The table, with all data that it is computed from.
pub(crate) struct LiveTable {
    here: IsLocal,
    nodes: Nodes,
    slices: ServicePods,
    ports: HostPorts,
    claims: BTreeMap<Frontend, BTreeMap<Claimant, Claim>>,
    /// The frontends of each claimant.
    wanted: BTreeMap<Claimant, BTreeSet<Frontend>>,
    /// The Services with external addresses.
    external: BTreeSet<Claimant>,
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
        here: impl Fn(IpAddr) -> bool + Send + 'static,
    ) -> (Self, Changed) {
        let mut table = Self {
            nodes: nodes(snapshot, &here),
            here: Box::new(here),
            slices: ServicePods::read(snapshot),
            ports: HostPorts::of(snapshot),
            claims: BTreeMap::new(),
            wanted: BTreeMap::new(),
            external: BTreeSet::new(),
        };
        let all = table.all(snapshot);
        let changed = table.settle(snapshot, all);
        (table, changed)
    }

    /// The backing of a frontend. If several objects want the same address, the oldest Service has
    /// it; pods come last.
    pub(crate) fn get(&self, frontend: &Frontend) -> Option<&Backing> {
        let claims = self.claims.get(frontend)?.iter();
        let first = claims.min_by(|(one, a), (other, b)| {
            (one.is_pod(), &a.created, one).cmp(&(other.is_pod(), &b.created, other))
        });
        first.map(|(_, claim)| &claim.backing)
    }

    /// Applies the changes that led to this snapshot.
    pub(crate) fn update(&mut self, snapshot: &Snapshot, changes: &[CacheChange]) -> Changed {
        let (mut concerned, mut all) = (BTreeSet::new(), false);
        for change in changes {
            match (change.kind.group.as_str(), change.kind.kind.as_str()) {
                ("", "Service") => {
                    concerned.insert(Claimant::Service(change.key.clone()));
                }
                ("discovery.k8s.io", "EndpointSlice") => {
                    let services = self.slices.note(snapshot, change);
                    concerned.extend(services.into_iter().map(Claimant::Service));
                }
                ("", "Pod") if self.ports.note(change) => {
                    concerned.insert(Claimant::Pod(change.key.clone()));
                }
                ("", "Node") => all |= self.note_node(snapshot, &change.key),
                _ => {}
            }
        }
        if all {
            concerned.extend(self.all(snapshot));
        }
        self.settle(snapshot, concerned)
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
        let node = snapshot.get::<Node>(key);
        let address = node.and_then(|node| internal(&node)).filter(|ip| (self.here)(*ip));
        let before = match address {
            Some(address) => self.nodes.insert(key.name.clone(), address),
            None => self.nodes.remove(&key.name),
        };
        before.is_some() || address.is_some()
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
            for (frontend, backing) in claims {
                let claim = Claim { created: created.clone(), backing };
                self.claims.entry(frontend).or_default().insert(claimant.clone(), claim);
            }
        }
        let now = before.into_iter().map(|(frontend, before)| {
            let now = self.get(&frontend).cloned();
            (now != before).then_some((frontend, now))
        });
        now.flatten().collect()
    }

    fn claims_of(&self, snapshot: &Snapshot, claimant: &Claimant) -> BTreeMap<Frontend, Backing> {
        let claims = match claimant {
            Claimant::Service(key) => snapshot.get::<Service>(key).map_or_else(Vec::new, |it| {
                of_service(&it, &self.slices, &*self.here, &self.nodes)
            }),
            Claimant::Pod(pod) => {
                let ports = self.ports.of_pod(pod).iter();
                ports.flat_map(|port| of_port(port, &*self.here, &self.nodes)).collect()
            }
        };
        let mut first = BTreeMap::new();
        for (frontend, backing) in claims {
            first.entry(frontend).or_insert(backing);
        }
        first
    }
}
