//! A copy-on-write B+ tree of keys. Each subtree has a summary, by which counts, scans and sweeps
//! pass over what does not concern them.
//!
//! Invariants: all leaves have the same depth; only the root may be empty; the keys of an inner node
//! are the first keys of its children.

use super::LATEST;
use super::keys::{Keys, SplitKey};
use super::values::Values;
use super::versions::Versions;
use crate::layout::Head;
use quorate_types::Revision;
use std::sync::Arc;

/// Most keys of a node. A batch copies every node on its way, so they are small.
pub(super) const MAX_KEYS: usize = if cfg!(test) { 4 } else { 24 };
/// Most bytes of the keys of a node that has enough of them to be split.
const MAX_KEY_BYTES: usize = 16 * 1024;

/// What is known about some keys without visiting them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Summary {
    /// How many exist now.
    pub(super) live: u64,
    /// The oldest and the newest change.
    pub(super) first: Revision,
    pub(super) last: Revision,
    /// None was created or deleted after this revision.
    pub(super) settled: Revision,
    /// The oldest change that overwrites or deletes: a compaction above it has work here.
    pub(super) outdated: Revision,
}

impl Default for Summary {
    fn default() -> Self {
        let none = Revision::NONE;
        Self { live: 0, first: LATEST, last: none, settled: none, outdated: LATEST }
    }
}

impl Summary {
    /// How many keys existed at a revision, if the summary tells.
    pub(super) fn count(&self, at: Revision) -> Option<u64> {
        if self.settled <= at { Some(self.live) } else { (at < self.first).then_some(0) }
    }

    fn and(self, other: Self) -> Self {
        Self {
            live: self.live + other.live,
            first: self.first.min(other.first),
            last: self.last.max(other.last),
            settled: self.settled.max(other.settled),
            outdated: self.outdated.min(other.outdated),
        }
    }
}

#[derive(Clone)]
pub(super) struct Tree {
    pub(super) summary: Summary,
    pub(super) node: Arc<Node>,
}

#[derive(Clone)]
pub(super) struct Node {
    /// One for each item.
    pub(super) keys: Keys,
    pub(super) items: Items,
}

#[derive(Clone)]
pub(super) enum Items {
    Leaf(Vec<Versions>, Values),
    Inner(Vec<Tree>),
}

impl Items {
    fn summary(&self) -> Summary {
        let none = Summary::default();
        match self {
            Self::Leaf(keys, _) => keys.iter().map(Versions::summary).fold(none, Summary::and),
            Self::Inner(children) => children.iter().map(|it| it.summary).fold(none, Summary::and),
        }
    }
}

impl Default for Tree {
    fn default() -> Self {
        Self::new(Keys::default(), Items::Leaf(Vec::new(), Values::default()))
    }
}

impl Tree {
    fn new(keys: Keys, items: Items) -> Self {
        Self { summary: items.summary(), node: Arc::new(Node { keys, items }) }
    }

    pub(super) fn find(&self, key: &[u8]) -> Option<&Versions> {
        self.find_with_value(key).map(|(versions, _)| versions)
    }

    /// The changes of a key, and the content of its slot in [`Values`].
    pub(super) fn find_with_value(&self, key: &[u8]) -> Option<(&Versions, &[u8])> {
        let Node { keys, items } = &*self.node;
        match items {
            Items::Leaf(versions, values) => {
                keys.search(key).ok().map(|at| (&versions[at], values.get(at)))
            }
            Items::Inner(children) => children[keys.floor(key)].find_with_value(key),
        }
    }

    /// Adds a change, and returns the previous one of its key. Takes the replaced value off `value_bytes`.
    pub(super) fn push(
        &mut self,
        key: &[u8],
        head: Head,
        value: &[u8],
        value_bytes: &mut usize,
    ) -> Option<Head> {
        let (before, _) = self.push_below(key, head, value, value_bytes);
        if let Some(right) = self.split() {
            let children = vec![std::mem::take(self), right];
            *self = Self::new(first_keys(&children), Items::Inner(children));
        }
        before
    }

    /// Returns the previous change of the key, and its new summary.
    fn push_below(
        &mut self,
        key: &[u8],
        head: Head,
        value: &[u8],
        value_bytes: &mut usize,
    ) -> (Option<Head>, Summary) {
        let Node { keys, items } = Arc::make_mut(&mut self.node);
        let (before, summary) = match (items, keys.search(key)) {
            (Items::Leaf(versions, values), Ok(at)) => {
                *value_bytes -= values.get(at).len();
                values.replace(at, value);
                let before = versions[at].last();
                versions[at].push(head);
                (Some(before), versions[at].summary())
            }
            (Items::Leaf(versions, values), Err(at)) => {
                values.insert(at, value);
                *keys = keys.with(at, key);
                insert(versions, at, Versions::new(head));
                (None, versions[at].summary())
            }
            (Items::Inner(children), found) => {
                let at = found.unwrap_or_else(|after| after.saturating_sub(1));
                let pushed = children[at].push_below(key, head, value, value_bytes);
                if found == Err(0) {
                    *keys = first_keys(children);
                }
                if let Some(right) = children[at].split() {
                    *keys = keys.with(at + 1, &right.node.keys.get(0).to_vec());
                    insert(children, at + 1, right);
                }
                pushed
            }
        };
        self.summary = self.summary.and(summary);
        self.summary.live -= u64::from(before.is_some_and(|before| !before.tombstone));
        (before, summary)
    }

    /// Splits off the upper part if the node is too large.
    fn split(&mut self) -> Option<Self> {
        if fits(self.node.keys.len(), self.node.keys.bytes()) {
            return None;
        }
        let Node { keys, items } = Arc::make_mut(&mut self.node);
        // Keys that arrive in order would leave every leaf half empty.
        let grows_at_end = matches!(items, Items::Leaf(versions, _)
            if versions.last().is_some_and(|it| it.last().change.main == self.summary.last));
        let kept = if grows_at_end { keys.len() - keys.len().div_ceil(7) } else { keys.len() / 2 };
        let upper = match items {
            Items::Leaf(versions, values) => {
                let upper = Values::of((kept..keys.len()).map(|at| values.get(at)));
                *values = Values::of((0..kept).map(|at| values.get(at)));
                Items::Leaf(split_off(versions, kept), upper)
            }
            Items::Inner(children) => Items::Inner(split_off(children, kept)),
        };
        let right = Self::new(Keys::of(keys.iter().skip(kept)), upper);
        *keys = Keys::of(keys.iter().take(kept));
        self.summary = items.summary();
        Some(right)
    }

    /// As [`super::Index::sweep`].
    pub(super) fn sweep(
        &mut self,
        compacted: Revision,
        mut budget: usize,
        removed: &mut dyn FnMut(SplitKey<'_>, Head),
    ) {
        self.sweep_below(compacted, &mut budget, removed);
        while let Items::Inner(children) = &self.node.items
            && children.len() <= 1
        {
            *self = children.first().cloned().unwrap_or_default();
        }
    }

    /// Returns whether a key was removed altogether.
    fn sweep_below(
        &mut self,
        compacted: Revision,
        budget: &mut usize,
        removed: &mut dyn FnMut(SplitKey<'_>, Head),
    ) -> bool {
        if *budget == 0 || self.summary.outdated >= compacted {
            return false;
        }
        let Node { keys, items } = Arc::make_mut(&mut self.node);
        let mut has_shrunk = false;
        match items {
            Items::Leaf(versions, values) => {
                let mut at = 0;
                let mut kept = Vec::with_capacity(keys.len());
                versions.retain_mut(|versions| {
                    let key = keys.get(at);
                    let stays = versions.sweep(compacted, budget, |head| removed(key, head));
                    kept.extend(stays.then_some(at));
                    at += 1;
                    has_shrunk |= !stays;
                    stays
                });
                if has_shrunk {
                    versions.shrink_to_fit();
                    *keys = Keys::of(kept.iter().map(|at| keys.get(*at)));
                    *values = Values::of(kept.iter().map(|at| values.get(*at)));
                }
            }
            Items::Inner(children) => {
                for child in &mut *children {
                    has_shrunk |= child.sweep_below(compacted, budget, removed);
                }
                if has_shrunk {
                    children.retain(|child| child.node.keys.len() > 0);
                    children.dedup_by(|right, left| left.absorb(right));
                    *keys = first_keys(children);
                }
            }
        }
        self.summary = items.summary();
        has_shrunk
    }

    /// Takes over the items of the next node, if there is room for them.
    fn absorb(&mut self, right: &Self) -> bool {
        let (left, right) = (&*self.node, &*right.node);
        if !fits(left.keys.len() + right.keys.len(), left.keys.bytes() + right.keys.bytes()) {
            return false;
        }
        let items = match (&left.items, &right.items) {
            (Items::Leaf(left, lower), Items::Leaf(right, upper)) => {
                let lower = (0..left.len()).map(|at| lower.get(at));
                let upper = (0..right.len()).map(|at| upper.get(at));
                Items::Leaf([&left[..], right].concat(), Values::of(lower.chain(upper)))
            }
            (Items::Inner(left), Items::Inner(right)) => Items::Inner([&left[..], right].concat()),
            _ => return false,
        };
        *self = Self::new(Keys::of(left.keys.iter().chain(right.keys.iter())), items);
        true
    }
}

fn fits(keys: usize, bytes: usize) -> bool {
    keys < 4 || keys <= MAX_KEYS && bytes <= MAX_KEY_BYTES
}

fn first_keys(children: &[Tree]) -> Keys {
    Keys::of(children.iter().map(|child| child.node.keys.get(0)))
}

/// As [`Vec::insert`], without doubling the memory.
fn insert<T>(items: &mut Vec<T>, at: usize, item: T) {
    if items.len() == items.capacity() {
        items.reserve_exact(3);
    }
    items.insert(at, item);
}

/// As [`Vec::split_off`], without spare memory in the lower part.
fn split_off<T>(items: &mut Vec<T>, at: usize) -> Vec<T> {
    let upper = items.split_off(at);
    items.shrink_to_fit();
    upper
}
