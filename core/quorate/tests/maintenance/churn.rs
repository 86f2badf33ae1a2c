//! Many times the quota is written.

use crate::{LIMIT, MIB, bytes_below, eventually, noise};
use futures::StreamExt;
use futures::future::try_join_all;
use quorate::Cluster;
use quorate::store::{KeyRange, RangeRequest, Txn, WatchRequest};
use quorate_seams::spawn;
use std::time::Duration;

const VALUE: usize = 256 * 1024;
const KEYS: u64 = 32;

/// Follows a prefix like a cache, which lists again when the history that it needs has been compacted. Returns the
/// highest number seen, and how often it listed.
async fn follow(store: quorate::store::SharedStore, last: u64) -> (u64, u32) {
    let (mut seen, mut listed) = (0, 0);
    while seen < last {
        let list = store.range(RangeRequest::prefix("/churn/")).await.unwrap();
        listed += 1;
        seen = list.kvs.iter().filter_map(|kv| number(&kv.value)).max().unwrap_or(seen);
        let watch = WatchRequest::new(KeyRange::prefix("/churn/")).from(list.revision.next());
        let mut events = store.watch(watch).await.unwrap();
        while seen < last
            && let Some(Ok(batch)) = events.next().await
        {
            let numbers = batch.events.iter().filter_map(|event| number(&event.kv.value));
            seen = numbers.fold(seen, u64::max);
        }
    }
    (seen, listed)
}

fn number(value: &[u8]) -> Option<u64> {
    value.first_chunk().copied().map(u64::from_le_bytes)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_times_the_quota_is_written_and_the_store_stays_within_it() {
    write(1, 64 * MIB, 10).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_of_three_members_stays_within_the_quota() {
    write(3, 32 * MIB, 3).await;
}

/// Writes a multiple of each member's quota.
async fn write(members: u64, quota: u64, times: u64) {
    let (_alone, dir) = crate::alone();
    let builder = Cluster::builder()
        .data_dir(dir.path())
        .members(members)
        .bare()
        .store(|store| store.quota(quota));
    let cluster = builder.start().await.unwrap();
    let (store, noise) = (cluster.store(), noise(8 * VALUE));
    let writes = times * quota / VALUE as u64;
    let follower = spawn(follow(store.clone(), writes));
    let mut largest = 0;
    for first in (1..=writes).step_by(8) {
        let put = |number: u64| {
            let from = usize::try_from(number).unwrap() * 64 % (7 * VALUE);
            let value = [&number.to_le_bytes()[..], &noise[from..from + VALUE]].concat();
            store.txn(Txn::put(format!("/churn/{:02}", number % KEYS), value))
        };
        try_join_all((first..=writes.min(first + 7)).map(put)).await.unwrap();
        largest = largest.max(bytes_below(dir.path()));
    }
    let (seen, listed) = follower.join().await.unwrap();
    assert_eq!(seen, writes);
    println!("{writes} writes, {listed} lists, {} MiB on disk at most", largest / MIB);
    // Besides its state, a member has some segments of its log.
    assert!(largest < members * 512 * MIB, "old segments or states are kept");
    let found = store.range(RangeRequest::prefix("/churn/")).await.unwrap();
    assert_eq!(found.count, KEYS);

    // Compaction frees space in state and log even if nothing more is written.
    eventually("every state is within its quota", async || {
        let sizes = cluster.maintenance().sizes().await.unwrap();
        sizes.iter().all(|size| size.bytes < quota && !size.full)
    })
    .await;
    cluster.maintenance().compact().await.unwrap();
    let live = KEYS * VALUE as u64;
    eventually("the states have shrunk", async || {
        let sizes = cluster.maintenance().sizes().await.unwrap();
        sizes.iter().all(|size| size.bytes < live + 8 * MIB)
    })
    .await;
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn caches_survive_compaction() {
    let (_alone, dir) = crate::alone();
    let builder = Cluster::builder().data_dir(dir.path()).bare();
    let cluster =
        builder.store(|store| store.history(Duration::from_secs(1))).start().await.unwrap();
    let store = cluster.store();
    let first = store.txn(Txn::put("key", "old")).await.unwrap().revision;
    store.txn(Txn::put("key", "new")).await.unwrap();
    eventually("the old value is gone", async || {
        store.txn(Txn::put("other", "value")).await.unwrap();
        store.status().compacted > first
    })
    .await;
    let past = store.range(RangeRequest::key("key").at(first)).await;
    assert!(matches!(past, Err(quorate::store::Error::Compacted { .. })), "{past:?}");
    let now = store.status().revision;
    let caught_up = cluster.until(LIMIT, |cache| (cache.revision() >= now).then_some(())).await;
    assert!(caught_up.is_some(), "the cache goes on");
    cluster.shutdown().await.unwrap();
}
