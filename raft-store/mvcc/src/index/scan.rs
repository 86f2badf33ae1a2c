//! Counting and visiting the keys of a range at a revision.

use super::keys::SplitKey;
use super::tree::{Items, Node, Tree};
use super::versions::Versions;
use crate::layout::Head;
use bytes::Bytes;
use quorate_store::{KeyRange, KeyValue};
use quorate_types::Revision;
use std::cell::Cell;
use std::ops::Range;

/// The keys of a range that existed at a revision.
pub(crate) struct Scan<'a> {
    tree: &'a Tree,
    range: &'a KeyRange,
    at: Revision,
    /// Whether keys are visited from the last to the first.
    pub(crate) descending: bool,
    /// A visit may leave out keys that have not changed from this revision on.
    pub(crate) changed_from: Revision,
    /// How many more nodes and keys may be looked at. At zero, results are incomplete.
    pub(crate) steps: Cell<usize>,
}

/// A key with the change that is read.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Found<'a> {
    pub(crate) key: SplitKey<'a>,
    pub(crate) head: Head,
    /// `None` if only the database has it.
    pub(crate) value: Option<&'a [u8]>,
}

impl<'a> Found<'a> {
    /// `slot` is the key's in the values of its leaf.
    fn at(key: SplitKey<'a>, versions: &Versions, slot: &'a [u8], at: Revision) -> Option<Self> {
        let head = versions.at(at)?;
        let is_kept = !slot.is_empty() && head == versions.last();
        Some(Self { key, head, value: is_kept.then_some(slot) })
    }

    /// A copy with this value, which shares one allocation with the key.
    pub(crate) fn with_value(&self, value: &[u8]) -> KeyValue {
        let mut both = Bytes::from([self.key.prefix, self.key.suffix, value].concat());
        self.head.key_value(both.split_to(self.key.len()), both)
    }
}

/// The bounds of a range; `None` where they lie outside of a subtree.
#[derive(Clone, Copy)]
struct Bounds<'a> {
    start: Option<&'a [u8]>,
    end: Option<&'a [u8]>,
}

impl<'a> Bounds<'a> {
    fn new(start: &'a [u8], end: Option<&'a [u8]>) -> Self {
        // Without the empty key; see `Index::get`.
        Self { start: Some(if start.is_empty() { b"\0" } else { start }), end }
    }

    /// The items of a node that reach into the range.
    fn items(self, Node { keys, items }: &Node) -> Range<usize> {
        let start = self.start.map_or(0, |start| match items {
            Items::Leaf(..) => keys.ceiling(start),
            Items::Inner(_) => keys.floor(start),
        });
        start..self.end.map_or(keys.len(), |end| keys.ceiling(end))
    }

    fn of_child(self, at: usize, items: &Range<usize>) -> Self {
        let start = self.start.filter(|_| at == items.start);
        Self { start, end: self.end.filter(|_| at + 1 == items.end) }
    }
}

impl<'a> Scan<'a> {
    pub(super) fn new(tree: &'a Tree, range: &'a KeyRange, at: Revision) -> Self {
        let steps = Cell::new(usize::MAX);
        Self { tree, range, at, descending: false, changed_from: Revision::NONE, steps }
    }

    pub(crate) fn count(&self) -> u64 {
        match self.range {
            KeyRange::Key(key) => u64::from(self.single(key).is_some()),
            KeyRange::Span(start, end) => self.count_in(self.tree, Bounds::new(start, Some(end))),
            KeyRange::From(start) => self.count_in(self.tree, Bounds::new(start, None)),
        }
    }

    /// Visits each key with its last change, while `visit` returns true.
    pub(crate) fn visit(&self, mut visit: impl FnMut(Found<'a>) -> bool) {
        let bounds = match self.range {
            KeyRange::Key(key) => {
                if let Some((versions, slot)) = self.tree.find_with_value(key)
                    && let Some(found) = Found::at(key[..].into(), versions, slot, self.at)
                    && !key.is_empty()
                {
                    visit(found);
                }
                return;
            }
            KeyRange::Span(start, end) => Bounds::new(start, Some(end)),
            KeyRange::From(start) => Bounds::new(start, None),
        };
        self.visit_in(self.tree, bounds, &mut visit);
    }

    /// The first keys, at most `limit`.
    pub(crate) fn first(&self, limit: usize) -> Vec<Found<'a>> {
        let mut found = Vec::new();
        self.visit(|next| {
            found.push(next);
            found.len() < limit
        });
        found.truncate(limit);
        found
    }

    fn single(&self, key: &[u8]) -> Option<Head> {
        self.tree.find(key).filter(|_| !key.is_empty())?.at(self.at)
    }

    fn step(&self) -> bool {
        self.steps.update(|left| left.saturating_sub(1));
        self.steps.get() > 0
    }

    fn count_in(&self, tree: &Tree, bounds: Bounds<'_>) -> u64 {
        match (tree.summary.count(self.at), bounds) {
            (Some(count @ 0), _) | (Some(count), Bounds { start: None, end: None }) => {
                return count;
            }
            _ if !self.step() => return 0,
            _ => {}
        }
        let items = bounds.items(&tree.node);
        let count = |at: usize| match &tree.node.items {
            Items::Inner(children) => self.count_in(&children[at], bounds.of_child(at, &items)),
            Items::Leaf(versions, _) => {
                let searched = || u64::from(self.step() && versions[at].at(self.at).is_some());
                versions[at].summary().count(self.at).unwrap_or_else(searched)
            }
        };
        items.clone().map(count).sum()
    }

    /// Returns whether to go on.
    fn visit_in(
        &self,
        tree: &'a Tree,
        bounds: Bounds<'_>,
        visit: &mut dyn FnMut(Found<'a>) -> bool,
    ) -> bool {
        if tree.summary.count(self.at) == Some(0) || tree.summary.last < self.changed_from {
            return true;
        }
        let node = &*tree.node;
        let items = bounds.items(node);
        let each = |at: usize| match &node.items {
            Items::Inner(children) => {
                self.visit_in(&children[at], bounds.of_child(at, &items), visit)
            }
            Items::Leaf(versions, values) => {
                let found = Found::at(node.keys.get(at), &versions[at], values.get(at), self.at);
                self.step() && found.is_none_or(&mut *visit)
            }
        };
        let mut order = items.clone();
        self.step() && if self.descending { order.rev().all(each) } else { order.all(each) }
    }
}
