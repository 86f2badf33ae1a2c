//! Which nodes are lost: a table of their last lease renewals. Pure.
//!
//! Times are those of this process's monotonic clock when it noticed that a renewal had changed.
//! Timestamps in leases are only compared for equality. So a wrong clock anywhere never makes a
//! node count as lost, and after a change of leader every node gets its full grace period again.

use quorate_seams::Monotonic;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What is known about a node.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Healthy {
    /// The renewal time as written by the node; `None` if there is no lease.
    renewal: Option<String>,
    /// When this renewal was first seen.
    at: Monotonic,
    /// The grace period.
    limit: Duration,
    /// The time since which the node has been lost.
    lost: Option<Monotonic>,
}

impl Healthy {
    /// When the grace period is over; `None` if the node is lost.
    fn deadline(&self) -> Option<Monotonic> {
        self.lost.is_none().then(|| self.at + self.limit)
    }
}

/// The last renewals of all nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct Health {
    nodes: BTreeMap<String, Healthy>,
    /// The deadlines of all nodes that are not lost, sorted, so that silent ones are found without
    /// a search.
    deadlines: BTreeSet<(Monotonic, String)>,
}

/// The state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeHealth {
    /// It renews its lease. Check again after this time.
    Healthy(Duration),
    /// Its grace period is over; it has been lost since this time.
    Lost(Monotonic),
}

impl Health {
    /// Records a node's renewal and returns its state. `marked` says whether the node already has
    /// the taint and condition of a lost one: a controller that has just started then considers it
    /// lost until it renews its lease.
    pub(super) fn observe(
        &mut self,
        node: &str,
        renewal: Option<&str>,
        limit: Duration,
        marked: bool,
        now: Monotonic,
    ) -> NodeHealth {
        let fresh = || Healthy {
            renewal: renewal.map(str::to_owned),
            at: now,
            limit,
            lost: marked.then_some(now),
        };
        let heard = self.nodes.entry(node.to_owned()).or_insert_with(fresh);
        let before = heard.deadline();
        heard.limit = limit;
        if heard.renewal.as_deref() != renewal && renewal.is_some() {
            *heard = Healthy { lost: None, ..fresh() };
        }
        let left = (heard.at + limit) - now;
        let health = match heard.lost {
            Some(since) => NodeHealth::Lost(since),
            None if left.is_zero() => NodeHealth::Lost(*heard.lost.insert(now)),
            None => NodeHealth::Healthy(left),
        };
        let after = heard.deadline();
        if let Some(passed) = before.filter(|_| before != after) {
            self.deadlines.remove(&(passed, node.to_owned()));
        }
        self.deadlines.extend(after.map(|deadline| (deadline, node.to_owned())));
        health
    }

    /// Records the renewal of a node that is not lost. Returns false if the node has to be
    /// evaluated.
    pub(super) fn renew(
        &mut self,
        node: &str,
        renewal: &str,
        limit: Duration,
        now: Monotonic,
    ) -> bool {
        let known = self.nodes.get_mut(node);
        let Some(heard) = known.filter(|heard| heard.lost.is_none() && heard.limit == limit) else {
            return false;
        };
        if heard.renewal.as_deref() != Some(renewal) {
            self.deadlines.remove(&(heard.at + limit, node.to_owned()));
            self.deadlines.insert((now + limit, node.to_owned()));
            (heard.renewal, heard.at) = (Some(renewal.to_owned()), now);
        }
        true
    }

    /// Whether a node that is not marked as lost has exceeded its grace period.
    pub(super) fn is_overdue(&self, node: &str, renewal: Option<&str>, now: Monotonic) -> bool {
        self.nodes.get(node).is_some_and(|heard| {
            heard.lost.is_none()
                && heard.renewal.as_deref() == renewal
                && heard.at + heard.limit <= now
        })
    }

    /// When a node's latest renewal was first seen, if it is this one. That was after the agent sent it.
    pub(super) fn first_seen(&self, node: &str, renewal: Option<&str>) -> Option<Monotonic> {
        let heard = self.nodes.get(node)?;
        (heard.renewal.as_deref()? == renewal?).then_some(heard.at)
    }

    /// Restarts the time since which a node has been lost.
    pub(super) fn restart_loss(&mut self, node: &str, now: Monotonic) {
        if let Some(heard) = self.nodes.get_mut(node)
            && heard.lost.is_some()
        {
            heard.lost = Some(now);
        }
    }

    /// Removes a node that does not exist any more.
    pub(super) fn forget(&mut self, node: &str) {
        let deadline = self.nodes.remove(node).and_then(|heard| heard.deadline());
        if let Some(deadline) = deadline {
            self.deadlines.remove(&(deadline, node.to_owned()));
        }
    }

    /// The number of nodes that are lost or have exceeded their grace period, and the number of all
    /// nodes.
    pub(super) fn silent(&self, now: Monotonic) -> (usize, usize) {
        let lost = self.nodes.len() - self.deadlines.len();
        let overdue = self.deadlines.iter().take_while(|(deadline, _)| *deadline <= now).count();
        (lost + overdue, self.nodes.len())
    }
}

/// Whether so many nodes are lost that the cause is probably on the control plane's side: all of
/// them, or more than 55 % if that is at least three (Kubernetes' thresholds). Nothing is evicted
/// then.
pub(super) fn is_disrupted((silent, all): (usize, usize)) -> bool {
    silent > 0 && (silent == all || (silent > 2 && silent * 100 > all * 55))
}
