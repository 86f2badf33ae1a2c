use super::{Aggregate, Followed};
use crate::Object;
use quorate_seams::ManualClock;
use quorate_store::{KeyRange, MemoryStore, SharedStore, Txn};
use serde_json::json;
use std::sync::Arc;

/// The sum of the sizes of all objects.
#[derive(Clone, Default)]
struct Total(u64);

impl Aggregate for Total {
    type Part = u64;

    fn derive(&self, object: &Object, _: Option<&u64>) -> Option<u64> {
        object.body.get("size")?.as_u64()
    }

    fn replace(&mut self, old: Option<&u64>, new: Option<&u64>) {
        self.0 = self.0 - old.unwrap_or(&0) + new.unwrap_or(&0);
    }

    fn is_same(old: &u64, new: &u64) -> bool {
        old == new
    }
}

async fn put(store: &SharedStore, number: u64, size: u64) {
    let metadata = json!({ "name": number.to_string() });
    let object = json!({ "apiVersion": "v1", "kind": "Disk", "metadata": metadata, "size": size });
    store.txn(Txn::put(format!("disks/{number}"), object.to_string())).await.unwrap();
}

async fn followed(count: u64) -> (SharedStore, Followed<Total>) {
    let store: SharedStore = MemoryStore::new(ManualClock::new());
    for number in 0..count {
        put(&store, number, 1).await;
    }
    let total = Followed::new(KeyRange::prefix("disks/"), Total::default());
    assert_eq!(total.current(&store).await.unwrap().0, count);
    (store, total)
}

#[tokio::test]
async fn only_changed_objects_are_derived_with_or_without_history() {
    for (count, is_compacted) in [(10, false), (100, false), (10, true), (100, true)] {
        let (store, total) = followed(count).await;
        put(&store, 0, 7).await;
        put(&store, 0, 11).await;
        store.txn(Txn::delete("disks/1")).await.unwrap();
        store.txn(Txn::put("disks/2", "damaged")).await.unwrap();
        put(&store, count, 1000).await;
        if is_compacted {
            store.compact(store.status().revision).await.unwrap();
        }
        assert!(total.known(&store).is_none());
        let (first, second) = tokio::join!(total.current(&store), total.current(&store));
        assert_eq!([first.unwrap().0, second.unwrap().0], [count + 1008; 2]);
        assert_eq!(total.derivations().await, count + 2);
    }
}

#[tokio::test]
async fn the_aggregate_stays_the_same_until_a_part_is_replaced() {
    let (store, total) = followed(3).await;
    let before = total.latest();
    put(&store, 0, 1).await;
    assert!(Arc::ptr_eq(&before, &total.current(&store).await.unwrap()));
    store.txn(Txn::put("other", "x")).await.unwrap();
    assert!(Arc::ptr_eq(&before, &total.known(&store).unwrap()));
    put(&store, 0, 2).await;
    assert_eq!([before.0, total.current(&store).await.unwrap().0], [3, 4]);
}
