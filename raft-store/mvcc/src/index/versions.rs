//! The changes of one key. Cloning them and adding one take constant time, however many there are.

use super::LATEST;
use super::tree::Summary;
use crate::layout::Head;
use quorate_seams::sync::Mutex;
use quorate_types::Revision;
use std::ops::Range;
use std::sync::Arc;

#[derive(Clone)]
pub(super) struct Versions {
    last: Head,
    earlier: Option<Earlier>,
}

/// The changes before the last one; at least one.
#[derive(Clone)]
struct Earlier {
    /// Shared between clones. It only grows at its end, so no clone sees its own part change.
    shared: Arc<Mutex<Vec<Head>>>,
    own: Range<usize>,
    /// As in [`Summary`].
    first: Revision,
    outdated: Revision,
}

impl Earlier {
    fn new(shared: Arc<Mutex<Vec<Head>>>, own: Range<usize>, last: Head) -> Self {
        let (first, second) = {
            let heads = &shared.lock()[own.clone()];
            (heads[0], *heads.get(1).unwrap_or(&last))
        };
        let outdated = if first.tombstone { first } else { second }.change.main;
        Self { shared, own, first: first.change.main, outdated }
    }

    fn of(heads: Vec<Head>, last: Head) -> Self {
        let own = 0..heads.len();
        Self::new(Arc::new(Mutex::new(heads)), own, last)
    }

    /// Adds a change, unless a clone has put another one in its place.
    fn try_push(&mut self, head: Head) -> bool {
        let mut heads = self.shared.lock();
        match heads.get(self.own.end) {
            None => heads.push(head),
            Some(taken) if *taken == head => {}
            Some(_) => return false,
        }
        self.own.end += 1;
        true
    }
}

impl Versions {
    pub(super) fn new(last: Head) -> Self {
        Self { last, earlier: None }
    }

    pub(super) fn last(&self) -> Head {
        self.last
    }

    pub(super) fn push(&mut self, head: Head) {
        let before = std::mem::replace(&mut self.last, head);
        if !self.earlier.as_mut().is_some_and(|earlier| earlier.try_push(before)) {
            let heads = self.read_earlier(|heads| [heads, &[before]].concat());
            self.earlier = Some(Earlier::of(heads, head));
        }
    }

    /// The last change up to a revision, unless that is a deletion.
    pub(super) fn at(&self, at: Revision) -> Option<Head> {
        let head = if self.last.change.main <= at {
            self.last
        } else {
            self.read_earlier(|heads| heads[..count_before(heads, at.next())].last().copied())?
        };
        (!head.tombstone).then_some(head)
    }

    pub(super) fn next_change(&self, from: Revision) -> Option<Revision> {
        let earlier = self.read_earlier(|heads| heads.get(count_before(heads, from)).copied());
        Some(earlier.unwrap_or(self.last).change.main).filter(|next| *next >= from)
    }

    pub(super) fn summary(&self) -> Summary {
        let Head { tombstone, created, change, .. } = self.last;
        let (first, outdated) = match &self.earlier {
            Some(earlier) => (earlier.first, earlier.outdated),
            None => (change.main, if tombstone { change.main } else { LATEST }),
        };
        let settled = if tombstone { change.main } else { created.max(first) };
        Summary { live: u64::from(!tombstone), first, last: change.main, settled, outdated }
    }

    /// As [`super::Index::sweep`]; takes what it removes off `budget`. Returns whether a change is
    /// left.
    pub(super) fn sweep(
        &mut self,
        compacted: Revision,
        budget: &mut usize,
        mut removed: impl FnMut(Head),
    ) -> bool {
        if *budget == 0 || self.summary().outdated >= compacted {
            return true;
        }
        let last = self.last;
        let gone = self.read_earlier(|heads| {
            let before = count_before(heads, compacted) + usize::from(last.change.main < compacted);
            let existed = !heads.get(before - 1).unwrap_or(&last).tombstone;
            let gone = (before - usize::from(existed)).min(*budget);
            heads.iter().chain([&last]).take(gone).for_each(|head| removed(*head));
            gone
        });
        *budget -= gone;
        let Some(Earlier { shared, own, .. }) = self.earlier.take() else { return gone == 0 };
        if gone < own.len() {
            let left = own.start + gone..own.end;
            // Copying frees memory, but must not cost more than the removals did.
            self.earlier = Some(if left.start >= left.len() {
                Earlier::of(shared.lock()[left].to_vec(), last)
            } else {
                Earlier::new(shared, left, last)
            });
        }
        gone <= own.len()
    }

    fn read_earlier<T>(&self, read: impl FnOnce(&[Head]) -> T) -> T {
        match &self.earlier {
            Some(Earlier { shared, own, .. }) => read(&shared.lock()[own.clone()]),
            None => read(&[]),
        }
    }
}

fn count_before(heads: &[Head], revision: Revision) -> usize {
    heads.partition_point(|head| head.change.main < revision)
}
