//! How the lists and maps of Kubernetes' types are merged: adds the extensions in `lists.txt` to the schemas.

use super::Schemas;
use serde_json::{Value, json};

/// Types and fields that no served kind has are ignored.
pub fn annotate_lists(schemas: &mut Schemas) {
    let mut owner = "";
    for line in include_str!("lists.txt").lines().filter(|line| !line.starts_with('#')) {
        let mut words = line.split_whitespace();
        let name = words.next().unwrap_or_default();
        let node = if line.starts_with(' ') {
            schemas.component_mut(owner).and_then(|it| it.get_mut("properties")?.get_mut(name))
        } else {
            owner = name;
            schemas.component_mut(owner)
        };
        if let Some(node) = node {
            words.for_each(|word| extend(node, word));
        }
    }
}

fn extend(node: &mut Value, word: &str) {
    match word.split_once('=') {
        None if word == "set" => node["x-kubernetes-list-type"] = json!(word),
        None => node["x-kubernetes-map-type"] = json!(word),
        Some(("keys", keys)) => {
            node["x-kubernetes-list-type"] = json!("map");
            node["x-kubernetes-list-map-keys"] = keys.split(',').collect();
        }
        Some(("patch", strategy)) => node["x-kubernetes-patch-strategy"] = json!(strategy),
        Some(("by", key)) => node["x-kubernetes-patch-merge-key"] = json!(key),
        Some((keyword, value)) => node[keyword] = serde_json::from_str(value).unwrap_or_default(),
    }
}
