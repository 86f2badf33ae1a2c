//! Typed maps.

use crate::support::{Faulty, soon};
use futures::StreamExt;
use futures::stream::BoxStream;
use quorate_coordination::{Error, Event, Map};
use quorate_seams::spawn;
use quorate_store::{Certainty, Error as StoreError, RangeRequest, Store, Txn};
use quorate_types::Revision;

/// The next events as text.
async fn next(watch: &mut BoxStream<'static, Result<Event<u64>, Error>>, count: usize) -> String {
    let text = |event| match event {
        Ok(Event::Put(entry)) => format!("{}={}", entry.key, entry.value),
        Ok(Event::Delete(key)) => format!("-{key}"),
        Ok(Event::Synced(_)) => "synced".to_owned(),
        Err(Error::Decode { key, .. }) => format!("bad:{key}"),
        other => panic!("{other:?}"),
    };
    soon(watch.take(count).map(text).collect::<Vec<_>>()).await.join(" ")
}

#[tokio::test]
async fn values_are_json_below_the_prefix() {
    let store = Faulty::new();
    let map = Map::<Vec<u64>>::new(store.shared(), "/m/");
    let revision = map.insert("a/1", &vec![1, 2]).await.unwrap();
    map.insert("b", &vec![]).await.unwrap();
    store.txn(Txn::put("/n/a", "elsewhere")).await.unwrap();
    assert_eq!(store.range(RangeRequest::key("/m/a/1")).await.unwrap().kvs[0].value, "[1,2]");

    let entry = map.get("a/1").await.unwrap().unwrap();
    assert_eq!((&*entry.key, &entry.value, entry.revision), ("a/1", &vec![1, 2], revision));
    assert_eq!(map.get_many(&["x", "a/1"]).await.unwrap(), [None, Some(entry.clone())]);
    assert_eq!(map.list("a/").await.unwrap(), [entry]);
    assert_eq!(map.list("").await.unwrap().len(), 2);
    assert!(map.remove("b").await.unwrap());
    assert!(!map.remove("b").await.unwrap());
}

#[tokio::test]
async fn compare_and_swap_needs_the_current_revision() {
    let map = Map::<u64>::new(Faulty::new().shared(), "/m/");
    let created = map.compare_and_swap("k", Revision::NONE, Some(&1)).await.unwrap();
    let changed = map.compare_and_swap("k", created, Some(&2)).await.unwrap();
    for stale in [Revision::NONE, created] {
        let error = map.compare_and_swap("k", stale, Some(&3)).await.unwrap_err();
        assert!(matches!(&error, Error::Conflict { key, .. } if key == "/m/k"), "{error}");
    }
    assert_eq!(map.get("k").await.unwrap().unwrap().value, 2);
    map.compare_and_swap("k", changed, None).await.unwrap();
    assert_eq!(map.get("k").await.unwrap(), None);
}

#[tokio::test]
async fn concurrent_updates_count_once_each_although_responses_are_lost() {
    let store = Faulty::new();
    let map = Map::<u64>::new(store.shared(), "/m/");
    store.memory.fail_next_after_applying(StoreError::Timeout);
    store.memory.fail_next(StoreError::Timeout);
    let add = |map: Map<u64>| async move { map.update("k", |n| Some(n.unwrap_or(0) + 1)).await };
    for task in (0..20).map(|_| spawn(add(map.clone()))).collect::<Vec<_>>() {
        soon(task.join()).await.unwrap().unwrap();
    }
    assert_eq!(map.get("k").await.unwrap().unwrap().value, 20);
    assert_eq!(map.update("k", |_| None).await.unwrap(), None);
    assert_eq!(map.get("k").await.unwrap(), None);
}

#[tokio::test]
async fn a_refusal_after_a_lost_response_leaves_the_outcome_unknown() {
    let store = Faulty::new();
    store.memory.fail_next_after_applying(StoreError::Timeout);
    store.memory.fail_next(StoreError::NoSpace);
    let error = Map::new(store.shared(), "/m/").insert("k", &1).await.unwrap_err();
    assert_eq!(error.certainty(), Certainty::Unknown);
}

#[tokio::test]
async fn a_watch_reports_the_keys_and_then_their_changes() {
    let map = Map::<u64>::new(Faulty::new().shared(), "/m/");
    map.insert("a1", &1).await.unwrap();
    let mut watch = map.watch("a");
    assert_eq!(next(&mut watch, 2).await, "a1=1 synced");
    for (key, value) in [("a1", 2), ("b", 3), ("a1", 4)] {
        map.insert(key, &value).await.unwrap();
    }
    map.remove("a1").await.unwrap();
    assert_eq!(next(&mut watch, 3).await, "a1=2 a1=4 -a1");
}

#[tokio::test]
async fn a_watch_behind_a_compaction_reports_the_difference() {
    let store = Faulty::new();
    let map = Map::<u64>::new(store.shared(), "/m/");
    for key in ["changed", "deleted", "same"] {
        map.insert(key, &1).await.unwrap();
    }
    let mut watch = map.watch("");
    assert_eq!(next(&mut watch, 4).await, "changed=1 deleted=1 same=1 synced");
    map.remove("deleted").await.unwrap();
    map.insert("changed", &2).await.unwrap();
    map.insert("changed", &3).await.unwrap();
    store.compact(map.insert("new", &1).await.unwrap()).await.unwrap();
    assert_eq!(next(&mut watch, 4).await, "-deleted changed=3 new=1 synced");
    map.insert("same", &2).await.unwrap();
    assert_eq!(next(&mut watch, 1).await, "same=2");
}

#[tokio::test]
async fn a_value_of_another_type_is_an_error_that_names_its_key() {
    let store = Faulty::new();
    let map = Map::<u64>::new(store.shared(), "/m/");
    store.txn(Txn::put("/m/a", "text")).await.unwrap();
    map.insert("b", &1).await.unwrap();
    for error in [map.get("a").await.unwrap_err(), map.list("").await.unwrap_err()] {
        assert!(error.to_string().contains("\"/m/a\""), "{error}");
    }
    assert_eq!(next(&mut map.watch(""), 3).await, "bad:/m/a b=1 synced");
    assert!(map.remove("a").await.unwrap());
}

#[tokio::test]
async fn a_value_that_cannot_be_read_back_is_refused() {
    let map = Map::<f64>::new(Faulty::new().shared(), "/m/");
    map.insert("a", &0.5).await.unwrap();
    assert!(matches!(map.insert("a", &f64::NAN).await, Err(Error::Encode { .. })));
    assert!(matches!(map.update("a", |_| Some(f64::INFINITY)).await, Err(Error::Encode { .. })));
    assert_eq!(map.list("").await.unwrap()[0].value, 0.5);
}
