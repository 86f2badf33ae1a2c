//! Why a pod has no node: the method, and the same over the API.

use crate::support::LIMIT;
use quorate::prelude::*;
use serde_json::Value;

const MANIFEST: &str = "
apiVersion: v1
kind: Pod
metadata: {name: huge}
spec: {containers: [{name: main, image: any, resources: {requests: {cpu: '99'}}}]}
---
apiVersion: v1
kind: Pod
metadata: {name: small}
spec: {containers: [{name: main, image: any}]}
";

/// The status and the body of the response.
async fn get(cluster: &Cluster, path: &str) -> (String, Value) {
    let answer = crate::support::get(cluster.api_address().unwrap(), path).await;
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap().to_owned();
    (status, serde_json::from_str(body).unwrap())
}

#[tokio::test]
async fn the_api_explains_refusals_with_hints() {
    let builder = Cluster::builder().simulated_nodes(3).serve("127.0.0.1:0");
    let cluster = builder.start().await.unwrap();
    cluster.ready(LIMIT).await.unwrap();
    cluster.load("pods.yaml", MANIFEST).await.unwrap();
    let key = ObjectKey::namespaced("default", "huge");
    let known = cluster.until(LIMIT, |snapshot| snapshot.get::<quorate::kinds::Pod>(&key));
    known.await.unwrap();
    let found = cluster.explain(&key).unwrap();
    let (status, told) = get(&cluster, "/scheduler/explain/default/huge").await;
    assert_eq!(status, "200");
    assert_eq!(told["refused"][0]["plugin"], "NodeResourcesFit");
    assert_eq!(told["refused"][0]["reason"], "Insufficient cpu");
    assert_eq!(told["refused"][0]["nodes"].as_array().unwrap().len(), 3);
    assert_eq!((&told["hints"], &told["text"]), (&json!(found.hints), &json!(found.to_string())));

    let (_, told) = get(&cluster, "/scheduler/explain/default/small").await;
    let best = &told["best"][0];
    let points = best["plugins"].as_object().unwrap().values().filter_map(Value::as_i64);
    let points: i64 = points.sum();
    assert!((points - best["points"].as_i64().unwrap()).abs() < 8, "but for rounding: {best}");
    for path in ["default/nobody", "huge"] {
        assert_eq!(get(&cluster, &format!("/scheduler/explain/{path}")).await.0, "404", "{path}");
    }
    cluster.shutdown().await.unwrap();
}
