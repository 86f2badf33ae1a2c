//! Decides how many pods a replica set creates or deletes. Pure.

use std::cmp::Ordering;

/// A pod that may be deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Candidate {
    /// Its name, by which otherwise equal pods are sorted.
    pub(super) name: String,
    /// Its node.
    pub(super) node: Option<String>,
    /// `status.phase`.
    pub(super) phase: Phase,
    /// Whether it is ready.
    pub(super) ready: bool,
    /// `controller.kubernetes.io/pod-deletion-cost`.
    pub(super) deletion_cost: i64,
    /// When it last became ready, RFC 3339.
    pub(super) ready_since: Option<String>,
    /// The restarts of all its containers.
    pub(super) restarts: i64,
    /// When it was created, RFC 3339.
    pub(super) created: Option<String>,
}

/// The phases of pods that have not ended, in deletion order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// Not running yet.
    Pending,
    /// Unknown.
    Unknown,
    /// Running.
    Running,
}

/// What to do about the number of pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Scale {
    /// The number is right.
    Keep,
    /// Create this many pods.
    Add(usize),
    /// Delete this many pods.
    Remove(usize),
}

/// The next step for this number of pods, with at most `limit` changes.
pub(super) fn scale(count: usize, wanted: usize, limit: usize) -> Scale {
    match count.cmp(&wanted) {
        Ordering::Less => Scale::Add((wanted - count).min(limit)),
        Ordering::Equal => Scale::Keep,
        Ordering::Greater => Scale::Remove((count - wanted).min(limit)),
    }
}
