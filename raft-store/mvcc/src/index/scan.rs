//! Counting and visiting the keys of a range at a revision.

use super::tree::{Items, Node, Tree};
use crate::layout::Head;
use quorate_store::KeyRange;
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
    pub(crate) fn visit(&self, mut visit: impl FnMut(&'a [u8], Head) -> bool) {
        self.visit_with_values(|key, head, _| visit(key, head));
    }

    /// As [`Scan::visit`], with the value of the key's latest change, which is empty unless the index
    /// has it.
    pub(crate) fn visit_with_values(
        &self,
        mut visit: impl FnMut(&'a [u8], Head, &'a [u8]) -> bool,
    ) {
        let bounds = match self.range {
            KeyRange::Key(key) => {
                if let Some((versions, value)) = self.tree.find_with_value(key)
                    && let Some(head) = versions.at(self.at)
                    && !key.is_empty()
                {
                    visit(key, head, value);
                }
                return;
            }
            KeyRange::Span(start, end) => Bounds::new(start, Some(end)),
            KeyRange::From(start) => Bounds::new(start, None),
        };
        self.visit_in(self.tree, bounds, &mut visit);
    }

    /// The first keys, at most `limit`.
    pub(crate) fn first(&self, limit: usize) -> Vec<(&'a [u8], Head)> {
        let mut found = Vec::new();
        self.visit(|key, head| {
            found.push((key, head));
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
        visit: &mut dyn FnMut(&'a [u8], Head, &'a [u8]) -> bool,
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
                let head = versions[at].at(self.at);
                self.step()
                    && head.is_none_or(|head| visit(node.keys.get(at), head, values.get(at)))
            }
        };
        let mut order = items.clone();
        self.step() && if self.descending { order.rev().all(each) } else { order.all(each) }
    }
}
