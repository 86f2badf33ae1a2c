use super::*;
use crate::serving::{Storage, serve_pods};
use quorate_reconcile::Cache;
use quorate_resources::{Object, Selector};
use quorate_seams::{Clock, ManualClock, Seams};
use quorate_store::{MemoryStore, SharedStore};
use serde_json::json;
use std::pin::{Pin, pin};
use std::sync::Arc;
use tokio::net::{TcpListener, TcpSocket};

#[derive(Debug)]
struct NoReserve;

#[quorate_macros::async_impl]
impl Reserve for NoReserve {
    async fn store(&self) -> Option<SharedStore> {
        None
    }
}

async fn objects() -> (Objects, Arc<ManualClock>) {
    let clock = ManualClock::new();
    (objects_with(Seams { clock: clock.clone(), ..Seams::system() }).await, clock)
}

async fn objects_with(seams: Seams) -> Objects {
    let store = MemoryStore::new(seams.clock.clone());
    let objects = Objects::new(store, quorate_kinds::registry().into(), seams);
    let space =
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "default" } });
    objects.create(Object::from_value(space).unwrap()).await.unwrap();
    objects
}

async fn slices(objects: &Objects) -> Vec<Object> {
    let kind = EndpointSlice::group_kind();
    objects.list(&kind, None, &Selector::everything()).await.unwrap().items
}

/// Lets time pass while a server runs.
async fn pass(clock: &ManualClock, seconds: u64, mut server: Pin<&mut impl Future>) {
    let end = clock.now() + Duration::from_secs(seconds);
    while clock.now() < end {
        assert!(futures::poll!(server.as_mut()).is_pending());
        tokio::task::yield_now().await;
        clock.advance(Duration::from_millis(100));
    }
}

#[tokio::test]
async fn a_server_is_an_endpoint_for_as_long_as_it_renews_its_lease() {
    let (objects, clock) = objects().await;
    let server: SocketAddr = "192.0.2.1:6444".parse().unwrap();
    let (lease, written) = EndpointLease::acquire(objects.clone(), &objects, server).await.unwrap();
    let mut keeping =
        pin!(lease.keep(&NoReserve, AdvertiseAddress::new(server.ip()), server.port()));
    pass(&clock, 60, keeping.as_mut()).await;
    let [slice] = &slices(&objects).await[..] else { panic!("there is one endpoint") };
    assert_eq!(objects.store().status().revision, written, "renewals write nothing");

    let mut edited = slice.clone();
    edited.body.insert("endpoints".to_owned(), json!([{ "addresses": ["192.0.2.9"] }]));
    objects.update(edited).await.unwrap();
    pass(&clock, 3, keeping.as_mut()).await;
    assert_eq!(slices(&objects).await[0].body, slice.body);

    // The server is paused.
    clock.advance(TTL + Duration::from_secs(1));
    assert_eq!(slices(&objects).await, []);
    pass(&clock, 5, keeping.as_mut()).await;
    assert_eq!(slices(&objects).await.len(), 1);

    lease.release().await;
    assert_eq!(slices(&objects).await, []);
}

#[tokio::test]
async fn a_restarted_server_takes_over_its_endpoint() {
    let (objects, clock) = objects().await;
    let server = "192.0.2.1:6444".parse().unwrap();
    EndpointLease::acquire(objects.clone(), &objects, server).await.unwrap();
    let uid = slices(&objects).await[0].metadata.uid.clone();
    clock.advance(TTL / 2);
    EndpointLease::acquire(objects.clone(), &objects, server).await.unwrap();
    clock.advance(TTL * 3 / 4);
    assert_eq!(slices(&objects).await[0].metadata.uid, uid);
}

#[tokio::test]
async fn only_servers_without_a_lease_are_judged_by_their_port() {
    let (objects, _clock) = objects().await;
    let open = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let (open, closed) = (open.local_addr().unwrap(), closed.local_addr().unwrap());
    let check = async |server: SocketAddr, is_local| {
        let key = slice(server).unwrap().key();
        let is_settled = remove_if_dead(&objects, &key, &[server], is_local).await.unwrap();
        (is_settled, slices(&objects).await.iter().any(|slice| slice.key() == key))
    };
    for server in [open, closed] {
        objects.create(slice(server).unwrap()).await.unwrap();
    }
    assert_eq!(check(open, false).await, (false, true));
    assert_eq!(check(closed, false).await, (true, false));

    EndpointLease::acquire(objects.clone(), &objects, closed).await.unwrap();
    assert_eq!(check(closed, false).await, (true, true), "a firewall may be in the way");
    assert_eq!(check(closed, true).await, (true, false));
}

#[tokio::test]
async fn a_server_that_stops_leaves_the_service() {
    let objects = objects_with(Seams::system()).await;
    let cache = Cache::start(objects.clone()).await.unwrap();
    let api = serve_pods(&Storage::new(objects.clone(), cache, Arc::new(NoReserve))).await.unwrap();
    assert_eq!(slices(&objects).await.len(), 1);
    api.stop().await;
    assert_eq!(slices(&objects).await, []);
}
