//! Random commands, steps and changes of the leading release, against a `BTreeMap`.

use super::jobs::{BARE, BY_NAME, BY_QUEUE, BY_TAG, Command, INDEXED, JOBS, Job, Jobs, ids};
use quorate_machine::testing::Harness;
use quorate_machine::{Error, Rows, State};
use quorate_seams::{Random, SeededRandom};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeBounds};

/// Some are the beginning of others, or have bytes that the encoding escapes.
const QUEUES: [&str; 5] = ["", "a", "a\0", "ab", "\u{1}"];

struct Model {
    random: SeededRandom,
    rows: BTreeMap<i32, Job>,
    /// Ids lie within this distance of zero.
    spread: u16,
    gives_names: bool,
}

impl Model {
    fn new(seed: u64, spread: u16) -> Self {
        Self { random: SeededRandom::new(seed), rows: BTreeMap::new(), spread, gives_names: true }
    }

    fn below(&self, end: u8) -> u8 {
        self.random.below(end.into()).try_into().unwrap()
    }

    fn id(&self) -> i32 {
        i32::try_from(self.random.below(2 * u64::from(self.spread))).unwrap()
            - i32::from(self.spread)
    }

    fn queue(&self) -> String {
        QUEUES[usize::from(self.below(5))].to_owned()
    }

    fn bound<T>(&self, key: T) -> Bound<T> {
        match self.below(3) {
            0 => Bound::Included(key),
            1 => Bound::Excluded(key),
            _ => Bound::Unbounded,
        }
    }

    /// Draws a command and applies it, unless it repeats a name. Returns whether it was applied.
    fn write(&mut self, count: usize, may_collide: bool) -> (Command, bool) {
        let draw = || {
            let id = self.id();
            let name = if may_collide { self.id() } else { id };
            let job = Job {
                queue: self.queue(),
                priority: [0, 1, 255][usize::from(self.below(3))],
                name: (self.below(2) == 0 && self.gives_names).then(|| name.to_string()),
                tags: (0..self.below(3)).map(|_| self.below(3)).collect(),
            };
            (id, (self.below(4) > 0).then_some(job))
        };
        let writes: Vec<_> = std::iter::repeat_with(draw).take(count).collect();
        let mut rows = self.rows.clone();
        for (id, job) in writes.clone() {
            rows.remove(&id);
            let Some(job) = job else { continue };
            if job.name.is_some() && rows.values().any(|other| other.name == job.name) {
                return (Command::Write(writes), false);
            }
            rows.insert(id, job);
        }
        self.rows = rows;
        (Command::Write(writes), true)
    }

    /// The ids of the rows with index keys in a range, in the order of the index.
    fn select<I: Ord>(&self, range: impl RangeBounds<I>, keys: fn(&Job) -> Vec<I>) -> Vec<i32> {
        let entries =
            self.rows.iter().flat_map(|(id, job)| keys(job).into_iter().map(|key| (key, *id)));
        let sorted: BTreeSet<_> = entries.filter(|(key, _)| range.contains(key)).collect();
        sorted.into_iter().map(|(_, id)| id).collect()
    }

    /// Takes rows from both ends in random turns.
    fn compare(&self, mut found: Rows<'_, i32, Job>, expected: Vec<i32>) {
        let mut expected = expected.into_iter().map(|id| (id, self.rows[&id].clone()));
        for _ in 0..=expected.len() {
            if self.below(2) == 0 {
                assert_eq!(found.next(), expected.next());
            } else {
                assert_eq!(found.next_back(), expected.next_back());
            }
        }
    }

    fn compare_ranges(&self, state: &State<'_, usize>) {
        let range = (self.bound(self.id()), self.bound(self.id()));
        let expected = self.rows.keys().copied().filter(|id| range.contains(id)).collect();
        self.compare(state.table(JOBS).range(range), expected);

        let index = state.index(BY_QUEUE);
        let bound = || self.bound((self.queue(), self.below(3).wrapping_sub(1)));
        let range = (bound(), bound());
        self.compare(index.range(range.clone()), self.select(range, by_queue));
        let queue = self.queue();
        self.compare(
            index.prefix(&queue),
            self.select((queue.clone(), 0)..=(queue, 255), by_queue),
        );

        let tag = self.below(3);
        self.compare(state.index(BY_TAG).get_all(&tag), self.select(tag..=tag, by_tag));
        let negative = self.select("-".to_owned()..".".to_owned(), by_name);
        self.compare(state.index(BY_NAME).prefix("-"), negative);
    }

    /// Compares the indexes that can be read, and returns their number.
    fn compare_indexes(&self, state: &State<'_, usize>) -> usize {
        let found = [
            state
                .has_index(BY_QUEUE)
                .then(|| (state.index(BY_QUEUE).iter(), self.select(.., by_queue))),
            state
                .has_index(BY_NAME)
                .then(|| (state.index(BY_NAME).iter(), self.select(.., by_name))),
            state.has_index(BY_TAG).then(|| (state.index(BY_TAG).iter(), self.select(.., by_tag))),
        ];
        let count = found.iter().flatten().count();
        for (found, expected) in found.into_iter().flatten() {
            assert_eq!(ids(found), expected);
        }
        count
    }
}

fn by_queue(job: &Job) -> Vec<(String, u8)> {
    vec![(job.queue.clone(), job.priority)]
}

fn by_name(job: &Job) -> Vec<String> {
    job.name.iter().cloned().collect()
}

fn by_tag(job: &Job) -> Vec<u8> {
    job.tags.clone()
}

#[test]
fn ranges_and_uniqueness_agree_with_the_model() {
    let mut duplicates = 0;
    for seed in 0..20 {
        println!("seed {seed}");
        let mut model = Model::new(seed, 10);
        let mut jobs = Harness::new(Jobs::<INDEXED>);
        for _ in 0..40 {
            let (command, is_applied) = model.write(3, true);
            match jobs.execute(command) {
                Ok(Ok(_)) if is_applied => {}
                Err(Error::Duplicate { index, .. }) if !is_applied && index == "name" => {
                    duplicates += 1;
                }
                other => panic!("{other:?}"),
            }
            jobs.read(|state| model.compare_ranges(state));
        }
    }
    assert!(duplicates > 20, "{duplicates}");
}

#[test]
fn an_index_is_exact_or_unreadable_under_writes_and_leaders_that_do_not_know_it() {
    let mut readable = BTreeSet::new();
    for seed in 0..4 {
        println!("seed {seed}");
        let mut model = Model::new(seed, 250);
        let mut bare = Harness::new(Jobs::<BARE>);
        bare.execute(model.write(900, false).0).unwrap().unwrap();
        let mut jobs = bare.upgrade(Jobs::<INDEXED>);
        for _ in 0..16 {
            let is_bare = model.below(8) == 0;
            // Until the unique index is complete, a write may take names away, but give none.
            model.gives_names = is_bare || jobs.read(|state| state.has_index(BY_NAME));
            let (command, _) = model.write(20, false);
            if is_bare {
                let mut bare = jobs.upgrade(Jobs::<BARE>);
                bare.execute(command).unwrap().unwrap();
                jobs = bare.upgrade(Jobs::<INDEXED>);
            } else {
                jobs.execute(command).unwrap().unwrap();
                jobs.step().unwrap();
            }
            readable.insert(jobs.read(|state| model.compare_indexes(state)));
        }
        jobs.settle().unwrap();
        assert_eq!(jobs.read(|state| model.compare_indexes(state)), 3);
    }
    assert_eq!(readable, BTreeSet::from([0, 1, 2, 3]));
}
