//! Placements that two releases open with different types.

use quorate_runtime::{Instance, Key, Placement, Policy, Result};
use quorate_test_support::eventually;
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Serialize, Deserialize)]
enum OldSource {
    Kafka,
    Files,
}

#[derive(Serialize, Deserialize)]
enum Source {
    Kafka,
    Postgres,
}

#[tokio::test(start_paused = true)]
async fn an_item_gets_an_owner_whose_release_can_decode_it() {
    let old = Instance::in_memory().name("old").start().await.unwrap();
    let on_old = old.placement::<u32, OldSource>("sources", Policy::new()).await.unwrap();
    let _serving = on_old.serve(|_| async { Ok(()) });
    on_old.insert(&0, &OldSource::Kafka).await.unwrap();
    on_old.wait_for_owner(&0).await.unwrap();

    let new = Instance::in_memory().name("new").beside(&old).start().await.unwrap();
    let on_new = new.placement::<u32, Source>("sources", Policy::new()).await.unwrap();
    let _serving = on_new.serve(|_| async { Ok(()) });
    on_new.insert(&1, &Source::Postgres).await.unwrap();
    eventually("the new owner", async || on_new.grant(&1).is_some()).await;

    // Now each lacks something, and they still come to rest.
    on_old.insert(&2, &OldSource::Files).await.unwrap();
    eventually("the old owner", async || on_old.grant(&2).is_some()).await;
    let controller = async || {
        let key = "/quorate/placement/control/sources/controller";
        old.store().range(quorate_store::RangeRequest::key(key)).await.unwrap().kvs[0].mod_revision
    };
    old.clock().sleep(Duration::from_secs(10)).await;
    let before = controller().await;
    old.clock().sleep(Duration::from_secs(600)).await;
    assert_eq!(controller().await, before);
    assert!(on_new.grant(&1).is_some() && on_old.grant(&2).is_some());
}

#[tokio::test(start_paused = true)]
async fn another_type_of_key_is_refused_until_there_is_no_item() {
    async fn open<K: Key>(beside: &Instance) -> Result<(Instance, Placement<K, ()>)> {
        let instance = Instance::in_memory().beside(beside).start().await?;
        let shards = instance.placement("shards", Policy::new()).await?;
        Ok((instance, shards))
    }

    let first = Instance::in_memory().start().await.unwrap();
    let (_old, unsigned) = open::<u32>(&first).await.unwrap();
    unsigned.insert(&1, &()).await.unwrap();
    let error = open::<i32>(&first).await.unwrap_err().to_string();
    assert!(error.contains("stored as u32, but this release has i32"), "{error}");

    unsigned.remove(&1).await.unwrap();
    let (_new, signed) = open::<i32>(&first).await.unwrap();
    signed.insert(&1, &()).await.unwrap();
    let error = eventually("the refusal", async || unsigned.keys().err()).await.to_string();
    assert!(error.contains("stored as i32"), "{error}");
    unsigned.insert(&2, &()).await.unwrap_err();
}
