//! `ImageLocality`.

use crate::manifest::{node, pod, points};
use serde_json::json;

#[test]
fn nodes_that_have_the_images_are_preferred() {
    let having = |name: &str, image: &str, megabytes: i64| {
        let images = json!([{ "names": [image], "sizeBytes": megabytes << 20 }]);
        node(name, json!({ "status": { "images": images } }))
    };
    let cluster = [
        node("none", json!({})),
        having("other", "db:1", 2000),
        having("small", "web:latest", 20),
        having("half", "web:latest", 511),
        having("large", "web:latest", 2000),
    ];
    let containers = json!([{ "name": "main", "image": "web" }]);
    let found = points(&cluster, &pod("new", json!({ "containers": containers })), "ImageLocality");
    let expected = [("large", 100), ("half", 49), ("none", 0), ("other", 0), ("small", 0)];
    assert_eq!(found, expected.map(|(node, points)| (node.to_owned(), points)));
}
