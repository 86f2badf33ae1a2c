//! The simulated network between members: it delays, loses, reorders and duplicates messages, and cuts links.
//!
//! Model: each call is independent. Request and reply may be lost or delayed, calls may overtake each other, and a
//! request may be delivered twice if the protocol allows it. A stream keeps its order, like TCP: loss only causes
//! delay, but the stream breaks if its link stays cut. A reset breaks it at once; in most cases the server notices, and
//! ends its replies properly. A delivered request is served by a task on the receiving host. These faults come and
//! go; the distance of [`Wan`] adds to them, and lasts.

mod black_holes;
pub mod pipe;
mod transport;

pub use transport::SimTransport;

use crate::wan::{Distances, Flow, Wan};
use black_holes::BlackHoles;
use quorate_raft::Inbound;
use quorate_seams::sync::Mutex;
use quorate_seams::{Control, Host, Monotonic, SharedClock, SharedRandom};
use quorate_types::{ClusterId, MemberId};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The member that listens on a host.
#[derive(Clone)]
pub struct Listener {
    /// Its cluster. It refuses calls from others.
    pub cluster: ClusterId,
    /// Its id. It refuses calls for others.
    pub member: MemberId,
    /// Its address.
    pub addr: String,
    /// What answers the calls.
    pub inbound: Arc<dyn Inbound>,
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "member {} at {}", self.member, self.addr)
    }
}

/// The state of a link in one direction.
#[derive(Clone, Copy, Debug, Default)]
struct Link {
    cut: bool,
}

/// The faults of the whole network.
#[derive(Clone, Copy, Debug)]
pub struct NetworkFaults {
    /// Messages that are lost, per thousand.
    pub loss: u64,
    /// Calls that are delivered twice, per thousand.
    pub duplicate: u64,
    /// Requests on streams at which the connection breaks, per thousand.
    pub reset: u64,
    /// The minimum and maximum delay.
    pub delay: (Duration, Duration),
}

impl Default for NetworkFaults {
    fn default() -> Self {
        let delay = (Duration::from_micros(100), Duration::from_micros(900));
        Self { loss: 0, duplicate: 0, reset: 0, delay }
    }
}

#[derive(Default)]
struct NetworkState {
    listeners: BTreeMap<Host, Listener>,
    links: BTreeMap<(Host, Host), Link>,
    /// The clients and servers between which a firewall drops everything.
    firewalled: BTreeSet<(Host, Host)>,
    black_holes: BlackHoles,
    network_faults: NetworkFaults,
}

/// The network of a world.
pub struct Net {
    control: Control,
    random: SharedRandom,
    clock: SharedClock,
    /// The distances between the hosts.
    pub wan: Wan,
    state: Mutex<NetworkState>,
}

impl Net {
    /// A network without faults. Without distances, all hosts are in one rack.
    pub fn new(control: Control, random: SharedRandom, distances: Option<Distances>) -> Arc<Self> {
        let clock = control.clock(Host::HARNESS);
        let wan = Wan::new(distances, control.clone());
        Arc::new(Self { control, random, clock, wan, state: Mutex::default() })
    }

    /// Connects a member to the network.
    pub fn connect(&self, host: Host, listener: Listener) {
        self.state.lock().listeners.insert(host, listener);
    }

    /// Disconnects a member. The caller must drop the result on the member's host.
    pub fn disconnect(&self, host: Host) -> Option<Listener> {
        let mut state = self.state.lock();
        state.black_holes.close_connections(host);
        state.listeners.remove(&host)
    }

    /// Sets the faults of all links.
    pub fn set_faults(&self, network_faults: NetworkFaults) {
        self.state.lock().network_faults = network_faults;
    }

    /// Cuts or restores a link in one direction.
    pub fn set_cut(&self, from: Host, to: Host, cut: bool) {
        self.state.lock().links.entry((from, to)).or_default().cut = cut;
    }

    /// Drops all packets of the connections from a client to a server, or stops that. Connections that are opened in
    /// the other direction work.
    pub(crate) fn set_firewalled(&self, client: Host, server: Host, drops: bool) {
        let firewalled = &mut self.state.lock().firewalled;
        if drops {
            firewalled.insert((client, server));
        } else {
            firewalled.remove(&(client, server));
        }
    }

    /// Lets a link lose its large packets in one direction, or stops that.
    pub(crate) fn set_black_hole(&self, from: Host, to: Host, loses: bool) {
        self.state.lock().black_holes.set(from, to, loses);
    }

    /// Ends all faults of the network.
    pub fn heal(&self) {
        let mut state = self.state.lock();
        state.links.clear();
        state.firewalled.clear();
        state.black_holes = BlackHoles::default();
        state.network_faults = NetworkFaults::default();
    }

    fn listener(&self, host: Host) -> Option<Listener> {
        self.state.lock().listeners.get(&host).cloned()
    }

    /// Whether the link of a flow is cut, or a firewall drops its connection.
    pub fn is_cut(&self, flow: Flow) -> bool {
        let state = self.state.lock();
        state.links.get(&(flow.from, flow.to)).is_some_and(|link| link.cut)
            || state.firewalled.contains(&flow.client_and_server())
    }

    /// If a message hangs in a black hole, the time at which its connection is given up.
    fn hangs_until(&self, flow: Flow, bytes: usize) -> Option<Monotonic> {
        self.state.lock().black_holes.send(flow, bytes, &*self.clock)
    }

    fn is_black_hole(&self, flow: Flow) -> bool {
        self.state.lock().black_holes.contains(flow)
    }

    /// The delay of a message.
    fn delay(&self) -> Duration {
        let (min, max) = self.state.lock().network_faults.delay;
        let spread = u64::try_from((max.saturating_sub(min)).as_nanos()).unwrap_or(0);
        min + Duration::from_nanos(self.random.below(spread + 1))
    }

    fn chance(&self, per_mille: u64) -> bool {
        per_mille > 0 && self.random.below(1000) < per_mille
    }

    /// Delivers a message after a delay; false if it is lost.
    pub async fn carry(&self, flow: Flow, bytes: usize) -> bool {
        if self.is_cut(flow) || self.chance(self.state.lock().network_faults.loss) {
            return false;
        }
        if self.hangs_until(flow, bytes).is_some() {
            return false;
        }
        self.clock.sleep(self.delay() + self.wan.send(flow, bytes)).await;
        !self.is_cut(flow)
    }
}

impl fmt::Debug for Net {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Net")
    }
}
