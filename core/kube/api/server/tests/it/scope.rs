//! A right in one namespace is no right to cluster-scoped custom objects.

use crate::client::{Client, DEFINITIONS};
use crate::definitions::sites;
use serde_json::json;

#[tokio::test]
async fn cluster_scoped_custom_objects_are_not_served_in_a_namespace() {
    let (_world, mut client) = Client::with_world().await;
    client.create(DEFINITIONS, sites(json!({ "type": "object" }))).await;
    let site = |name: &str| json!({ "metadata": { "name": name } });
    client.create("/apis/example.com/v1/sites", site("a")).await;
    let all = "/apis/example.com/v1/namespaces/default/sites";
    let one = format!("{all}/a");
    assert_eq!(client.get(all).await.0, 404);
    assert_eq!(client.get(&one).await.0, 404);
    assert_eq!(client.post(all, site("b")).await.0, 404);
    assert_eq!(client.patch(&one, site("a")).await.0, 404);
    assert_eq!(client.delete(&one).await.0, 404);
    assert_eq!(client.get("/apis/example.com/v1/sites/a").await.0, 200);
}
