//! The index against a plain map, with nodes so small that the tree is deep.

use super::values::MAX_TOTAL_BYTES;
use super::{Index, LATEST};
use crate::layout::{Change, Head};
use crate::write_id::MACHINE_PREFIX;
use quorate_seams::{Random, SeededRandom};
use quorate_store::KeyRange;
use quorate_types::Revision;
use std::collections::BTreeMap;

#[derive(Clone, Default)]
struct Both {
    index: Index,
    model: BTreeMap<Vec<u8>, Vec<Head>>,
    revision: Revision,
    compacted: Revision,
}

fn key(random: &SeededRandom) -> Vec<u8> {
    // Low numbers get many changes, and some keys are too long to share a node.
    let number = random.below(1 + random.below(120));
    let name = number.to_string().repeat(if number % 17 == 16 { 4000 } else { 1 });
    let prefix = if number.is_multiple_of(4) { "" } else { MACHINE_PREFIX };
    [prefix, &name].concat().into_bytes()
}

/// Some are empty, some too large for the index, and together they exceed its limit.
fn value(Change { main, sub }: Change) -> Vec<u8> {
    let times = [0, 1, 90, 90, 90, 200][usize::try_from(main.0 % 6).unwrap()];
    format!("{:04}-{sub:03}", main.0).repeat(times).into_bytes()
}

fn live(heads: &[Head], at: Revision) -> Option<Head> {
    heads.iter().rfind(|head| head.change.main <= at).filter(|head| !head.tombstone).copied()
}

impl Both {
    fn readable(&self, random: &SeededRandom) -> Revision {
        let later = random.below(self.revision.0.abs_diff(self.compacted.0) + 1);
        Revision(self.compacted.0 + later.cast_signed())
    }

    fn write(&mut self, keys: Vec<Vec<u8>>, deletes: impl Fn() -> bool) {
        self.revision = self.revision.next();
        for (sub, key) in (0..).zip(keys) {
            let heads = self.model.entry(key.clone()).or_default();
            let created = live(heads, LATEST).map_or(self.revision, |head| head.created);
            let change = Change { main: self.revision, sub };
            let value = value(change);
            let value_bytes = value.len().try_into().unwrap();
            let head =
                Head { change, created, value_bytes, tombstone: deletes(), ..Head::default() };
            heads.push(head);
            self.index.push(&key, head, &value);
        }
    }

    fn sweep(&mut self, most: usize) {
        let (mut expected, mut removed) = (Vec::new(), Vec::new());
        for (key, heads) in &mut self.model {
            let kept = live(heads, Revision(self.compacted.0 - 1));
            let is_dead = |head: &Head| head.change.main < self.compacted && Some(*head) != kept;
            while expected.len() < most && heads.first().is_some_and(is_dead) {
                expected.push((key.clone(), heads.remove(0)));
            }
        }
        assert_eq!(self.index.is_swept(self.compacted), expected.is_empty());
        self.index.sweep(self.compacted, most, &mut |key, head| removed.push((key.to_vec(), head)));
        assert!(removed == expected);
    }

    /// Splits, merges and sweeps must lose no value that was admitted.
    fn check_value_bytes(&self) {
        let kept = self.model.keys().filter_map(|key| self.index.value(key, self.index.get(key)?));
        assert_eq!(kept.map(<[u8]>::len).sum::<usize>(), self.index.value_bytes);
        assert!(self.index.value_bytes <= MAX_TOTAL_BYTES);
    }

    fn check(&self, random: &SeededRandom) {
        let (at, start) = (self.readable(random), key(random));
        let mut changes = self.model.get(&start).into_iter().flatten().map(|head| head.change.main);
        assert_eq!(self.index.next_change(&start, at), changes.find(|main| *main >= at));
        let range = match random.below(4) {
            0 => KeyRange::Key(start.into()),
            1 => KeyRange::From(start.into()),
            2 => KeyRange::all(),
            _ => KeyRange::Span(start.into(), key(random).into()),
        };
        let within = self.model.iter().filter(|(key, _)| range.contains(key));
        let mut expected: Vec<_> =
            within.filter_map(|(key, heads)| Some((key.clone(), live(heads, at)?))).collect();
        let mut scan = self.index.scan(&range, at);
        assert_eq!(scan.count(), expected.len() as u64);
        let all = |scan: &super::Scan<'_>| {
            let found = scan.first(usize::MAX).into_iter().inspect(|it| {
                assert_eq!(it.value, self.index.value(&it.key.to_vec(), it.head));
            });
            found.map(|it| (it.key.to_vec(), it.head)).collect::<Vec<_>>()
        };
        assert!(all(&scan) == expected);
        for (key, head) in &expected {
            assert!(self.index.value(key, *head).is_none_or(|kept| kept == value(head.change)));
        }
        (scan.descending, scan.changed_from) = (true, self.readable(random));
        let mut found = all(&scan);
        found.reverse();
        for keys in [&mut found, &mut expected] {
            keys.retain(|(_, head)| head.change.main >= scan.changed_from);
        }
        assert!(found == expected);
    }
}

#[test]
fn the_index_and_its_clones_answer_as_a_map_does() {
    let mut most_value_bytes = 0;
    for seed in 0..20 {
        let random = SeededRandom::new(seed);
        let (mut both, mut clone) = (Both::default(), Both::default());
        for _ in 0..800 {
            match random.below(100) {
                0 => both.write(both.model.keys().cloned().collect(), || random.below(20) > 0),
                1..4 => clone = both.clone(),
                4..7 => std::mem::swap(&mut both, &mut clone),
                7..11 => both.compacted = both.readable(&random),
                11..21 => both.sweep(1 << random.below(9)),
                _ => both.write((0..3).map(|_| key(&random)).collect(), || random.below(4) == 0),
            }
            both.check(&random);
            clone.check(&random);
            if random.below(20) == 0 {
                both.check_value_bytes();
            }
            most_value_bytes = both.index.value_bytes.max(most_value_bytes);
        }
        both.write(both.model.keys().cloned().collect(), || true);
        both.compacted = both.revision.next();
        both.sweep(usize::MAX);
        assert_eq!(both.index.tree.node.keys.len(), 0, "no node is left");
        assert_eq!((both.index.totals.bytes, both.index.totals.checksum), (0, 0));
        assert_eq!(both.index.value_bytes, 0);
    }
    assert!(most_value_bytes > MAX_TOTAL_BYTES - 1024, "the limit was reached");
}

#[test]
fn a_full_index_keeps_a_value_that_replaces_one_of_its_size() {
    let mut index = Index::default();
    let mut revision = Revision::NONE;
    let mut put = |number: usize| {
        revision = revision.next();
        let change = Change { main: revision, sub: 0 };
        let head = Head { change, created: revision, value_bytes: 1024, ..Head::default() };
        index.push(format!("{MACHINE_PREFIX}{number}").as_bytes(), head, &[7; 1024])
    };
    let capacity = MAX_TOTAL_BYTES / 1024;
    assert!((0..capacity).all(&mut put));
    assert!(!put(capacity));
    assert!(put(0));
}
