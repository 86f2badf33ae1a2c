//! Lists with more objects than are read at once, and watches of single objects.

use crate::client::{Client, Events, MAPS, map};
use crate::world::{World, create};
use http_body_util::BodyExt;
use quorate_resources::{GroupKind, Selector};
use serde_json::{Value, json};
use std::io::Read;

/// Several pieces, the last one not full.
const MANY: usize = 1201;

#[tokio::test]
async fn a_long_list_is_complete_when_paged_selected_or_compressed() {
    let world = World::start().await;
    for number in 0..MANY {
        let mut object = map(&format!("m{number:04}"));
        object["metadata"]["namespace"] = json!("default");
        object["metadata"]["labels"]["odd"] = json!((number % 2 == 1).to_string());
        create(&world.objects, object).await;
    }
    let (kind, all) = (GroupKind::new("", "ConfigMap"), Selector::everything());
    let stored = world.objects.list(&kind, Some("default"), &all).await.unwrap();
    let mut expected = json!(stored.items);
    // The items of built-in kinds do not repeat what the list says.
    for item in expected.as_array_mut().unwrap() {
        item.as_object_mut().unwrap().retain(|name, _| name != "apiVersion" && name != "kind");
    }
    let mut client = Client::new(&world).await;
    let (code, list) = client.get(MAPS).await;
    assert!(code == 200 && list["items"] == expected, "the list is what is stored");
    let (_, odd) = client.get(&format!("{MAPS}?labelSelector=odd=true")).await;
    let odd = odd["items"].as_array().unwrap();
    assert_eq!(odd.len(), MANY / 2);
    assert!(odd.iter().all(|object| object["metadata"]["labels"]["odd"] == "true"));
    let (_, none) = client.get(&format!("{MAPS}?labelSelector=odd=perhaps")).await;
    assert_eq!(none["items"], json!([]));

    let response = client.send("GET", MAPS, &[("accept-encoding", "gzip")], "").await;
    assert_eq!(response.headers()["content-encoding"], "gzip");
    let packed = response.into_body().collect().await.unwrap().to_bytes();
    let mut text = String::new();
    flate2::read::GzDecoder::new(&packed[..]).read_to_string(&mut text).unwrap();
    let unpacked: Value = serde_json::from_str(&text).unwrap();
    assert!(unpacked["items"] == expected, "packed, it is the same");
}

#[tokio::test]
async fn a_name_selector_returns_only_that_object() {
    let (world, mut client) = Client::with_world().await;
    for name in ["a", "ab", "b"] {
        client.create(MAPS, map(name)).await;
    }
    let named = format!("{MAPS}?fieldSelector=metadata.name=");
    let (_, list) = client.ask("GET", &format!("{named}ab"), &[], "").await;
    assert_eq!(list["items"].as_array().unwrap().len(), 1);
    assert_eq!(client.get(&format!("{named}aa")).await.1["items"], json!([]), "not the next one");
    let mut events = Events::open(&world, "fieldSelector=metadata.name=ab").await;
    events.expect("ADDED", "ab").await;
    for name in ["a", "ab", "b"] {
        let path = format!("{MAPS}/{name}");
        assert_eq!(client.patch(&path, json!({ "data": { "a": "2" } })).await.0, 200);
        assert_eq!(client.delete(&path).await.0, 200);
    }
    let changed = events.expect("MODIFIED", "ab").await;
    let gone = events.expect("DELETED", "ab").await;
    assert_eq!(changed["object"]["data"]["a"], "2");
    assert_eq!(gone["object"]["data"]["a"], "2");
    let version = |event: &Value| {
        event["object"]["metadata"]["resourceVersion"].as_str().unwrap().parse::<u64>().unwrap()
    };
    assert!(version(&gone) > version(&changed));
}
