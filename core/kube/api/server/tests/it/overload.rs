//! A server whose store is overloaded.

use crate::client::{Client, MAPS, assert_refused, map, read};
use crate::world::{create, namespace};
use quorate_resources::Objects;
use quorate_seams::Seams;
use quorate_server::Api;
use quorate_store::{MemoryStore, Unavailability};

#[tokio::test]
async fn a_write_that_the_store_sheds_gets_429_and_a_time_to_retry() {
    let seams = Seams::system();
    let store = MemoryStore::new(seams.clock.clone());
    let objects = Objects::new(store.clone(), quorate_kinds::registry().into(), seams);
    create(&objects, namespace("default")).await;
    let (_server, mut client) = Client::with_server(Api::new(objects)).await;

    store.fail_next(Unavailability::TooManyRequests.because("the cluster is overloaded"));
    let json = [("content-type", "application/json")];
    let response = client.send("POST", MAPS, &json, map("a").to_string()).await;
    assert_eq!(response.headers()["retry-after"], "1");
    assert_refused(read(response).await, 429, "overloaded");
    client.create(MAPS, map("a")).await;
}
