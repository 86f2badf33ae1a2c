//! What the scans of a command find, and how often they descend the tree.

use super::*;
use crate::index::DESCENTS;
use crate::{ApplyEntry, Command, MemoryDb, Mvcc, Options};
use quorate_seams::{Random, SeededRandom};
use quorate_store::{Op, Txn};
use std::sync::Arc;

fn key(number: u64) -> Bytes {
    format!("{MACHINE_PREFIX}s/a/{number:04}").into()
}

/// Puts the even numbers below `end`. Some of the values are too large for the index.
fn filled(end: u64) -> (Arc<Mvcc>, BTreeMap<Bytes, Bytes>) {
    let value = |number| if number % 10 == 0 { vec![7; 2000].into() } else { key(number) };
    let model: BTreeMap<_, _> = (0..end).step_by(2).map(|it| (key(it), value(it))).collect();
    let puts = model.iter().map(|(key, value)| Op::put(key.clone(), value.clone()));
    let state = Mvcc::open(Arc::new(MemoryDb::new()), Options::default()).unwrap();
    state.apply(vec![ApplyEntry::of(1, &Command::Txn(Txn::ops(puts)))]).unwrap();
    (state, model)
}

fn with_view(state: &Mvcc, earlier: &Writes, batch: &Writes, read: impl FnOnce(&LeaderView<'_>)) {
    read(&LeaderView {
        applied: state.now().keyspace(),
        in_flight: &[earlier],
        batch,
        gaps: &Gaps::default(),
        revision: Revision(2),
        is_full: false,
        exceeds: &|_| Ok(false),
        failure: OnceCell::new(),
        reads: &RefCell::default(),
        creations: &RefCell::default(),
    });
}

#[test]
fn a_scan_descends_the_tree_once_and_again_after_each_pending_write() {
    let (state, _) = filled(2000);
    let pending = Writes::from([(key(500), None), (key(1501), Some("new".into()))]);
    for (batch, descents) in [(Writes::new(), 1), (pending, 3)] {
        with_view(&state, &Writes::new(), &batch, |view| {
            DESCENTS.set(0);
            assert_eq!(view.first_in(key(0)..key(9999), usize::MAX).len(), 1000);
            assert_eq!(DESCENTS.replace(0), descents);
            assert_eq!(view.last_in(key(0)..key(9999), usize::MAX).len(), 1000);
            assert_eq!(DESCENTS.get(), descents);
        });
    }
}

#[test]
fn scans_over_pending_writes_agree_with_a_map() {
    for seed in 0..200 {
        let random = SeededRandom::new(seed);
        let (state, mut model) = filled(40);
        let [earlier, batch] = ["earlier", "batch"].map(|text| {
            let write = |_| (key(random.below(40)), (random.below(3) == 0).then(|| text.into()));
            (0..random.below(30)).map(write).collect::<Writes>()
        });
        for (key, value) in earlier.iter().chain(&batch) {
            model.remove(key);
            model.extend(value.clone().map(|value| (key.clone(), value)));
        }
        with_view(&state, &earlier, &batch, |view| {
            for limit in (1..20).chain(1..20) {
                let range = key(random.below(30))..key(random.below(45));
                let within = model.clone().into_iter().filter(|(key, _)| range.contains(key));
                let within: Vec<_> = within.collect();
                let first: Vec<_> = within.iter().take(limit).cloned().collect();
                let last: Vec<_> = within.into_iter().rev().take(limit).collect();
                assert_eq!(view.first_in(range.clone(), limit), first, "seed {seed}");
                assert_eq!(view.last_in(range, limit), last, "seed {seed}");
            }
        });
    }
}
