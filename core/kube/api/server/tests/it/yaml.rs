//! Responses for clients that ask for YAML.

use crate::client::{Client, MAPS, map};
use http_body_util::BodyExt;

async fn get(client: &mut Client, path: &str) -> String {
    let response = client.send("GET", path, &[("accept", "application/yaml")], "").await;
    assert_eq!(response.headers()["content-type"], "application/yaml");
    let body = response.into_body().collect().await.unwrap().to_bytes();
    String::from_utf8(body.into()).unwrap()
}

#[tokio::test]
async fn objects_lists_and_errors_are_in_block_style() {
    let (_world, mut client) = Client::with_world().await;
    // More than the first piece of a list holds.
    for number in 0..40 {
        client.create(MAPS, map(&format!("m{number}"))).await;
    }
    assert!(get(&mut client, &format!("{MAPS}/m1")).await.contains("\n  name: m1\n"));
    let all = get(&mut client, MAPS).await;
    assert!(
        all.starts_with("kind: ConfigMapList\n") && all.contains("\nitems:\n- metadata:\n"),
        "{all}"
    );
    assert_eq!(all.matches("\n    name: m").count(), 40);
    assert!(
        get(&mut client, &format!("{MAPS}?labelSelector=none")).await.ends_with("\nitems: []\n")
    );
    assert!(get(&mut client, &format!("{MAPS}/none")).await.contains("\nreason: NotFound\n"));
    assert!(
        get(&mut client, &format!("{MAPS}?watch=1")).await.contains("\nreason: NotAcceptable\n")
    );
}
