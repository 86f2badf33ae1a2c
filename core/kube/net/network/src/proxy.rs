//! The layer-4 proxy: listens on the addresses of Services, and forwards connections to ready pods.
//! Connections that the kernel forwards (see `nftables`) do not reach it.

pub(crate) mod activator;
mod affinity;
mod api_fallback;
pub(crate) mod backend;
mod connection_limit;
pub(crate) mod dialer;
mod listeners;
pub(crate) mod machine_ports;
pub(crate) mod nftables;
mod refusals;
mod relay;
mod tcp;
pub(crate) mod traffic;
mod udp;

use crate::machine::{host_addresses, is_local};
use crate::policy::PolicyWatch;
use crate::table::gate::Tenants;
use crate::table::{Changed, Frontend, LiveTable, Protocol, is_listed};
use activator::Activator;
use api_fallback::ApiFallback;
use backend::{Backends, Connection};
use connection_limit::ConnectionLimit;
use dialer::Dialer;
use futures::FutureExt;
use listeners::{Listeners, Port};
use machine_ports::MachinePorts;
use nftables::TableUpdate;
use quorate_reconcile::{Cache, CacheChange, EventRecorder, EventType, Snapshot, Subscription};
use quorate_resources::{Object, Objects};
use quorate_seams::{Seams, Task, TaskSet, spawn, timeout};
use refusals::{Cause, Refusals, report};
use relay::Pipes;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use traffic::ServiceTraffic;

/// Pause after a socket error, which may repeat immediately.
pub(crate) const ERROR_BACKOFF: Duration = Duration::from_millis(10);
/// How long the connection of a pod that has just started waits until the pod's policies are known.
const POLICY_TIMEOUT: Duration = Duration::from_secs(5);
/// Time between two checks which addresses this machine has.
const EXTERNAL_PERIOD: Duration = Duration::from_secs(2);
/// Longer than any process lives, but still within the range of every clock.
const FOREVER: Duration = Duration::from_secs(1 << 32);

/// Options of the proxy.
#[derive(Clone, Copy, Debug)]
pub struct ProxyOptions {
    /// Time for a pod to accept a connection before another is tried; 1 s by default. The last one has 12 s.
    pub connect_timeout: Duration,
    /// Time between attempts to listen on an address that is in use; 1 s by default.
    pub bind_retry: Duration,
    /// Size of the buffer for forwarding; 64 KiB by default. A connection has a buffer only while
    /// data is transferred.
    pub buffer_bytes: usize,
}

impl Default for ProxyOptions {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(1),
            bind_retry: Duration::from_secs(1),
            buffer_bytes: 64 * 1024,
        }
    }
}

/// Whether the kernel or this process forwards connections to pods; named after the modes of
/// kube-proxy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProxyMode {
    /// The kernel forwards what it can, where pods have their own network namespaces; this process
    /// does the rest.
    #[default]
    Nftables,
    /// This process forwards everything. It listens on the ports of Services themselves, which
    /// other programs of the machine then cannot bind on all addresses.
    Userspace,
}

/// Counters since the proxy started. The datagrams of a UDP client count as one connection until it
/// is silent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProxyStats {
    /// Connections forwarded to a pod. Those forwarded by the kernel are added with a few seconds'
    /// delay.
    pub forwarded: u64,
    /// Connections closed because no pod accepted them.
    pub refused: u64,
    /// Attempts after which another pod was tried.
    pub retried: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) forwarded: AtomicU64,
    pub(crate) refused: AtomicU64,
    pub(crate) retried: AtomicU64,
}

/// The running proxy of one machine; dropping it closes every listener and connection.
#[derive(Debug)]
pub struct Proxy {
    shared: Arc<Shared>,
    _policies: Task<()>,
    _kernel: Task<()>,
    _table: Task<()>,
    _ports: Task<()>,
    _events: Option<Task<()>>,
    _activator: Option<Task<()>>,
}

impl Proxy {
    /// Serves every Service in the cache and follows its changes: on the Service's own address and,
    /// depending on its type, on ports of the nodes on this machine.
    /// `policies` has the NetworkPolicies and the pods that they refer to, and may be the same cache.
    #[must_use]
    pub fn start_with_policies(
        mode: ProxyMode,
        cache: Arc<Cache>,
        policies: Arc<Cache>,
        seams: Seams,
        options: ProxyOptions,
    ) -> Self {
        Self::run(mode, cache, policies, Shared::new(seams, options))
    }

    /// Like [`Proxy::start_with_policies`] in the default mode. With a data directory, it also looks for the ports of
    /// the machine's other programs, and remembers them there, so that no Service takes one while its program is down.
    #[must_use]
    pub fn start_with_dir(
        dir: Option<&Path>,
        cache: Arc<Cache>,
        policies: Arc<Cache>,
        seams: Seams,
        options: ProxyOptions,
    ) -> Self {
        let shared =
            Shared { machine_ports: MachinePorts::new(dir), ..Shared::new(seams, options) };
        Self::run(ProxyMode::default(), cache, policies, shared)
    }

    fn run(mode: ProxyMode, cache: Arc<Cache>, policies: Arc<Cache>, shared: Shared) -> Self {
        let shared = Arc::new(shared);
        let _ports = spawn(machine_ports::follow(Arc::clone(&shared)));
        let (declared, namespaces) =
            (Arc::clone(&policies), policies.changes().only_if(Tenants::concerns));
        let mut policies = PolicyWatch::new(policies, Arc::clone(&shared.seams.clock));
        // Before any connection is accepted.
        shared.dialer.set_policies(policies.table());
        let updated = Arc::clone(&shared);
        let follow_policies = async move {
            loop {
                policies.changed().await;
                updated.dialer.set_policies(policies.table());
            }
        };
        let (tell, updates) = unbounded_channel();
        let kernel = match mode {
            ProxyMode::Nftables => spawn(nftables::follow(Arc::clone(&shared), declared, updates)),
            ProxyMode::Userspace => {
                shared.listeners.services.send_replace(Some(Port::Own));
                spawn(nftables::yield_to_proxy(declared, updates))
            }
        };
        let table = spawn(follow(cache, namespaces, Arc::clone(&shared), tell));
        let _policies = spawn(follow_policies);
        Self {
            shared,
            _policies,
            _kernel: kernel,
            _table: table,
            _ports,
            _events: None,
            _activator: None,
        }
    }

    /// Also writes an event for each Service on whose address this process cannot listen, because
    /// it lacks the right or another program has the port, and for each of which it leaves a part out.
    /// Runs [`Proxy::activator`], too.
    #[must_use]
    pub fn with_events(mut self, cache: Arc<Cache>, objects: Objects) -> Self {
        let events = EventRecorder::start("service-proxy", Arc::clone(&cache), objects.clone());
        let activator = Arc::clone(self.activator());
        self._activator = Some(spawn(async move { activator.run(|it| objects.create(it)).await }));
        self.with_event_sink(cache, move |service, reason, message| {
            events.event(service, EventType::Warning, reason, message);
        })
    }

    /// Like [`Proxy::with_events`], for a process that writes events in another way: `sink` is
    /// called with the Service, and the reason and message of the event.
    #[must_use]
    pub fn with_event_sink(
        self,
        cache: Arc<Cache>,
        sink: impl Fn(Arc<Object>, &'static str, String) + Send + 'static,
    ) -> Self {
        let refused = self.shared.refusals.take();
        let events = refused.map(|refused| spawn(report(refused, cache, sink)));
        Self { _events: events, ..self }
    }

    /// Leads the Service `kubernetes` to the servers with these URLs whenever its endpoints do not answer, as behind NAT.
    #[must_use]
    pub fn with_api_servers(self, urls: watch::Receiver<Vec<String>>) -> Self {
        self.shared.api_fallback.set_urls(urls);
        self
    }

    /// Connections wake Deployments that are scaled to zero only while somebody runs this.
    #[must_use]
    pub fn activator(&self) -> &Arc<Activator> {
        self.shared.dialer.activator()
    }

    /// The counters since it started.
    #[must_use]
    pub fn stats(&self) -> ProxyStats {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let counters = &self.shared.counters;
        ProxyStats {
            forwarded: read(&counters.forwarded),
            refused: read(&counters.refused),
            retried: read(&counters.retried),
        }
    }

    /// The number of Service ports that the kernel serves without this process.
    #[must_use]
    pub fn in_kernel(&self) -> usize {
        self.shared.in_kernel.load(Ordering::Relaxed)
    }

    /// The most connections that this process forwards at the same time, derived from its limit of
    /// open files.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.shared.connection_limit.all()
    }

    /// Connection counts of each Service address.
    #[must_use]
    pub fn traffic(&self) -> ServiceTraffic {
        self.shared.traffic.clone()
    }
}

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) seams: Seams,
    pub(crate) options: ProxyOptions,
    pub(crate) counters: Counters,
    pub(crate) traffic: ServiceTraffic,
    pub(crate) connection_limit: ConnectionLimit,
    pub(crate) pipes: Pipes,
    pub(crate) dialer: Dialer,
    pub(crate) listeners: Listeners,
    pub(crate) machine_ports: MachinePorts,
    /// The number of Service ports that the kernel serves.
    pub(crate) in_kernel: AtomicUsize,
    pub(crate) refusals: Refusals,
    pub(crate) api_fallback: ApiFallback,
}

impl Shared {
    pub(crate) fn new(seams: Seams, options: ProxyOptions) -> Self {
        let connection_limit = ConnectionLimit::of_process();
        Self {
            dialer: Dialer::new(Arc::clone(&seams.clock)),
            seams,
            options,
            counters: Counters::default(),
            traffic: ServiceTraffic::default(),
            pipes: Pipes::new(connection_limit.all() / 32),
            connection_limit,
            listeners: Listeners::default(),
            machine_ports: MachinePorts::default(),
            in_kernel: AtomicUsize::default(),
            refusals: Refusals::default(),
            api_fallback: ApiFallback::default(),
        }
    }

    /// Waits until the policies for a client are known. Returns `false` if that takes too long.
    pub(crate) async fn knows(&self, client: IpAddr) -> bool {
        if !self.dialer.policies().is_unknown(client) {
            return true;
        }
        let mut policies = self.dialer.policies.subscribe();
        let known =
            async { policies.wait_for(|policies| !policies.is_unknown(client)).await.is_ok() };
        timeout(&*self.seams.clock, POLICY_TIMEOUT, known).await == Some(true)
    }

    /// Chooses a pod that is not in `tried` and that the client may connect to. The policies are
    /// checked here, because the pod only sees a connection from the proxy. `None` also as long as
    /// those for the client are not known.
    pub(crate) fn choose(
        &self,
        backends: &Arc<Backends>,
        tried: &BTreeSet<SocketAddr>,
        client: IpAddr,
        protocol: Protocol,
    ) -> Option<Connection> {
        if self.dialer.policies().is_unknown(client) {
            return None;
        }
        let (random, now, is_api) =
            (self.seams.random.next_u64(), self.seams.clock.now(), backends.is_api());
        let may_try = |pod: SocketAddr| {
            !tried.contains(&pod) && self.dialer.allows(client, pod, protocol, is_api)
        };
        backends.choose_among(random, now, &may_try, client)
    }
}

/// One address that is being served.
struct Served {
    backends: Arc<Backends>,
    _serving: Task<()>,
}

/// Starts and stops listeners as Services are added and removed. Connections outlive their
/// listener.
async fn follow(
    cache: Arc<Cache>,
    mut namespaces: Subscription,
    shared: Arc<Shared>,
    kernel: UnboundedSender<TableUpdate>,
) {
    let connections = Arc::new(TaskSet::new());
    let mut served: BTreeMap<Frontend, Served> = BTreeMap::new();
    let mut changes = cache.changes().only_if(|_| true);
    let snapshot = changes.seen();
    let (mut table, mut changed) =
        LiveTable::read(&snapshot, Tenants::read(&namespaces.seen()), is_local);
    changed.extend(table.set_machine(&snapshot, host_addresses().unwrap_or_default()));
    let mut is_whole = is_listed(&snapshot);
    drop(snapshot);
    // If the last kind to be listed has no objects, no change announces that the listing is
    // complete.
    let clock = Arc::clone(&shared.seams.clock);
    let listing = cache.until(&clock, FOREVER, |all| is_listed(all).then(|| all.revision()));
    let mut listing = pin!(listing.fuse());
    let (mut listed, mut next_check) = (None, clock.now() + EXTERNAL_PERIOD);
    loop {
        for (frontend, backing) in &changed {
            let Some(backing) = backing else {
                served.remove(frontend);
                continue;
            };
            let one = served.entry(*frontend).and_modify(|one| one.backends.replace(backing));
            one.or_insert_with(|| {
                let backends = Arc::new(Backends::default());
                backends.replace(backing);
                let is_redirectable = backing.is_cluster_ip && !frontend.address.ip().is_loopback();
                let (backends_too, shared, connections) =
                    (backends.clone(), shared.clone(), connections.clone());
                let _serving = spawn(serve_frontend(
                    *frontend,
                    is_redirectable,
                    backends_too,
                    shared,
                    connections,
                ));
                Served { backends, _serving }
            });
        }
        // An error means that the receiver has ended, with the proxy or because it needs no more
        // updates.
        let _ = kernel.send(TableUpdate { changed, is_whole });
        // Until then, any change may be the one that completes the listing.
        if is_whole {
            changes.select(|_, change| LiveTable::concerns(change));
        }
        changed = loop {
            for (service, omission) in table.take_omissions() {
                shared.refusals.record(Cause::Omitted(service, omission));
            }
            let changed = tokio::select! {
                update = changes.next() => match update {
                    Some(update) => table.update(&update.snapshot, &update.changes),
                    None => return std::future::pending().await,
                },
                all = next_snapshot(&mut namespaces, Tenants::concerns) => {
                    table.set_tenants(&changes.seen(), Tenants::read(&all))
                }
                revision = &mut listing => {
                    listed = revision;
                    Changed::new()
                }
                () = clock.sleep_until(next_check), if table.has_external() || table.follows_machine() => {
                    next_check = clock.now() + EXTERNAL_PERIOD;
                    let mut changed = table.update_external(&changes.seen());
                    if let Some(addresses) = host_addresses() {
                        changed.extend(table.set_machine(&changes.seen(), addresses));
                    }
                    changed
                }
            };
            let was_whole = is_whole;
            is_whole |= listed.is_some_and(|revision| changes.seen().revision() >= revision);
            if !changed.is_empty() || is_whole != was_whole {
                break changed;
            }
        };
    }
}

/// Waits for a change that is of concern, and returns the objects after it; for ever once the cache is gone. Cancel safe.
async fn next_snapshot(changes: &mut Subscription, concerns: fn(&CacheChange) -> bool) -> Snapshot {
    while let Some(update) = changes.next().await {
        if update.changes.iter().any(concerns) {
            return update.snapshot;
        }
    }
    std::future::pending().await
}

/// Serves a frontend on its own port or, if it is redirectable, where the kernel's rules need it.
async fn serve_frontend(
    Frontend { protocol, address }: Frontend,
    is_redirectable: bool,
    backends: Arc<Backends>,
    shared: Arc<Shared>,
    connections: Arc<TaskSet>,
) {
    let own = if is_cluster_loopback(address.ip()) { Port::Own } else { Port::External };
    let mut wanted = shared.listeners.services.subscribe();
    loop {
        let port = if is_redirectable { *wanted.borrow_and_update() } else { Some(own) };
        let (backends, shared, connections) =
            (backends.clone(), shared.clone(), connections.clone());
        let serving = async move {
            match (port, protocol) {
                (None, _) => std::future::pending().await,
                (Some(port), Protocol::Tcp) => {
                    tcp::accept(address, port, backends, shared, connections).await;
                }
                (Some(port), Protocol::Udp) => {
                    udp::serve(udp::MAX_SESSIONS, address, port, backends, shared).await;
                }
            }
        };
        tokio::select! {
            () = serving => {}
            _ = wanted.changed(), if is_redirectable => {}
        }
    }
}

/// Whether it is a loopback address at which other programs of the machine are not expected.
fn is_cluster_loopback(address: IpAddr) -> bool {
    address.is_loopback() && address != Ipv4Addr::LOCALHOST
}

/// The address of the client. A connection from this machine itself has the same address at both
/// ends, and counts as one from localhost.
pub(crate) fn origin(from: SocketAddr, to: io::Result<SocketAddr>) -> IpAddr {
    match to {
        Ok(to) if to.ip() == from.ip() => Ipv4Addr::LOCALHOST.into(),
        _ => from.ip(),
    }
}
