//! A server whose store has no leader.

use crate::client::{Client, MAPS, assert_refused, map, raw_get, read};
use crate::world::{create, listen, namespace};
use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream};
use http_body_util::BodyExt;
use quorate_macros::async_impl;
use quorate_resources::Objects;
use quorate_seams::{Clock, ManualClock, Seams};
use quorate_server::{Api, PathReply, PathRequest, Paths};
use quorate_store::{Consistency, Error, MemoryStore, RangeRequest, RangeResponse, Store};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::task::yield_now;

/// A member that can be cut off.
#[derive(Debug)]
struct Member {
    store: Arc<MemoryStore>,
    is_cut_off: AtomicBool,
}

#[async_impl]
impl quorate_store::wrapper::StoreWrapper for Member {
    fn inner(&self) -> &dyn Store {
        &*self.store
    }

    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        let needs_leader = request.consistency == Consistency::Linearizable;
        if needs_leader && self.is_cut_off.load(Ordering::Relaxed) {
            return Err(Error::unavailable("no quorum"));
        }
        self.store.range(request).await
    }

    async fn page(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        Store::range(self, request).await
    }
}

/// A path that reports changes.
#[derive(Debug)]
struct Changes;

#[async_impl]
impl Paths for Changes {
    fn contains(&self, path: &str) -> bool {
        path == "/changes"
    }

    async fn answer(&self, _: PathRequest<'_>) -> PathReply {
        PathReply::watch(stream::pending::<Bytes>().boxed())
    }
}

async fn pass(clock: &ManualClock, seconds: u64) {
    let end = clock.now() + Duration::from_secs(seconds);
    while clock.now() < end {
        clock.advance(Duration::from_millis(50));
        yield_now().await;
    }
}

#[tokio::test]
async fn watches_outlast_an_election_and_end_without_a_leader() {
    let clock = ManualClock::new();
    let store = MemoryStore::new(clock.clone());
    let led = store.status();
    let member = Arc::new(Member { store, is_cut_off: AtomicBool::new(false) });
    let cut_off = |is_cut_off| {
        member.is_cut_off.store(is_cut_off, Ordering::Relaxed);
        member.store.set_leadership(if is_cut_off { None } else { led.leader }, led.term);
    };
    let seams = Seams { clock: clock.clone(), ..Seams::system() };
    let objects = Objects::new(member.clone(), quorate_kinds::registry().into(), seams);
    create(&objects, namespace("default")).await;
    let api = Api::new(objects.clone()).with_paths(Arc::new(Changes));
    let server = listen(api).await;
    let get =
        async |path: &str| Client::to(server.address()).await.send("GET", path, &[], "").await;
    let path = format!("{MAPS}?watch=true&resourceVersion={}", member.status().revision);
    let (mut maps, mut changes) = (get(&path).await.into_body(), get("/changes").await.into_body());
    let mut idle = raw_get(&server, "/livez").await;
    idle.read_u8().await.unwrap();

    for _ in 0..3 {
        cut_off(true);
        pass(&clock, 3).await;
        cut_off(false);
        pass(&clock, 2).await;
    }
    // A client of etcd works without a leader among its handles.
    member.store.set_leadership(None, led.term);
    pass(&clock, 10).await;
    cut_off(false);
    pass(&clock, 5).await;
    let mut object = map("a");
    object["metadata"]["namespace"] = json!("default");
    create(&objects, object).await;
    assert!(maps.frame().await.unwrap().is_ok());
    assert!(changes.frame().now_or_never().is_none());

    cut_off(true);
    pass(&clock, 7).await;
    assert!(maps.frame().await.unwrap().is_err());
    assert!(changes.frame().await.unwrap().is_err());
    idle.read_to_end(&mut Vec::new()).await.expect("the connection is closed");
    for path in [&path, "/changes"] {
        let answer = read(get(path).await).await;
        assert_refused(answer, 503, "leader");
    }

    cut_off(false);
    pass(&clock, 2).await;
    assert_eq!(get(&path).await.status(), 200);
}
