//! Pods of templates that were stored under looser rules.

use super::{put, shop};
use quorate_resources::{Error, Object};
use serde_json::{Value, json};

#[tokio::test]
async fn a_controller_creates_pods_with_the_errors_of_its_template_and_no_others() {
    let objects = shop().await;
    let spec = |hostname: &str| json!({ "hostname": hostname, "containers": [{ "name": "a", "image": "a:1" }] });
    let set = json!({ "apiVersion": "apps/v1", "kind": "ReplicaSet",
        "metadata": { "name": "old", "namespace": "shop", "uid": "u1" },
        "spec": { "selector": { "matchLabels": { "a": "b" } },
            "template": { "metadata": { "labels": { "a": "b" } }, "spec": spec("Web") } } });
    let set = Object::from_value(set).unwrap();
    put(&objects, &set).await;
    let create = async |spec: Value, owners: Value| {
        let metadata =
            json!({ "generateName": "a", "namespace": "shop", "ownerReferences": owners });
        let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec });
        objects.create(Object::from_value(pod).unwrap()).await
    };
    let owners = json!([set.owner_reference()]);
    create(spec("Web"), owners.clone()).await.unwrap();
    assert!(matches!(create(spec("Other"), owners).await, Err(Error::Invalid { .. })));
    assert!(matches!(create(spec("Web"), json!([])).await, Err(Error::Invalid { .. })));
}
