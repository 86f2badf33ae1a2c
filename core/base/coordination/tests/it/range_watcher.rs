//! Following ranges in whole revisions.

use crate::support::{Faulty, soon};
use futures::StreamExt;
use quorate_coordination::{Changes, RangeWatcher};
use quorate_macros::async_impl;
use quorate_store::{Error, KeyRange, Op, RangeRequest, RangeResponse, SharedStore, Store, Txn};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Answers with pages of one key. After each it writes all keys anew, and after the first it compacts.
#[derive(Debug)]
struct Busy {
    store: SharedStore,
    pages: AtomicUsize,
}

fn write_all(value: usize) -> Txn {
    Txn::ops(["/a/1", "/a/2", "/b/1", "/c/1"].map(|key| Op::put(key, value.to_string())))
}

#[async_impl]
impl quorate_store::wrapper::StoreWrapper for Busy {
    fn inner(&self) -> &dyn Store {
        &*self.store
    }

    async fn page(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        let page = self.store.page(request.limit(1)).await?;
        let pages = self.pages.fetch_add(1, Ordering::Relaxed) + 1;
        let written = self.store.txn(write_all(pages)).await?;
        if pages == 1 {
            self.store.compact(written.revision).await?;
        }
        Ok(page)
    }
}

#[tokio::test]
async fn several_ranges_are_listed_in_pages_and_followed_at_the_same_revisions() {
    let store = Faulty::new().shared();
    store.txn(write_all(0)).await.unwrap();
    let store = Arc::new(Busy { store, pages: AtomicUsize::new(0) });
    let watcher = RangeWatcher::new(store, KeyRange::prefix("/c/")).and(KeyRange::prefix("/a/"));
    let mut changes = watcher.into_stream();
    for value in ["1", "2", "3", "4"] {
        let Changes { events, synced, .. } = soon(changes.next()).await.unwrap().unwrap();
        let keys: Vec<_> = events.iter().map(|(_, kv)| kv.key.clone()).collect();
        assert_eq!(keys, ["/a/1", "/a/2", "/c/1"]);
        assert!(events.iter().all(|(_, kv)| kv.value == value), "{events:?}");
        assert_eq!(synced, value == "1");
    }
}
