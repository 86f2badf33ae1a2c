//! The simulated network between members: it delays, loses, reorders and duplicates messages, and cuts links.
//!
//! Model: each call is independent. Request and reply may be lost or delayed, calls may overtake each other, and a
//! request may be delivered twice if the protocol allows it. A stream keeps its order, like TCP: loss only causes
//! delay, but the stream breaks if its link stays cut. A reset breaks it at once; in most cases the server notices, and
//! ends its replies properly. A delivered request is served by a task on the receiving host. These faults come and
//! go; the distance of [`Wan`] adds to them, and lasts.

mod pipe;
mod transport;

pub(crate) use transport::SimTransport;

use crate::wan::{Distances, Flow, Wan};
use quorate_raft::{Inbound, Peer};
use quorate_seams::sync::Mutex;
use quorate_seams::{Control, Host, SharedClock, SharedRandom};
use quorate_types::MemberId;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The host of a member.
pub(crate) fn host_of(member: MemberId) -> Host {
    Host(u32::try_from(member.0).unwrap_or(u32::MAX))
}

/// The state of a link in one direction.
#[derive(Clone, Copy, Debug, Default)]
struct Link {
    cut: bool,
}

/// The faults of the whole network.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NetworkFaults {
    /// Messages that are lost, per thousand.
    pub(crate) loss: u64,
    /// Calls that are delivered twice, per thousand.
    pub(crate) duplicate: u64,
    /// Requests on streams at which the connection breaks, per thousand.
    pub(crate) reset: u64,
    /// The minimum and maximum delay.
    pub(crate) delay: (Duration, Duration),
}

impl Default for NetworkFaults {
    fn default() -> Self {
        let delay = (Duration::from_micros(100), Duration::from_micros(900));
        Self { loss: 0, duplicate: 0, reset: 0, delay }
    }
}

#[derive(Default)]
struct NetworkState {
    /// Connected members, with the address on which each listens.
    up: BTreeMap<MemberId, (String, Arc<dyn Inbound>)>,
    links: BTreeMap<(Host, Host), Link>,
    network_faults: NetworkFaults,
}

/// The network of a world.
pub(crate) struct Net {
    control: Control,
    random: SharedRandom,
    clock: SharedClock,
    pub(crate) wan: Wan,
    state: Mutex<NetworkState>,
}

impl Net {
    pub(crate) fn new(
        control: Control,
        random: SharedRandom,
        distances: Option<Distances>,
    ) -> Arc<Self> {
        let clock = control.clock(Host::HARNESS);
        let wan = Wan::new(distances, control.clone());
        Arc::new(Self { control, random, clock, wan, state: Mutex::default() })
    }

    /// Connects a member to the network.
    pub(crate) fn connect(&self, member: MemberId, addr: String, inbound: Arc<dyn Inbound>) {
        self.state.lock().up.insert(member, (addr, inbound));
    }

    /// Disconnects a member. The caller must drop the result on the member's host.
    pub(crate) fn disconnect(&self, member: MemberId) -> Option<Arc<dyn Inbound>> {
        self.state.lock().up.remove(&member).map(|(_, inbound)| inbound)
    }

    pub(crate) fn set_faults(&self, network_faults: NetworkFaults) {
        self.state.lock().network_faults = network_faults;
    }

    /// Cuts or restores a link in one direction.
    pub(crate) fn set_cut(&self, from: MemberId, to: MemberId, cut: bool) {
        self.state.lock().links.entry((host_of(from), host_of(to))).or_default().cut = cut;
    }

    /// Cuts or restores the links between a member and others, in both directions.
    pub(crate) fn set_isolated(&self, member: MemberId, others: &[MemberId], cut: bool) {
        for other in others {
            self.set_cut(member, *other, cut);
            self.set_cut(*other, member, cut);
        }
    }

    /// Ends all faults of the network.
    pub(crate) fn heal(&self) {
        let mut state = self.state.lock();
        state.links.clear();
        state.network_faults = NetworkFaults::default();
    }

    fn inbound(&self, to: &Peer) -> Option<Arc<dyn Inbound>> {
        let state = self.state.lock();
        let (_, inbound) = state.up.get(&to.id).filter(|(addr, _)| *addr == to.addr)?;
        Some(Arc::clone(inbound))
    }

    fn is_cut(&self, Flow { from, to, .. }: Flow) -> bool {
        self.state.lock().links.get(&(from, to)).is_some_and(|link| link.cut)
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
    async fn carry(&self, flow: Flow, bytes: usize) -> bool {
        if self.is_cut(flow) || self.chance(self.state.lock().network_faults.loss) {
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
