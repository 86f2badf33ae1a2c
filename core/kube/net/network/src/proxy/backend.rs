//! Load balancing: chooses the pod for each new connection.

use crate::policy::Ranges;
use crate::proxy::activator::Demand;
use crate::proxy::affinity::Affinity;
use crate::table::{Backing, IdlingService};
use quorate_seams::Monotonic;
use quorate_seams::sync::Mutex;
use quorate_types::ObjectKey;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Notify;

/// How long a backend that refused a connection is skipped while others are available.
const EJECTION_TIME: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
struct Backend {
    address: SocketAddr,
    connections: u64,
    ejected_until: Option<Monotonic>,
}

/// The pods that share the connections to one address, each with the number of its open
/// connections.
#[derive(Debug, Default)]
pub struct Backends {
    state: Mutex<State>,
    pub(crate) replaced: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// Sorted by address.
    pods: Vec<Backend>,
    /// The last pods of clients, if the Service has client affinity.
    affinity: Option<Affinity>,
    /// The allowed clients; `None` for all.
    sources: Option<Ranges>,
    /// Whether these are the servers of the API.
    is_api: bool,
    idling: Option<IdlingService>,
    /// Those of the open connections: one for each idle time that the Service has had.
    demands: Vec<Weak<Demand>>,
}

impl State {
    fn admits(&self, client: IpAddr) -> bool {
        self.sources.as_ref().is_none_or(|sources| match client.to_canonical() {
            IpAddr::V4(client) => client.is_loopback() || sources.contains(client),
            IpAddr::V6(client) => client.is_loopback(),
        })
    }

    fn place(&self, address: SocketAddr) -> Option<usize> {
        self.pods.binary_search_by_key(&address, |pod| pod.address).ok()
    }

    fn pod(&self, address: SocketAddr) -> Option<&Backend> {
        self.pods.get(self.place(address)?)
    }

    fn pod_mut(&mut self, address: SocketAddr) -> Option<&mut Backend> {
        let place = self.place(address)?;
        self.pods.get_mut(place)
    }

    /// Chooses a pod as [`Backends::choose`] describes, and counts the connection.
    fn choose(
        &mut self,
        random: u64,
        now: Monotonic,
        may_try: &dyn Fn(SocketAddr) -> bool,
        client: IpAddr,
    ) -> Option<SocketAddr> {
        if !self.admits(client) {
            return None;
        }
        let is_open = |pod: &Backend| may_try(pod.address);
        let is_well = |pod: &Backend| pod.ejected_until.is_none_or(|until| until <= now);
        let any_is_well = self.pods.iter().any(|pod| is_open(pod) && is_well(pod));
        let may_serve = |pod: &Backend| is_open(pod) && (is_well(pod) || !any_is_well);
        let before = self.affinity.as_ref().and_then(|affinity| affinity.pod(client, now));
        let before = before.filter(|address| self.pod(*address).is_some_and(may_serve));
        let address = before.or_else(|| two_choices(&self.pods, random, may_serve))?;
        if let Some(affinity) = &mut self.affinity {
            affinity.note(client, address, now);
        }
        if let Some(pod) = self.pod_mut(address) {
            pod.connections += 1;
        }
        Some(address)
    }
}

/// A pod chosen for a connection. The connection counts as open until this is dropped.
#[derive(Debug)]
pub struct Connection {
    backends: Arc<Backends>,
    pub(crate) address: SocketAddr,
    pub(crate) demand: Option<Arc<Demand>>,
}

impl Connection {
    /// The pod's address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if let Some(pod) = self.backends.state.lock().pod_mut(self.address) {
            pod.connections = pod.connections.saturating_sub(1);
        }
    }
}

impl Backends {
    /// Replaces the backends. Connections to removed backends stay open until they end.
    pub fn replace(&self, wanted: &Backing) {
        let mut state = self.state.lock();
        let known = |address: &SocketAddr| {
            let new = Backend { address: *address, connections: 0, ejected_until: None };
            state.pod(*address).copied().unwrap_or(new)
        };
        let pods = wanted.pods.iter().map(known).collect();
        state.pods = pods;
        if state.affinity.as_ref().map(Affinity::timeout) != wanted.affinity {
            state.affinity = wanted.affinity.map(Affinity::new);
        }
        state.sources.clone_from(&wanted.sources);
        state.is_api = wanted.is_api;
        state.idling.clone_from(&wanted.idling);
        if wanted.idling.as_deref().is_some_and(|(_, idling)| idling.idle) {
            state.demands.iter().filter_map(Weak::upgrade).for_each(|demand| demand.report_now());
        }
        drop(state);
        self.replaced.notify_waiters();
    }

    /// The Service and its idle time, if it is scaled to zero when idle and admits this client.
    pub(crate) fn idles_after(&self, client: IpAddr) -> Option<(ObjectKey, Duration)> {
        let state = self.state.lock();
        let (service, idling) = state.idling.as_deref()?;
        state.admits(client).then(|| (service.clone(), idling.after()))
    }

    pub(crate) fn idling(&self) -> Option<IdlingService> {
        self.state.lock().idling.clone()
    }

    /// Has these connections reported at once if the Service becomes idle while they are open.
    pub(crate) fn register(&self, demand: &Arc<Demand>) {
        let (demands, demand) = (&mut self.state.lock().demands, Arc::downgrade(demand));
        demands.retain(|known| known.strong_count() > 0 && !known.ptr_eq(&demand));
        demands.push(demand);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.state.lock().pods.is_empty()
    }

    /// What [`Self::replace`] was last given, as far as it matters for connections.
    pub(crate) fn backing(&self) -> Backing {
        let State { pods, affinity, sources, is_api, idling, .. } = &*self.state.lock();
        Backing {
            pods: pods.iter().map(|pod| pod.address).collect(),
            affinity: affinity.as_ref().map(Affinity::timeout),
            sources: sources.clone(),
            is_api: *is_api,
            idling: idling.clone(),
            is_cluster_ip: false,
        }
    }

    pub(crate) fn is_api(&self) -> bool {
        self.state.lock().is_api
    }

    /// Whether this holds for any backend.
    pub fn any(&self, holds: impl Fn(SocketAddr) -> bool) -> bool {
        self.state.lock().pods.iter().any(|pod| holds(pod.address))
    }

    /// Whether an address is still one of the backends.
    pub(crate) fn has(&self, address: SocketAddr) -> bool {
        self.state.lock().pod(address).is_some()
    }

    /// Chooses a backend for a client. With client affinity this is the client's last backend.
    /// Otherwise it is a power-of-two choice: of two random backends, the one with fewer
    /// connections. Backends in `tried` are excluded; backends that have just refused a connection
    /// are used only if there are no others. `None` if no backend is left, or the client is not
    /// allowed to connect.
    pub fn choose(
        self: &Arc<Self>,
        random: u64,
        now: Monotonic,
        tried: &[SocketAddr],
        client: IpAddr,
    ) -> Option<Connection> {
        self.choose_among(random, now, &|address| !tried.contains(&address), client)
    }

    /// The same among the backends that `may_try` accepts.
    pub(crate) fn choose_among(
        self: &Arc<Self>,
        random: u64,
        now: Monotonic,
        may_try: &dyn Fn(SocketAddr) -> bool,
        client: IpAddr,
    ) -> Option<Connection> {
        let address = self.state.lock().choose(random, now, may_try, client)?;
        Some(Connection { backends: self.clone(), address, demand: None })
    }

    /// Records that a backend refused a connection.
    pub fn eject(&self, address: SocketAddr, now: Monotonic) {
        if let Some(pod) = self.state.lock().pod_mut(address) {
            pod.ejected_until = Some(now + EJECTION_TIME);
        }
    }
}

/// Of two random eligible pods, the one with fewer connections.
fn two_choices(
    pods: &[Backend],
    random: u64,
    may_serve: impl Fn(&Backend) -> bool,
) -> Option<SocketAddr> {
    let one = drawn(pods, random, &may_serve)?;
    let other = drawn(pods, random >> 32, &may_serve)?;
    Some(if other.connections < one.connections { other.address } else { one.address })
}

/// The pod at a random position; if it is not eligible, a random one of the eligible pods. So all
/// eligible pods are equally likely, and the list is searched only if some pods are not eligible.
fn drawn(pods: &[Backend], draw: u64, may_serve: impl Fn(&Backend) -> bool) -> Option<&Backend> {
    let place = |draw: u64, count: usize| usize::try_from(draw.checked_rem(count as u64)?).ok();
    let any = pods.get(place(draw, pods.len())?)?;
    if may_serve(any) {
        return Some(any);
    }
    let count = pods.iter().filter(|pod| may_serve(pod)).count();
    // The remainder of the random number is independent of the first position.
    let rest = draw / pods.len() as u64;
    pods.iter().filter(|pod| may_serve(pod)).nth(place(rest, count)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::{Random, SeededRandom};
    use std::net::Ipv4Addr;

    fn address(n: u8) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, n], 80))
    }

    const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    fn backends(count: u8) -> Arc<Backends> {
        let backends = Arc::new(Backends::default());
        backends.replace(&behind((1..=count).map(address)));
        backends
    }

    fn behind(pods: impl Iterator<Item = SocketAddr>) -> Backing {
        Backing { pods: pods.collect(), ..Backing::default() }
    }

    #[test]
    fn source_ranges_admit_only_listed_and_local_clients() {
        let backends = backends(1);
        let range = Ranges::parse("10.1.0.0/16");
        let sources = Some(Ranges::of(range));
        backends.replace(&Backing { sources, ..behind([address(1)].into_iter()) });
        let lets_in = |client: &str| {
            let client = client.parse().unwrap();
            backends.choose(0, Monotonic::default(), &[], client).is_some()
        };
        assert!(lets_in("10.1.2.3") && lets_in("::ffff:10.1.2.3") && lets_in("127.0.0.1"));
        assert!(!lets_in("10.2.0.1") && !lets_in("2001:db8::1"));
        backends.replace(&behind([address(1)].into_iter()));
        assert!(lets_in("10.2.0.1"));
    }

    #[test]
    fn the_less_loaded_of_two_is_chosen_and_a_dropped_connection_counts_no_more() {
        let backends = backends(2);
        let now = Monotonic::default();
        let both = 1u64 << 32;
        let first = backends.choose(both, now, &[], CLIENT).unwrap();
        assert_eq!(first.address, address(1));
        let second = backends.choose(both, now, &[], CLIENT).unwrap();
        assert_eq!(second.address, address(2), "the first has a connection already");
        drop((first, second));
        assert_eq!(backends.choose(both, now, &[], CLIENT).unwrap().address, address(1));
    }

    #[test]
    fn an_ejected_backend_is_skipped_until_it_expires_or_is_the_last() {
        let backends = backends(2);
        let start = Monotonic::default();
        backends.eject(address(1), start);
        for random in [0, 1, 1 << 32, u64::MAX] {
            assert_eq!(backends.choose(random, start, &[], CLIENT).unwrap().address, address(2));
        }
        assert_eq!(backends.choose(0, start, &[address(2)], CLIENT).unwrap().address, address(1));
        let later = start + EJECTION_TIME;
        assert_eq!(backends.choose(0, later, &[], CLIENT).unwrap().address, address(1));
        assert!(backends.choose(0, start, &[address(1), address(2)], CLIENT).is_none());
    }

    #[test]
    fn pods_that_have_not_refused_have_the_same_chance() {
        let (backends, now) = (backends(4), Monotonic::default());
        backends.eject(address(1), now);
        backends.eject(address(3), now);
        let random = SeededRandom::new(1);
        let draws = (0..3000).map(|_| {
            let chosen = backends.choose(random.next_u64(), now, &[], CLIENT).unwrap();
            chosen.address
        });
        let (second, others): (Vec<_>, Vec<_>) = draws.partition(|pod| *pod == address(2));
        assert!(others.iter().all(|pod| *pod == address(4)));
        assert!((1300..1700).contains(&second.len()), "{} of 3000", second.len());
    }

    #[test]
    fn session_affinity_lasts_as_long_as_the_pod() {
        let (backends, now) = (backends(0), Monotonic::default());
        let affinity = Some(Duration::from_secs(60));
        let replace = |pods: &[u8]| {
            let pods = pods.iter().copied().map(address);
            backends.replace(&Backing { affinity, ..behind(pods) });
        };
        replace(&[1, 2, 3, 4]);
        let chosen = |random: u64, client: u8| {
            backends.choose(random, now, &[], [10, 0, 0, client].into()).unwrap().address
        };
        let first = chosen(3, 1);
        for random in 0..20 {
            assert_eq!(chosen(random, 1), first);
        }
        assert_ne!(chosen(0, 2), first, "another client may have another one");
        replace(&[1, 2]);
        let second = chosen(0, 1);
        assert_ne!(second, first);
        replace(&[1, 2, 3, 4]);
        assert_eq!(chosen(3, 1), second);
    }
}
