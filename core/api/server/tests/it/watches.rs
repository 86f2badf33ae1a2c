//! The first events of a watch without a resource version.

use crate::client::{Client, Events, MAPS, map};
use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper::Request;
use quorate_server::Api;
use serde_json::{Value, json};

#[tokio::test]
async fn a_watch_of_one_object_reports_no_other() {
    let (world, mut client) = Client::with_world().await;
    for name in ["a", "c"] {
        assert_eq!(client.json("POST", MAPS, map(name)).await.0, 201);
    }
    let mut events = Events::open(&world, "fieldSelector=metadata.name%3Db").await;
    assert_eq!(client.json("POST", MAPS, map("b")).await.0, 201);
    events.expect("ADDED", "b").await;
}

#[tokio::test]
async fn initial_events_are_from_the_start_revision() {
    let (world, mut client) = Client::with_world().await;
    assert_eq!(client.json("POST", MAPS, map("a")).await.0, 201);
    let request = Request::get(format!("{MAPS}?watch=true&labelSelector=n%3Da"));
    let request = request.body(Empty::<Bytes>::new()).unwrap();
    let answer = Api::new(world.objects.clone()).handle(request).await;
    assert_eq!(client.json("DELETE", &format!("{MAPS}/a"), json!({})).await.0, 200);

    let (mut changes, mut kinds) = (answer.into_body(), Vec::new());
    while kinds.len() < 2 {
        let lines = changes.frame().await.unwrap().unwrap().into_data().unwrap();
        for line in lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            let event: Value = serde_json::from_slice(line).unwrap();
            kinds.push(event["type"].as_str().unwrap().to_owned());
        }
    }
    assert_eq!(kinds, ["ADDED", "DELETED"]);
}
