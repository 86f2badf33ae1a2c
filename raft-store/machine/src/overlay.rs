//! Writes on top of a [`Source`], and lazy scans of both.
//!
//! Invariants: a scan returns no key that was created after the scan began, so a loop that inserts
//! ahead of itself ends. Scans step over a run of deletions once, and jump over it from then on.

use crate::pace::MachineTime;
use crate::source::{Source, Writes};
use crate::span::{Direction, Span, successor};
use bytes::Bytes;
use quorate_seams::WallTime;
use quorate_types::Revision;
use rangemap::RangeSet;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

/// The most keys that a scan reads from the source at once.
const MAX_READ_AHEAD: usize = 64;

pub(crate) struct Overlay<'a> {
    pub(crate) source: &'a dyn Source,
    changes: RefCell<Changes>,
}

#[derive(Default)]
struct Changes {
    writes: Writes,
    /// The size of the keys and values of `writes`.
    bytes: usize,
    /// Ranges that deletions have left without a key.
    gaps: RangeSet<Bytes>,
    /// How many scans have begun.
    scans: u64,
    /// How many scans had begun when a key was first put, unless none had.
    first_put: BTreeMap<Bytes, u64>,
    /// The numbers of the scans that began while a key was deleted.
    absences: BTreeMap<Bytes, Vec<Range<u64>>>,
}

impl Changes {
    /// Notes when a write begins or ends the absence of a key.
    fn track_absence(&mut self, key: &Bytes, is_deletion: bool) {
        let next_scan = self.scans + 1;
        let was_deleted = matches!(self.writes.get(key), Some(None));
        if is_deletion && !was_deleted {
            self.absences.entry(key.clone()).or_default().push(next_scan..u64::MAX);
        } else if was_deleted
            && !is_deletion
            && let Some(absence) = self.absences.get_mut(key).and_then(|all| all.last_mut())
        {
            absence.end = next_scan;
        }
    }

    fn was_absent(&self, key: &Bytes, scan: u64) -> bool {
        self.absences.get(key).is_some_and(|all| all.iter().any(|absence| absence.contains(&scan)))
    }
}

/// Iterates over a span from both ends.
pub(crate) struct Scan<'a> {
    overlay: &'a Overlay<'a>,
    /// Its place among the scans of the overlay, from 1.
    number: u64,
    remaining: Span,
    front: ReadAhead,
    back: ReadAhead,
}

/// Keys of the source that one end of a scan has read, but not yet passed.
#[derive(Default)]
struct ReadAhead {
    entries: VecDeque<(Bytes, Bytes)>,
    /// How many it has read in all.
    count: usize,
    is_exhausted: bool,
}

impl<'a> Overlay<'a> {
    pub(crate) fn new(source: &'a dyn Source) -> Self {
        Self { source, changes: RefCell::default() }
    }

    /// Puts a key, or deletes it if the value is `None`.
    pub(crate) fn write(&self, key: Bytes, value: Option<Bytes>) {
        let changes = &mut *self.changes.borrow_mut();
        changes.track_absence(&key, value.is_none());
        if value.is_some() && changes.scans > 0 {
            if changes.gaps.contains(&key) {
                changes.gaps.remove(key.clone()..successor(&key));
            }
            if !matches!(changes.writes.get(&key), Some(Some(_))) {
                changes.first_put.insert(key.clone(), changes.scans);
            }
        }
        let key_bytes = key.len();
        let size = |value: &Option<Bytes>| key_bytes + value.as_ref().map_or(0, Bytes::len);
        changes.bytes += size(&value);
        changes.bytes -= changes.writes.insert(key, value).as_ref().map_or(0, size);
    }

    pub(crate) fn range(&self, span: Span) -> Scan<'_> {
        let mut changes = self.changes.borrow_mut();
        changes.scans += 1;
        Scan {
            overlay: self,
            number: changes.scans,
            remaining: span,
            front: ReadAhead::default(),
            back: ReadAhead::default(),
        }
    }

    pub(crate) fn written_keys(&self) -> usize {
        self.changes.borrow().writes.len()
    }

    pub(crate) fn written_bytes(&self) -> usize {
        self.changes.borrow().bytes
    }

    pub(crate) fn into_writes(self) -> Writes {
        self.changes.into_inner().writes
    }
}

impl Source for Overlay<'_> {
    fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.changes.borrow().writes.get(key).cloned().unwrap_or_else(|| self.source.get(key))
    }

    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Vec<(Bytes, Bytes)> {
        let mut scan = self.range(span.clone());
        std::iter::from_fn(|| scan.advance(direction)).take(limit).collect()
    }

    fn mod_revision(&self, key: &[u8]) -> Revision {
        let is_written = self.changes.borrow().writes.contains_key(key);
        if is_written { self.revision() } else { self.source.mod_revision(key) }
    }

    fn wall_time(&self) -> Option<WallTime> {
        self.source.wall_time()
    }

    fn time_after(&self, key: &[u8], stored: MachineTime) -> MachineTime {
        self.source.time_after(key, stored)
    }

    fn revision(&self) -> Revision {
        self.source.revision()
    }

    fn use_reserve(&self) {
        self.source.use_reserve();
    }
}

impl Scan<'_> {
    pub(crate) fn advance(&mut self, direction: Direction) -> Option<(Bytes, Bytes)> {
        let ahead = match direction {
            Direction::Ascending => &mut self.front,
            Direction::Descending => &mut self.back,
        };
        let changes = &mut *self.overlay.changes.borrow_mut();
        let span = &mut self.remaining;
        while span.start < span.end {
            let stored = ahead.peek(self.overlay.source, span, direction);
            let written =
                direction.next(&mut changes.writes.range::<Bytes, _>(&span.start..&span.end));
            if let Some((key, _)) = stored
                && written.is_none_or(|(written, _)| direction.precedes(key, written))
            {
                direction.skip_key(span, key);
                return ahead.entries.pop_front();
            }
            let (key, value) = written?;
            let Some(value) = value else {
                changes.gaps.insert(direction.through(span, key));
                direction.skip(span, changes.gaps.get(key)?.clone());
                continue;
            };
            direction.skip_key(span, key);
            let is_stored = stored.is_some_and(|(stored, _)| stored == key);
            let has_existed = is_stored && !changes.was_absent(key, self.number);
            if has_existed || changes.first_put.get(key).is_none_or(|scans| *scans < self.number) {
                return Some((key.clone(), value.clone()));
            }
        }
        None
    }
}

impl Iterator for Scan<'_> {
    type Item = (Bytes, Bytes);

    fn next(&mut self) -> Option<Self::Item> {
        self.advance(Direction::Ascending)
    }
}

impl ReadAhead {
    /// The source's next key in the span. It reads at most twice as many as the scan has passed.
    fn peek(
        &mut self,
        source: &dyn Source,
        span: &Span,
        direction: Direction,
    ) -> Option<&(Bytes, Bytes)> {
        while self.entries.pop_front_if(|(key, _)| !span.contains(key)).is_some() {}
        if self.entries.is_empty() && !self.is_exhausted {
            let limit = self.count.clamp(1, MAX_READ_AHEAD);
            self.entries = source.scan(span, direction, limit).into();
            self.count += self.entries.len();
            self.is_exhausted = self.entries.len() < limit;
        }
        self.entries.front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Replica;
    use quorate_seams::{Random, SeededRandom};
    use std::cell::Cell;

    const DIRECTIONS: [Direction; 2] = [Direction::Ascending, Direction::Descending];

    /// Counts the keys that scans read.
    struct Counting {
        replica: Replica,
        read: Cell<usize>,
    }

    impl Source for Counting {
        fn get(&self, key: &[u8]) -> Option<Bytes> {
            self.replica.get(key)
        }

        fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Vec<(Bytes, Bytes)> {
            let found = self.replica.scan(span, direction, limit);
            self.read.update(|read| read + found.len());
            found
        }

        fn wall_time(&self) -> Option<WallTime> {
            None
        }

        fn revision(&self) -> Revision {
            Revision(1)
        }
    }

    fn key(number: u64) -> Bytes {
        format!("{number:05}").into()
    }

    fn even_numbers(count: u64) -> Counting {
        let keys = (0..count).map(|at| (key(2 * at), Bytes::new())).collect();
        Counting { replica: Replica { keys, ..Replica::default() }, read: Cell::new(0) }
    }

    #[test]
    fn draining_a_queue_from_either_end_reads_each_key_a_few_times() {
        for direction in DIRECTIONS {
            let source = even_numbers(4000);
            let overlay = Overlay::new(&source);
            while let Some((first, _)) = overlay.range(key(0)..key(8000)).advance(direction) {
                overlay.write(first, None);
            }
            assert_eq!(overlay.written_keys(), 4000);
            assert!(source.read.get() <= 4 * 4000, "{} keys were read", source.read.get());
        }
    }

    #[test]
    fn a_scan_sees_updates_and_deletions_but_no_keys_that_are_newer_than_itself() {
        let source = even_numbers(3);
        let overlay = Overlay::new(&source);
        overlay.write(key(1), Some("old".into()));
        let scan = overlay.range(key(0)..key(9));
        overlay.write(key(0), None);
        for number in 1..=3 {
            overlay.write(key(number), Some("new".into()));
        }
        let expected = [(key(1), "new".into()), (key(2), "new".into()), (key(4), "".into())];
        assert_eq!(scan.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_stored_key_is_new_to_a_scan_that_began_while_it_was_deleted() {
        let source = even_numbers(2);
        let overlay = Overlay::new(&source);
        overlay.write(key(0), None);
        let scan = overlay.range(key(0)..key(9));
        overlay.write(key(2), None);
        overlay.write(key(0), Some("new".into()));
        overlay.write(key(2), Some("new".into()));
        assert_eq!(scan.collect::<Vec<_>>(), [(key(2), "new".into())]);
        assert_eq!(overlay.range(key(0)..key(9)).count(), 2);
    }

    #[test]
    fn scans_of_stacked_overlays_agree_with_a_map() {
        for seed in 0..100 {
            let random = SeededRandom::new(seed);
            let source = even_numbers(15);
            let mut model = source.replica.keys.clone();
            let lower = Overlay::new(&source);
            let upper = Overlay::new(&lower);
            for step in 0..80 {
                let overlay = if step < 40 { &lower } else { &upper };
                let written = key(random.below(30));
                let value = (random.below(3) == 0).then(|| key(step));
                overlay.write(written.clone(), value.clone());
                model.remove(&written);
                model.extend(value.map(|value| (written, value)));

                let span = key(random.below(20))..key(random.below(40));
                let mut scan = overlay.range(span.clone());
                let mut expected = model.clone().into_iter().filter(|(key, _)| span.contains(key));
                for _ in 0..random.below(12) {
                    let direction = DIRECTIONS[usize::from(random.below(2) == 0)];
                    assert_eq!(
                        scan.advance(direction),
                        direction.next(&mut expected),
                        "seed {seed}"
                    );
                }
            }
        }
    }
}
