//! Follows the objects, and updates listeners, routes, statuses and events to match.

use crate::addresses::Addresses;
use crate::config::{Changed, Config};
use crate::nodes::{condition, internal_ip, is_listed_externally};
use crate::pool::Tasks;
use crate::server::Server;
use crate::upload_budget::{MAX_UPLOAD_BYTES, UploadBudget};
use crate::upstream::{self, Upstreams};
use crate::workers::Workers;
use crate::writer::{ListenStatus, Writer};
use quorate_kinds::Node;
use quorate_network::policy::{PolicyTable, PolicyWatch};
use quorate_network::{
    Activator, Dialer, MachinePorts, ProxyGate, bind_when_free, is_local, open_files,
};
use quorate_pod_network::PodNetwork;
use quorate_reconcile::{Cache, CacheChange, Changes, EventRecorder, Snapshot};
use quorate_resources::{Object, Objects};
use quorate_seams::sync::RwLock;
use quorate_seams::{Seams, Task, TaskSet, spawn};
use quorate_types::ObjectKey;
use serde_json::Value;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::sync::{Semaphore, watch};

/// Time between attempts to bind an address that is in use, and to write a status.
const RETRY: Duration = Duration::from_secs(1);

/// Options of an [`IngressProxy`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct IngressOptions {
    /// The port of HTTP; 80 by default.
    pub http_port: u16,
    /// The port of HTTPS; 443 by default.
    pub https_port: u16,
    /// Addresses of this machine to listen on, in addition to those of the nodes that run here.
    pub addresses: BTreeSet<IpAddr>,
    /// Limit on simultaneous client connections; 20,000 by default. It never exceeds a sixteenth of the files that this
    /// process may open. Further clients wait until a connection ends.
    pub max_connections: usize,
    /// The data directory in which the Service proxy records the ports of the machine's other programs, which are left
    /// to them. Clusters and workers set their own.
    pub data_dir: Option<PathBuf>,
    /// Whether [`IngressProxy::start`] writes the events of a [`ProblemReporter`](crate::ProblemReporter), as it does by
    /// default. Clusters run that reconciler instead.
    pub reports_problems: bool,
}

impl IngressOptions {
    /// Sets the ports of HTTP and HTTPS.
    #[must_use]
    pub fn ports(self, http_port: u16, https_port: u16) -> Self {
        Self { http_port, https_port, ..self }
    }

    /// Adds an address to listen on.
    #[must_use]
    pub fn address(mut self, address: IpAddr) -> Self {
        self.addresses.insert(address);
        self
    }
}

impl Default for IngressOptions {
    fn default() -> Self {
        let addresses = BTreeSet::new();
        Self {
            http_port: 80,
            https_port: 443,
            addresses,
            max_connections: 20_000,
            data_dir: None,
            reports_problems: true,
        }
    }
}

/// The Ingress proxy of this machine. Dropping it closes all listeners and connections.
#[derive(Debug)]
pub struct IngressProxy {
    _controller: Task<()>,
    connections: Arc<TaskSet>,
    activator: Arc<Activator>,
}

impl IngressProxy {
    /// Starts to serve all Ingresses whose class names [`CONTROLLER`](crate::CONTROLLER), and follows their changes.
    /// While there are none, no port is open.
    #[must_use]
    pub fn start(cache: Arc<Cache>, objects: Objects, options: IngressOptions) -> Self {
        let seams = objects.seams().clone();
        let events = EventRecorder::start("ingress", Arc::clone(&cache), objects.clone());
        let reports = Reports::Objects(Box::new(Writer::new(
            objects.clone(),
            events,
            options.reports_problems,
        )));
        let proxy = Self::follow(&cache, seams, options, reports);
        let activator = Arc::clone(&proxy.activator);
        proxy.connections.spawn(async move { activator.run(|it| objects.create(it)).await });
        proxy
    }

    /// Starts to serve Ingresses for a node in a process of its own, which has [`IngressOptions::addresses`]. The cache
    /// has to hold the objects that [`view`](crate::view()) returns. Instead of writing statuses and events, it calls
    /// `report` with the reason why it cannot listen on some address, or with `None` if it listens on all of them.
    #[must_use]
    pub fn start_for_node(
        cache: &Arc<Cache>,
        seams: Seams,
        options: IngressOptions,
        report: impl Fn(Option<String>) + Send + Sync + 'static,
    ) -> Self {
        Self::follow(cache, seams, options, Reports::Node(Box::new(report)))
    }

    /// Requests wake Deployments that are scaled to zero only while somebody runs this, as [`Self::start`] does.
    #[must_use]
    pub fn activator(&self) -> &Arc<Activator> {
        &self.activator
    }

    fn follow(cache: &Arc<Cache>, seams: Seams, options: IngressOptions, reports: Reports) -> Self {
        let connections = Arc::new(TaskSet::new());
        let controller = Controller::new(seams, options, Tasks::of(&connections), reports);
        Self {
            activator: Arc::clone(controller.dialer.activator()),
            _controller: spawn(controller.run(Arc::downgrade(cache), cache.changes())),
            connections,
        }
    }
}

/// Where to report the addresses of Ingresses, and what is wrong with them.
enum Reports {
    Objects(Box<Writer>),
    /// To the node, which reports a condition. From that a server writes statuses and events: see
    /// [`NodeReporter`](crate::NodeReporter).
    Node(Box<dyn Fn(Option<String>) + Send + Sync>),
}

/// For each address whether the proxy listens on it or, if not yet, why not.
type Listening = watch::Sender<BTreeMap<SocketAddr, std::io::Result<()>>>;

/// Applies the changes of Ingresses and their Services to the routes and listeners of the server.
struct Controller {
    reports: Reports,
    options: IngressOptions,
    server: Arc<Server>,
    listeners: BTreeMap<SocketAddr, Task<()>>,
    listening: Arc<Listening>,
    machine_ports: Arc<MachinePorts>,
    config: Config,
    dialer: Arc<Dialer>,
    /// The NetworkPolicies, and the task that follows them while there are Ingresses.
    policies: watch::Sender<Arc<PolicyTable>>,
    following: Option<Task<()>>,
    gate: ProxyGate,
    addresses: Addresses,
    /// Whether the gate and the addresses have to be read again.
    is_gate_stale: bool,
    /// Whether HTTPS is served.
    is_secure: bool,
}

impl Controller {
    fn new(seams: Seams, options: IngressOptions, connections: Tasks, reports: Reports) -> Self {
        // A proxied connection takes two files; the rest is left for Services and everything else in this process.
        let places = options.max_connections.min(open_files() / 16).min(Semaphore::MAX_PERMITS);
        let dialer = Arc::new(Dialer::new(Arc::clone(&seams.clock)));
        let server = Server {
            live: RwLock::default(),
            default_certificate: OnceLock::new(),
            https_port: options.https_port,
            workers: Workers::new(seams.clone(), connections.clone(), Arc::clone(&dialer)),
            seams,
            places: Arc::new(Semaphore::new(places)),
            uploads: UploadBudget::new(MAX_UPLOAD_BYTES),
            connections,
        };
        Self {
            reports,
            machine_ports: Arc::new(MachinePorts::new(options.data_dir.as_deref())),
            options,
            server: Arc::new(server),
            listeners: BTreeMap::new(),
            listening: Arc::new(watch::Sender::default()),
            config: Config::default(),
            dialer,
            policies: watch::Sender::default(),
            following: None,
            gate: ProxyGate::default(),
            addresses: Addresses::default(),
            is_gate_stale: true,
            is_secure: false,
        }
    }

    /// Runs until the cache is dropped.
    async fn run(mut self, cache: Weak<Cache>, changes: Changes) {
        let mut changes = changes.only_if(|change| {
            let kinds = ["Secret", "Node", "Service", "EndpointSlice", "Ingress", "IngressClass"];
            kinds.contains(&change.kind.kind.as_str()) || ProxyGate::concerns(change)
        });
        let clock = Arc::clone(&self.server.seams.clock);
        let (mut listening, mut policies) = (self.listening.subscribe(), self.policies.subscribe());
        let mut snapshot = changes.seen();
        self.config = Config::read(&snapshot);
        let mut applied: Arc<[CacheChange]> = Arc::new([]);
        loop {
            self.apply(&snapshot, &std::mem::take(&mut applied), &cache);
            let written = self.report(snapshot).await;
            let follows_machine = !self.config.is_empty() && self.gate.follows_machine();
            tokio::select! {
                update = changes.next_merged() => {
                    let Some(update) = update else { return };
                    snapshot = update.snapshot;
                    applied = update.changes;
                    continue;
                }
                // These never fail: `self` holds the senders.
                _ = policies.changed() => self.is_gate_stale = true,
                _ = listening.changed() => {}
                () = self.addresses.changed(&*clock), if follows_machine => self.is_gate_stale = true,
                () = clock.sleep(RETRY), if !written => {}
            }
            snapshot = changes.seen();
        }
    }

    /// Puts the changes that have led to a snapshot into effect.
    fn apply(&mut self, snapshot: &Snapshot, changes: &[CacheChange], cache: &Weak<Cache>) {
        let mut changed = self.config.apply(snapshot, changes);
        if let Reports::Objects(writer) = &mut self.reports {
            writer.note_changes(&self.config, changes);
        }
        self.follow_policies(cache);
        // The default certificate alone does not take the port from a Service.
        let is_secure = self.config.https_services.is_empty() || self.config.has_certificates();
        if self.config.is_empty() {
            self.is_gate_stale = true;
            self.update_routes(snapshot, changed);
            self.listen(&BTreeSet::new(), false);
        } else if self.is_gate_stale
            || is_secure != self.is_secure
            || changes.iter().any(|change| concerns_gate(&self.gate, change))
        {
            let policies = Arc::clone(&self.policies.borrow());
            let gate = ProxyGate::read(snapshot, &is_local).isolating(&policies);
            if gate != self.gate {
                self.gate = gate;
                changed.services.extend(self.config.references().services.keys().cloned());
            }
            self.update_routes(snapshot, changed);
            // Not earlier: the dialer keeps requests from a pod that was unknown, until the gate has judged it.
            self.dialer.set_policies(&policies);
            let addresses = self.select_addresses(snapshot);
            self.listen(&addresses, is_secure);
            self.is_gate_stale = false;
            self.is_secure = is_secure;
        } else {
            self.update_routes(snapshot, changed);
        }
    }

    fn follow_policies(&mut self, cache: &Weak<Cache>) {
        if self.config.is_empty() {
            self.following = None;
        } else if self.following.is_none()
            && let Some(cache) = cache.upgrade()
        {
            let mut policies = PolicyWatch::new(cache, Arc::clone(&self.server.seams.clock));
            let known = self.policies.clone();
            known.send_replace(Arc::clone(policies.table()));
            self.following = Some(spawn(async move {
                loop {
                    policies.changed().await;
                    known.send_replace(Arc::clone(policies.table()));
                }
            }));
        }
    }

    /// New upstreams get their pods before any request can reach them.
    fn update_routes(&mut self, snapshot: &Snapshot, changed: Changed) {
        // Not what the user has routed to this machine for its pods, of which a node's cache may know nothing.
        let machine = LazyCell::new(|| PodNetwork::machine_addresses().unwrap_or_default());
        let here = |ip: IpAddr| match ip {
            IpAddr::V4(ip) => machine.contains(&ip),
            IpAddr::V6(_) => is_local(ip),
        };
        let mut services = Vec::new();
        for service in &changed.services {
            let upstreams = self.upstreams(service);
            let omission = upstream::refresh(service, &upstreams, snapshot, &self.gate, &here);
            if let Reports::Objects(writer) = &mut self.reports {
                writer.set_omission(&self.config, service, omission);
            }
            services.push((service, upstreams));
        }
        let mut live = self.server.live.write();
        live.update(&self.config, &changed);
        for (service, upstreams) in services {
            if upstreams.is_empty() {
                live.upstreams.remove(service);
            } else {
                live.upstreams.insert(service.clone(), upstreams);
            }
        }
        drop(live);
        if let Reports::Objects(writer) = &mut self.reports {
            writer.stale.extend(changed.ingresses);
        }
    }

    /// An upstream for each port of a Service that Ingresses name: the one in effect, or a new one.
    fn upstreams(&self, service: &ObjectKey) -> Upstreams {
        let Some(ports) = self.config.references().services.get(service) else {
            return Upstreams::new();
        };
        let mut known = self.server.live.read().upstreams.get(service).cloned().unwrap_or_default();
        ports.keys().map(|port| (port.clone(), known.remove(port).unwrap_or_default())).collect()
    }

    /// The addresses of this machine to listen on, without those of nodes that serve Ingresses themselves.
    fn select_addresses(&mut self, snapshot: &Snapshot) -> BTreeSet<IpAddr> {
        let mut primary = self.options.addresses.clone();
        self.addresses.unlisted.clear();
        if matches!(self.reports, Reports::Objects(_)) {
            let nodes = snapshot.list::<Node>().filter(|node| condition(node).is_none());
            for node in nodes.filter(|node| self.gate.is_here(&node.metadata().name)) {
                primary.extend(internal_ip(&node));
                if is_listed_externally(&node.object) {
                    self.addresses.unlisted.extend(internal_ip(&node));
                }
            }
        }
        self.addresses.select(&primary, &self.gate)
    }

    fn listen(&mut self, addresses: &BTreeSet<IpAddr>, secure: bool) {
        let (http, https) = (self.options.http_port, self.options.https_port);
        let ports = [(http, false)].into_iter().chain(secure.then_some((https, true)));
        let wanted: BTreeMap<SocketAddr, bool> = ports
            .flat_map(|(port, tls)| {
                addresses.iter().map(move |ip| (SocketAddr::new(*ip, port), tls))
            })
            .collect();
        self.listeners.retain(|address, _| wanted.contains_key(address));
        self.listening.send_if_modified(|all| {
            let before = all.len();
            all.retain(|address, _| wanted.contains_key(address));
            all.len() != before
        });
        for (address, tls) in wanted {
            self.listeners.entry(address).or_insert_with(|| {
                let (server, listening) = (Arc::clone(&self.server), Arc::clone(&self.listening));
                spawn(serve(server, listening, Arc::clone(&self.machine_ports), address, tls))
            });
        }
    }

    fn listen_status(&self) -> ListenStatus {
        let mut open = BTreeSet::new();
        let mut faults = Vec::new();
        for (address, listening) in &*self.listening.borrow() {
            // Without a certificate, no Ingress depends on HTTPS, whose port may be another program's.
            if address.port() == self.options.https_port && !self.config.has_certificates() {
                continue;
            }
            if self.addresses.secondary.contains(&address.ip()) {
                continue;
            }
            if let Err(error) = listening {
                faults.push(format!("Cannot listen on {address}: {error}"));
            } else if !self.addresses.unlisted.contains(&address.ip()) {
                open.insert(address.ip());
            }
        }
        ListenStatus { open, fault: if faults.is_empty() { None } else { Some(faults.join("; ")) } }
    }

    /// Returns `false` if this has to be retried.
    async fn report(&mut self, snapshot: Snapshot) -> bool {
        let listen_status = self.listen_status();
        match &mut self.reports {
            Reports::Objects(writer) => writer.write(&self.config, snapshot, listen_status).await,
            Reports::Node(report) => {
                report(listen_status.fault);
                true
            }
        }
    }
}

fn concerns_gate(gate: &ProxyGate, change: &CacheChange) -> bool {
    match change.kind.kind.as_str() {
        // Reading the gate takes a look at all nodes, and each of them updates its status from time to time.
        "Node" => {
            gate.is_here(&change.key.name)
                || change.new.as_deref().is_some_and(has_local_address)
                || ProxyGate::concerns(change)
        }
        // The cluster's ranges follow from the address of the API's Service.
        "Service" => change.key.name == "kubernetes",
        // They only reserve ports, which matters to the proxy of Services.
        "Ingress" => false,
        _ => ProxyGate::concerns(change),
    }
}

fn has_local_address(node: &Object) -> bool {
    let addresses =
        node.pointer("/status/addresses").and_then(Value::as_array).into_iter().flatten();
    addresses.filter_map(|it| it["address"].as_str()?.parse().ok()).any(is_local)
}

/// Listens on an address until the task is dropped.
async fn serve(
    server: Arc<Server>,
    listening: Arc<Listening>,
    ports: Arc<MachinePorts>,
    address: SocketAddr,
    tls: bool,
) {
    let clock = Arc::clone(&server.seams.clock);
    let failed = |error: std::io::Error| {
        tracing::warn!(%address, %error, "cannot listen for Ingress traffic, retrying");
        listening.send_modify(|all| drop(all.insert(address, Err(error))));
    };
    let bind = || ports.bind(address, server.seams.random.next_u64());
    let listener = bind_when_free(bind, &clock, RETRY, failed).await;
    listening.send_modify(|all| drop(all.insert(address, Ok(()))));
    server.accept(listener, address, tls).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Revision;
    use serde_json::json;

    #[test]
    fn the_status_of_a_node_elsewhere_does_not_concern_the_gate() {
        let node = |address: &str| {
            let node = json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": "a" },
                "status": { "addresses": [{ "type": "InternalIP", "address": address }] } });
            Object::from_value(node).unwrap()
        };
        let here = "127.0.0.1";
        let elsewhere = "192.0.2.1";
        for (old, new, expected) in [
            (elsewhere, elsewhere, false),
            (elsewhere, here, true),
            (here, here, true),
            (here, elsewhere, true),
        ] {
            let before = Cache::builder().synced(Arc::default(), [node(old)]).0.snapshot();
            let change = CacheChange {
                kind: node(new).group_kind(),
                key: node(new).key(),
                old: Some(Arc::new(node(old))),
                new: Some(Arc::new(node(new))),
                revision: Revision::NONE,
            };
            let gate = ProxyGate::read(&before, &is_local);
            assert_eq!(concerns_gate(&gate, &change), expected, "from {old} to {new}");
        }
    }
}
