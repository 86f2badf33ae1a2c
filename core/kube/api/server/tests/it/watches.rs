//! The first events of a watch without a resource version.

use crate::client::{Client, Events, MAPS, events, map, respond};
use http_body_util::BodyExt;
use quorate_server::Api;
use serde_json::json;

#[tokio::test]
async fn a_watch_of_one_object_reports_no_other() {
    let (world, mut client) = Client::with_world().await;
    for name in ["a", "c"] {
        client.create(MAPS, map(name)).await;
    }
    let mut events = Events::open(&world, "fieldSelector=metadata.name%3Db").await;
    client.create(MAPS, map("b")).await;
    events.expect("ADDED", "b").await;
}

#[tokio::test]
async fn initial_events_are_from_the_start_revision() {
    let (world, mut client) = Client::with_world().await;
    client.create(MAPS, map("a")).await;
    let path = format!("{MAPS}?watch=true&labelSelector=n%3Da");
    let answer = respond(&Api::new(world.objects.clone()), &path).await;
    assert_eq!(client.json("DELETE", &format!("{MAPS}/a"), json!({})).await.0, 200);

    let (mut changes, mut kinds) = (answer.into_body(), Vec::new());
    while kinds.len() < 2 {
        let lines = changes.frame().await.unwrap().unwrap().into_data().unwrap();
        kinds.extend(events(&lines).map(|event| event["type"].clone()));
    }
    assert_eq!(kinds, ["ADDED", "DELETED"]);
}
