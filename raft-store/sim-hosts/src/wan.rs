//! Distance between hosts, which lasts for a whole run.
//!
//! Model: each pair of hosts has a link with its own round trip, jitter, packet loss and bandwidth. Messages travel on
//! connections like those of TCP with TLS: a handshake takes two round trips, a lost packet is sent again and holds up
//! what follows it, and busy connections share the bandwidth.

use crate::pick;
use quorate_raft::Lane;
use quorate_seams::sync::Mutex;
use quorate_seams::{Control, Host, Random, SeededRandom};
use std::collections::BTreeMap;
use std::time::Duration;

/// The payload of a packet.
pub(crate) const PACKET_BYTES: u64 = 1400;
/// The headers of a packet, from IP to gRPC.
const HEADER_BYTES: u64 = 100;
/// What Linux adds to the round trip before it sends the last packet of a message again.
const MIN_RTO: Duration = Duration::from_millis(200);

/// One direction of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Flow {
    /// The sender.
    pub from: Host,
    /// The receiver.
    pub to: Host,
    /// `None` for the API.
    pub(crate) lane: Option<Lane>,
    is_reply: bool,
}

impl Flow {
    /// From a client to a server, on a lane of Raft or to the API.
    #[must_use]
    pub fn new(from: Host, to: Host, lane: Option<Lane>) -> Self {
        Self { from, to, lane, is_reply: false }
    }

    /// The other direction.
    #[must_use]
    pub fn back(self) -> Self {
        Self { from: self.to, to: self.from, is_reply: !self.is_reply, ..self }
    }

    /// The host that has opened the connection, and the one that has accepted it.
    pub(crate) fn client_and_server(self) -> (Host, Host) {
        if self.is_reply { (self.to, self.from) } else { (self.from, self.to) }
    }
}

/// Determines the links of a run.
#[derive(Clone, Copy, Debug)]
pub struct Distances {
    seed: u64,
    /// The range of round trips, in milliseconds.
    round_trips: (u64, u64),
}

struct Link {
    round_trip: Duration,
    jitter_micros: u64,
    /// Lost packets per thousand.
    loss: u64,
    megabits: u64,
}

impl Distances {
    /// Those of a seed.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        let ranges = [(1, 100), (1, 400), (1, 400), (80, 220), (300, 400)];
        let random = SeededRandom::new(seed ^ 0x0077_616e);
        Self { round_trips: pick(&random, &ranges), seed: random.next_u64() }
    }

    fn link(&self, Flow { from, to, .. }: Flow) -> Link {
        let pair = u64::from(from.0.min(to.0)) << 32 | u64::from(from.0.max(to.0));
        let random = &SeededRandom::new(self.seed ^ pair);
        let (min, max) = self.round_trips;
        let millis = min + random.below(max - min + 1);
        Link {
            round_trip: Duration::from_millis(millis),
            jitter_micros: millis * pick(random, &[0, 20, 100]),
            loss: pick(random, &[0, 0, 1, 10]),
            megabits: pick(random, &[1, 2, 20, 1000]),
        }
    }
}

/// When the last message of a flow has left the sender, and when it arrives.
#[derive(Clone, Copy, Debug)]
struct Queue {
    sent: Duration,
    arrives: Duration,
}

/// The connections of a run.
pub struct Wan {
    distances: Option<Distances>,
    control: Control,
    random: SeededRandom,
    flows: Mutex<BTreeMap<Flow, Queue>>,
}

impl Wan {
    /// Without distances, all hosts are in one rack.
    #[must_use]
    pub fn new(distances: Option<Distances>, control: Control) -> Self {
        let random = SeededRandom::new(distances.map_or(0, |it| it.seed));
        Self { distances, control, random, flows: Mutex::default() }
    }

    /// Sends a message, and returns how much longer it takes than in a rack. The harness is near to every host.
    pub fn send(&self, flow: Flow, bytes: usize) -> Duration {
        let is_near = flow.from == flow.to || [flow.from, flow.to].contains(&Host::HARNESS);
        let Some(link) = self.distances.filter(|_| !is_near).map(|it| it.link(flow)) else {
            return Duration::ZERO;
        };
        let (now, mut flows) = (self.control.now(), self.flows.lock());
        let shares =
            |other: &Flow| *other != flow && (other.from, other.to) == (flow.from, flow.to);
        let rivals = flows.iter().filter(|(other, queue)| queue.sent > now && shares(other));
        let packets = 1 + bytes as u64 / PACKET_BYTES;
        let bits = 8 * (bytes as u64 + packets * HEADER_BYTES) * (1 + rivals.count() as u64);
        let connected = if flow.is_reply { now } else { now + 2 * link.round_trip };
        let queue = flows.entry(flow).or_insert(Queue { sent: connected, arrives: now });
        queue.sent = queue.sent.max(now) + Duration::from_micros(bits / link.megabits);
        let jitter = Duration::from_micros(self.random.below(link.jitter_micros + 1));
        let is_lost = self.random.below(1000) < link.loss * packets;
        let repeat = if is_lost { link.round_trip + MIN_RTO } else { Duration::ZERO };
        queue.arrives = queue.arrives.max(queue.sent + link.round_trip / 2 + jitter + repeat);
        queue.arrives.saturating_sub(now)
    }

    /// Closes the connections of a host, whose process is a new one.
    pub fn reset(&self, host: Host) {
        self.flows.lock().retain(|flow, _| flow.from != host && flow.to != host);
    }
}

impl std::fmt::Debug for Wan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.distances.fmt(f)
    }
}
