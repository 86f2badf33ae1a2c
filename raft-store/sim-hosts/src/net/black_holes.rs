//! Links that lose large packets and carry small ones, as a path does whose MTU is smaller than its ends believe.
//!
//! Model: a message that does not fit into one small packet never arrives, and holds up all that follows it in its
//! direction of its connection. That lasts until the link is mended, or the connection is given up for lack of answers
//! to its pings. Its successor works until the next large message.

use crate::wan::{Flow, PACKET_BYTES};
use quorate_raft::Lane;
use quorate_seams::{Clock, Host, Monotonic};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Debug, Default)]
pub(super) struct BlackHoles {
    links: BTreeSet<(Host, Host)>,
    /// The flows that are held up, and when their connections are given up.
    hung: BTreeMap<Flow, Monotonic>,
}

impl BlackHoles {
    pub(super) fn set(&mut self, from: Host, to: Host, loses: bool) {
        if loses {
            self.links.insert((from, to));
        } else {
            self.links.remove(&(from, to));
            self.hung.retain(|flow, _| (flow.from, flow.to) != (from, to));
        }
    }

    pub(super) fn contains(&self, flow: Flow) -> bool {
        self.links.contains(&(flow.from, flow.to))
    }

    pub(super) fn close_connections(&mut self, host: Host) {
        self.hung.retain(|flow, _| flow.from != host && flow.to != host);
    }

    /// Sends a message. If it hangs, returns the time at which its connection is given up.
    pub(super) fn send(
        &mut self,
        flow: Flow,
        bytes: usize,
        clock: &dyn Clock,
    ) -> Option<Monotonic> {
        if !self.contains(flow) {
            return None;
        }
        let now = clock.now();
        self.hung.retain(|_, given_up| *given_up > now);
        if bytes as u64 > PACKET_BYTES {
            self.hung.entry(flow).or_insert(now + patience(flow.lane));
        }
        self.hung.get(&flow).copied()
    }
}

/// How long the real transports keep a connection on which nothing arrives, at most.
fn patience(lane: Option<Lane>) -> Duration {
    match lane {
        Some(Lane::Control) => Duration::from_secs(6),
        Some(Lane::Append | Lane::Snapshot | Lane::Forward) => Duration::from_secs(150),
        None => Duration::from_secs(15),
    }
}
