//! Commands, queries, mirrors and `Harness` answer as a `BTreeMap` does.

use crate::caseless::caseless;
use chrono::{DateTime, FixedOffset, Utc};
use quorate_runtime::machine::Query;
use quorate_runtime::machine::testing::Harness;
use quorate_runtime::seams::Seams;
use quorate_runtime::{
    Descending, Index, Instance, Key, Schema, Sortable, State, StateMachine, Table,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::ops::RangeBounds;
use std::path::PathBuf;
use std::time::Duration;

/// Has each key as that of a row, and in an index.
struct Keyed<K>(PhantomData<K>);

impl<K: Key> Keyed<K> {
    const ROWS: Table<K, usize> = Table::new("rows");
    const BY_PARITY: Index<K, usize, usize> = Self::ROWS.index("parity", |number| number % 2);
    const NOTES: Table<usize, K> = Table::new("notes");
    const BY_KEY: Index<usize, K, (K, bool)> = Self::NOTES.index("key", |key| (key.clone(), true));
}

impl<K: Key> StateMachine for Keyed<K> {
    const NAME: &'static str = "keyed";
    type Command = (K, usize);
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.index(Self::BY_PARITY).index(Self::BY_KEY);
    }

    fn apply(&self, state: &mut State<'_>, (key, number): (K, usize)) -> Result<(), ()> {
        state.table(Self::ROWS).insert(&key, &number);
        state.table(Self::NOTES).insert(&number, &key);
        Ok(())
    }
}

/// All rows, read in pages from both ends.
async fn paged<K: Key, V: Key>(query: impl Fn() -> Query<K, V>) -> Vec<(K, V)> {
    let mut both = [Vec::new(), Vec::new()];
    for (rows, is_reversed) in both.iter_mut().zip([false, true]) {
        let mut cursor = None;
        for _ in 0..100 {
            let query = if is_reversed { query().rev() } else { query() };
            let page = query.after(cursor).limit(2).await.unwrap();
            rows.extend(page.rows);
            cursor = page.next;
            if cursor.is_none() {
                break;
            }
        }
    }
    let [rows, mut reversed] = both;
    reversed.reverse();
    assert_eq!(rows, reversed);
    assert_eq!(query().count().await.unwrap(), rows.len() as u64);
    rows
}

fn owned<'a, K: Key, V: Key>(rows: impl Iterator<Item = (&'a K, &'a V)>) -> Vec<(K, V)> {
    rows.map(|(key, row)| (key.clone(), row.clone())).collect()
}

async fn agree<K: Key>(keys: &[K]) {
    let mut harness = Harness::new(Keyed::<K>(PhantomData));
    let instance = Instance::in_memory().machine(Keyed::<K>(PhantomData)).start().await.unwrap();
    let client = instance.machine::<Keyed<K>>().unwrap();
    let tables = (Keyed::<K>::BY_PARITY, Keyed::<K>::BY_KEY);
    let mirror = client.mirror(tables).await.unwrap();
    let mut model = BTreeMap::new();
    for (number, key) in keys.iter().enumerate() {
        harness.execute((key.clone(), number)).unwrap().unwrap();
        client.execute((key.clone(), number)).await.unwrap().unwrap();
        model.insert(key.clone(), number);
    }
    let mut notes: Vec<_> = keys.iter().cloned().enumerate().collect();
    notes.sort_by(|a, b| a.1.cmp(&b.1));
    let (by_parity, by_key) = mirror.sync().await.unwrap();
    let table = client.table(Keyed::<K>::ROWS);
    let index = client.index(Keyed::<K>::BY_KEY);

    let mut ranges: Vec<(Bound<K>, Bound<K>)> = vec![(Unbounded, Unbounded)];
    for (key, other) in keys.iter().zip(keys.iter().rev()) {
        ranges.push((Unbounded, Included(key.clone())));
        ranges.push((Excluded(key.clone()), Unbounded));
        ranges.push((Included(key.clone()), Excluded(other.clone())));
    }
    for range in ranges {
        let rows = owned(model.iter().filter(|(key, _)| range.contains(*key)));
        let read =
            |state: &State<'_>| Vec::from_iter(state.table(Keyed::<K>::ROWS).range(range.clone()));
        assert_eq!(harness.read(read), rows, "{range:?}");
        assert_eq!(paged(|| table.range(range.clone())).await, rows, "{range:?}");
        assert_eq!(owned(by_parity.table().range(range.clone())), rows, "{range:?}");

        let notes = Vec::from_iter(notes.iter().filter(|(_, key)| range.contains(key)).cloned());
        let range = (range.0.map(|key| (key, true)), range.1.map(|key| (key, true)));
        let read = |state: &State<'_>| Vec::from_iter(state.index(tables.1).range(range.clone()));
        assert_eq!(harness.read(read), notes, "{range:?}");
        assert_eq!(paged(|| index.range(range.clone())).await, notes, "{range:?}");
        assert_eq!(owned(by_key.range(range.clone())), notes, "{range:?}");
    }
    for key in keys {
        assert_eq!(harness.row(Keyed::<K>::ROWS, key).as_ref(), model.get(key));
        assert_eq!(table.get(key).await.unwrap().as_ref(), model.get(key));
        assert_eq!(by_parity.table().get(key), model.get(key));

        let notes = Vec::from_iter(notes.iter().filter(|(_, other)| other == key).cloned());
        let whole = (key.clone(), true);
        assert_eq!(harness.read(|it| Vec::from_iter(it.index(tables.1).get_all(&whole))), notes);
        assert_eq!(harness.read(|it| Vec::from_iter(it.index(tables.1).prefix(key))), notes);
        assert_eq!(paged(|| index.get_all(&whole)).await, notes);
        assert_eq!(paged(|| index.prefix(key)).await, notes);
        assert_eq!(owned(by_key.get_all(&whole)), notes);
        assert_eq!(owned(by_key.prefix(key)), notes);
    }
    let mut rows = owned(model.iter());
    rows.sort_by_key(|(_, number)| number % 2);
    assert_eq!(harness.read(|state| Vec::from_iter(state.index(tables.0).iter())), rows);
    assert_eq!(paged(|| client.index(tables.0).all()).await, rows);
    assert_eq!(owned(by_parity.iter()), rows);
    instance.shutdown().await.unwrap();
}

fn times() -> [DateTime<FixedOffset>; 5] {
    let times = [
        "2026-01-01T12:00:00.500Z",
        "2026-01-01T12:00:00Z",
        "2026-01-01T12:30:00+01:00",
        "2026-01-01T13:00:00+01:00",
        "1969-01-01T00:00:00Z",
    ];
    times.map(|text| text.parse().unwrap())
}

#[tokio::test(start_paused = true)]
async fn times_as_keys() {
    let mut in_utc = Vec::from(times().map(|time| time.to_utc()));
    in_utc.push(DateTime::<Utc>::MAX_UTC);
    agree(&in_utc).await;
    agree(&times()).await;
    agree(&times().map(Sortable)).await;
}

#[tokio::test(start_paused = true)]
async fn priorities_with_numbers() {
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    enum Priority {
        Normal = 0,
        Urgent = -10,
        Batch = 10,
    }
    use Priority::{Batch, Normal, Urgent};
    agree(&[(Normal, 1_u64), (Urgent, 2), (Batch, 1), (Urgent, 1), (Normal, 0)]).await;
}

#[tokio::test(start_paused = true)]
async fn paths_and_names_without_case() {
    agree(&["a.b", "a/b", "a//b", "/", "a/", "a", "a-b/c"].map(PathBuf::from)).await;
    agree(&["bob", "Zed", "ada", "BOB", "Ada"].map(|name| Descending(caseless(name)))).await;
}

#[tokio::test(start_paused = true)]
async fn index_keys_beyond_the_limit_of_a_key_are_sorted_too() {
    type Notes = Keyed<PathBuf>;
    let instance = Instance::in_memory().machine(LongPaths).start().await.unwrap();
    let client = instance.machine::<LongPaths>().unwrap();
    let mut harness = Harness::new(LongPaths);
    let long = "x".repeat(5000);
    for note in [(0, format!("a.{long}")), (1, "b".to_owned()), (2, format!("a/{long}"))] {
        client.execute(note.clone()).await.unwrap().unwrap();
        harness.execute(note).unwrap().unwrap();
    }
    let rows = paged(|| client.index(Notes::BY_KEY).all()).await;
    assert_eq!(Vec::from_iter(rows.iter().map(|(number, _)| *number)), [2, 0, 1]);
    assert_eq!(harness.read(|state| Vec::from_iter(state.index(Notes::BY_KEY).iter())), rows);
}

struct LongPaths;

impl StateMachine for LongPaths {
    const NAME: &'static str = "long-paths";
    type Command = (usize, String);
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.index(Keyed::<PathBuf>::BY_KEY);
    }

    fn apply(&self, state: &mut State<'_>, (number, path): Self::Command) -> Result<(), ()> {
        state.table(Keyed::<PathBuf>::NOTES).insert(&number, &path.into());
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_gets_only_a_row_in_its_range() {
    type Paths = Keyed<PathBuf>;
    let instance = Instance::in_memory().machine(Keyed::<PathBuf>(PhantomData));
    let instance = instance.start().await.unwrap();
    let client = instance.machine::<Paths>().unwrap();
    let waiting = client.table(Paths::ROWS).range(..PathBuf::from("a-")).wait_for_first();
    let writing = async {
        for (number, path) in ["a.b", "a/b"].into_iter().enumerate() {
            Seams::system().clock.sleep(Duration::from_secs(1)).await;
            client.execute((path.into(), number)).await.unwrap().unwrap();
        }
    };
    let (row, ()) = tokio::join!(quorate_test_support::soon(waiting), writing);
    assert_eq!(row.unwrap(), (PathBuf::from("a/b"), 1));
}
