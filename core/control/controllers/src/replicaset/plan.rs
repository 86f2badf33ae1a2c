//! Decides how many pods a replica set creates, and which it deletes. Pure.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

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
    /// Delete these pods, by their index in the list.
    Remove(Vec<usize>),
}

/// The next step for this number of pods, with at most `limit` changes. `pods` is called only if
/// some have to be deleted.
pub(super) fn scale(
    count: usize,
    wanted: usize,
    limit: usize,
    pods: impl FnOnce() -> Vec<Candidate>,
) -> Scale {
    if count < wanted {
        return Scale::Add((wanted - count).min(limit));
    }
    let surplus = (count - wanted).min(limit);
    if surplus == 0 { Scale::Keep } else { Scale::Remove(least_wanted(&pods(), surplus)) }
}

/// The most important criteria: without a node, not running, not ready, lowest deletion cost.
fn standing(pod: &Candidate) -> (bool, Phase, bool, i64) {
    (pod.node.is_some(), pod.phase, pod.ready, pod.deletion_cost)
}

/// The pods to delete, in Kubernetes' order: those of the lowest standing first. Among equal ones a
/// pod of the node with the most pods comes first, so that the others remain evenly spread; then
/// those that became ready later, were restarted more often, or are younger.
fn least_wanted(pods: &[Candidate], count: usize) -> Vec<usize> {
    let mut order: Vec<usize> = (0..pods.len()).collect();
    order.sort_by_cached_key(|at| {
        let pod = &pods[*at];
        (
            standing(pod),
            Reverse(pod.ready_since.clone()),
            Reverse(pod.restarts),
            Reverse(pod.created.clone()),
            pod.name.clone(),
        )
    });
    let mut crowd: BTreeMap<Option<&str>, usize> = BTreeMap::new();
    for pod in pods {
        *crowd.entry(pod.node.as_deref()).or_default() += 1;
    }
    let mut taken = Vec::with_capacity(count);
    for peers in order.chunk_by(|a, b| standing(&pods[*a]) == standing(&pods[*b])) {
        spread(pods, peers, count, &mut crowd, &mut taken);
    }
    taken
}

/// Takes pods of equal standing until there are `count`, always the first one of the node with the
/// most pods.
fn spread<'p>(
    pods: &'p [Candidate],
    peers: &[usize],
    count: usize,
    crowd: &mut BTreeMap<Option<&'p str>, usize>,
    taken: &mut Vec<usize>,
) {
    let mut on: BTreeMap<Option<&str>, VecDeque<(usize, usize)>> = BTreeMap::new();
    for (rank, at) in peers.iter().enumerate() {
        on.entry(pods[*at].node.as_deref()).or_default().push_back((rank, *at));
    }
    // The node with the most pods, and among equal ones that whose next pod comes first.
    let first = |(node, queue): (&Option<&'p str>, &VecDeque<(usize, usize)>)| {
        let rank = queue.front().map(|(rank, _)| *rank);
        (Reverse(crowd.get(node).copied().unwrap_or(0)), rank, *node)
    };
    let mut next: BTreeSet<_> = on.iter().map(first).collect();
    while taken.len() < count
        && let Some((Reverse(pods_there), _, node)) = next.pop_first()
        && let Some(queue) = on.get_mut(&node)
    {
        taken.extend(queue.pop_front().map(|(_, at)| at));
        let left = pods_there.saturating_sub(1);
        crowd.insert(node, left);
        if let Some((rank, _)) = queue.front() {
            next.insert((Reverse(left), Some(*rank), node));
        }
    }
}
