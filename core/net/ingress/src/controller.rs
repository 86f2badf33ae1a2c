//! Follows the objects, and updates listeners, routes, statuses and events to match.

use crate::certificates::Certificates;
use crate::config::{Config, Problem};
use crate::nodes::{condition, internal_ip};
use crate::pool::Tasks;
use crate::server::{Live, Server};
use crate::status;
use crate::upstream::Upstreams;
use crate::workers::Workers;
use quorate_kinds::{EndpointSlice, Ingress as IngressObject, IngressClass, Node, Secret, Service};
use quorate_network::policy::{PolicyTable, PolicyWatch};
use quorate_network::table::Omission;
use quorate_network::{
    Activator, Dialer, MachinePorts, ProxyGate, bind_when_free, is_local, open_files,
};
use quorate_pod_network::PodNetwork;
use quorate_reconcile::{Cache, CacheChange, Changes, EventRecorder, EventType, Snapshot};
use quorate_resources::{Change, Kind, Object, Objects};
use quorate_seams::sync::RwLock;
use quorate_seams::{Seams, Task, TaskSet, spawn};
use quorate_types::ObjectKey;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Weak};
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
        Self { http_port: 80, https_port: 443, addresses, max_connections: 20_000, data_dir: None }
    }
}

/// The Ingress proxy of this machine. Dropping it closes all listeners and connections.
#[derive(Debug)]
pub struct IngressProxy {
    _follower: Task<()>,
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
        let reports = Reports::Objects { objects: objects.clone(), events };
        let proxy = Self::follow(&cache, seams, options, reports);
        let activator = Arc::clone(&proxy.activator);
        proxy.connections.spawn(async move { activator.run(|it| objects.create(it)).await });
        proxy
    }

    /// Starts to serve Ingresses for a node in a process of its own, on [`IngressOptions::addresses`] only. The cache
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
        let follower = Follower::new(seams, options, Tasks::of(&connections), reports);
        Self {
            activator: Arc::clone(follower.dialer.activator()),
            _follower: spawn(follower.run(Arc::downgrade(cache), cache.changes())),
            connections,
        }
    }
}

/// Where to report the addresses of Ingresses, and what is wrong with them.
enum Reports {
    Objects {
        objects: Objects,
        events: EventRecorder,
    },
    /// To the node, which reports a condition. From that a server writes statuses and events: see
    /// [`NodeReporter`](crate::NodeReporter).
    Node(Box<dyn Fn(Option<String>) + Send + Sync>),
}

/// For each address whether the proxy listens on it or, if not yet, why not.
type Listening = watch::Sender<BTreeMap<SocketAddr, std::io::Result<()>>>;

struct Follower {
    reports: Reports,
    options: IngressOptions,
    server: Arc<Server>,
    upstreams: Upstreams,
    listeners: BTreeMap<SocketAddr, Task<()>>,
    listening: Arc<Listening>,
    machine_ports: Arc<MachinePorts>,
    config: Config,
    dialer: Arc<Dialer>,
    /// The NetworkPolicies, and the task that follows them while there are Ingresses.
    policies: watch::Sender<Arc<PolicyTable>>,
    following: Option<Task<()>>,
    gate: ProxyGate,
    /// The policies of the gate, until the dialer has them.
    gated: Option<Arc<PolicyTable>>,
    /// What is left out of the Services of the backends.
    omissions: BTreeMap<ObjectKey, Omission>,
    /// Problems already reported by events.
    told: BTreeSet<(ObjectKey, &'static str, String)>,
}

/// What a change affects.
#[derive(Clone, Copy, Debug, Default)]
struct Affected {
    rules: bool,
    gate: bool,
    pods: bool,
}

impl Follower {
    fn new(seams: Seams, options: IngressOptions, connections: Tasks, reports: Reports) -> Self {
        // A proxied connection takes two files; the rest is left for Services and everything else in this process.
        let places = options.max_connections.min(open_files() / 16).min(Semaphore::MAX_PERMITS);
        let dialer = Arc::new(Dialer::new(Arc::clone(&seams.clock)));
        let server = Server {
            live: RwLock::default(),
            workers: Workers::new(seams.clone(), connections.clone(), Arc::clone(&dialer)),
            seams,
            places: Arc::new(Semaphore::new(places)),
            connections,
        };
        Self {
            reports,
            machine_ports: Arc::new(MachinePorts::new(options.data_dir.as_deref())),
            options,
            server: Arc::new(server),
            upstreams: Upstreams::default(),
            listeners: BTreeMap::new(),
            listening: Arc::new(watch::Sender::default()),
            config: Config::default(),
            dialer,
            policies: watch::Sender::default(),
            following: None,
            gate: ProxyGate::default(),
            gated: None,
            omissions: BTreeMap::new(),
            told: BTreeSet::new(),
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
        let mut concerns = Affected { rules: true, ..Affected::default() };
        loop {
            let snapshot = changes.seen();
            if concerns.rules {
                self.read(&snapshot, &cache);
            } else if concerns.gate {
                self.read_gate(&snapshot);
            }
            if concerns.rules || concerns.gate || concerns.pods {
                let pods = self.refresh(&snapshot);
                self.server.workers.keep(&pods);
            }
            drop(snapshot);
            self.report_problems();
            let written = self.write_statuses().await;
            concerns = Affected::default();
            tokio::select! {
                update = changes.next() => match update {
                    Some(update) => {
                        for change in update.changes.iter() {
                            self.note(&mut concerns, change);
                        }
                    }
                    None => return,
                },
                // These never fail: `self` holds the senders.
                _ = policies.changed() => concerns.gate = true,
                _ = listening.changed() => {}
                () = clock.sleep(RETRY), if !written => {}
            }
        }
    }

    fn note(&self, concerns: &mut Affected, change: &CacheChange) {
        let (kind, key, serves) = (&change.kind, &change.key, !self.config.ingresses.is_empty());
        let rules = [IngressObject::group_kind(), IngressClass::group_kind()];
        concerns.rules |= rules.contains(kind)
            || (*kind == Secret::group_kind() && self.config.secrets.contains(key))
            || (serves && (*kind == Node::group_kind() || ProxyGate::concerns(change)));
        // The cluster's ranges follow from the address of the API's Service.
        concerns.gate |= serves && *kind == Service::group_kind() && key.name == "kubernetes";
        let pods = [Service::group_kind(), EndpointSlice::group_kind()];
        concerns.pods |= serves && pods.contains(kind);
    }

    /// Applies the current Ingresses.
    fn read(&mut self, snapshot: &Snapshot, cache: &Weak<Cache>) {
        let mut config = Config::read(snapshot);
        if config.ingresses.is_empty() {
            self.following = None;
        } else if let Some(cache) = cache.upgrade().filter(|_| self.following.is_none()) {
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
        self.read_gate(snapshot);
        let certificates: Certificates = config.certificates.clone();
        let secure = !certificates.is_empty();
        let routes = std::mem::take(&mut config.routes);
        let routes = routes.map(|backend| backend.map(|backend| self.upstreams.of(backend)));
        // New upstreams get their pods before the first request.
        self.refresh(snapshot);
        self.server.replace(Live { routes, certificates });
        self.upstreams.prune();
        let addresses = match config.ingresses.is_empty() {
            true => BTreeSet::new(),
            false => self.addresses(snapshot),
        };
        self.listen(&addresses, secure);
        self.config = config;
    }

    fn read_gate(&mut self, snapshot: &Snapshot) {
        let policies = Arc::clone(&self.policies.borrow());
        self.gate = ProxyGate::read(snapshot, &is_local).isolating(&policies);
        self.gated = Some(policies);
    }

    /// Gives the upstreams their pods. Returns the addresses of all.
    fn refresh(&mut self, snapshot: &Snapshot) -> BTreeSet<SocketAddr> {
        // Not what the user has routed to this machine for its pods, of which a node's cache may know nothing.
        let machine = LazyCell::new(|| PodNetwork::machine_addresses().unwrap_or_default());
        let here = |ip: IpAddr| match ip {
            IpAddr::V4(ip) => machine.contains(&ip),
            IpAddr::V6(_) => is_local(ip),
        };
        let pods;
        (pods, self.omissions) = self.upstreams.refresh(snapshot, &self.gate, &here);
        // Not earlier: the dialer keeps requests from a pod that was unknown, until the gate has judged it.
        if let Some(policies) = self.gated.take() {
            self.dialer.set_policies(&policies);
        }
        pods
    }

    /// The addresses of this machine to listen on, without those of nodes that serve Ingresses themselves.
    fn addresses(&self, snapshot: &Snapshot) -> BTreeSet<IpAddr> {
        let given = self.options.addresses.iter().copied();
        if matches!(self.reports, Reports::Node(_)) {
            return given.collect();
        }
        let nodes = snapshot.list::<Node>().filter(|node| condition(node).is_none());
        let nodes = nodes.filter(|node| self.gate.is_here(&node.metadata().name));
        nodes.filter_map(|node| internal_ip(&node)).chain(given).collect()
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

    /// Reports problems that are new.
    fn report_problems(&mut self) {
        let closed: Vec<String> = self
            .listening
            .borrow()
            .iter()
            .filter_map(|(address, open)| {
                open.as_ref().err().map(|error| format!("Cannot listen on {address}: {error}"))
            })
            .collect();
        let events = match &self.reports {
            Reports::Node(report_problems) => {
                return report_problems((!closed.is_empty()).then(|| closed.join("; ")));
            }
            Reports::Objects { events, .. } => events,
        };
        let unreached = self.config.ingresses.iter().flat_map(|ingress| {
            closed.iter().map(|message| Problem {
                ingress: Arc::clone(ingress),
                reason: "AddressUnavailable",
                message: message.clone(),
            })
        });
        let omitted = self.omissions.iter().filter_map(|(service, omission)| {
            let ingress = Arc::clone(self.config.services.get(service)?);
            let message = format!("Service {:?}: {omission}", service.name);
            Some(Problem { ingress, reason: omission.reason(), message })
        });
        let problems: Vec<Problem> =
            self.config.problems.iter().cloned().chain(unreached).chain(omitted).collect();
        for problem in problems.iter().filter(|problem| !self.told.contains(&problem.id())) {
            let (ingress, message) = (Arc::clone(&problem.ingress), problem.message.clone());
            events.event(ingress, EventType::Warning, problem.reason, message);
        }
        self.told = problems.iter().map(Problem::id).collect();
    }

    /// Updates the statuses of all Ingresses. Returns `false` if this has to be retried.
    async fn write_statuses(&self) -> bool {
        let Reports::Objects { objects, .. } = &self.reports else { return true };
        let open: BTreeSet<IpAddr> = {
            let listening = self.listening.borrow();
            listening.iter().filter(|(_, open)| open.is_ok()).map(|(at, _)| at.ip()).collect()
        };
        let update = |ingress: &Arc<Object>| status::update(ingress, &open, &is_local);
        let changes: Vec<Vec<Change>> =
            self.config.ingresses.iter().filter_map(update).map(|change| vec![change]).collect();
        if changes.is_empty() {
            return true;
        }
        // A conflict needs no retry: the conflicting change wakes the loop again.
        let written = objects.commit_each(changes).await;
        if let Err(error) = &written {
            tracing::debug!(%error, "cannot write Ingress addresses to their status, retrying");
        }
        written.is_ok()
    }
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
