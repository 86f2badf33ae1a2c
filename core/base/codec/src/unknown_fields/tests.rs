//! An earlier release rewrites what a later one has stored.

use super::{keep, keep_tagged};
use crate::{from_slice, tagged, to_vec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[derive(Serialize, Deserialize)]
struct Port {
    id: u8,
    uses: u8,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Host {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ports: Vec<Port>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    named: BTreeMap<String, Port>,
    #[serde(alias = "title", skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(skip_serializing)]
    legacy: Option<u8>,
}

fn rewrite<T: Serialize + DeserializeOwned>(
    stored: &Value,
    removed: &[&str],
    edit: impl FnOnce(&mut T),
) -> Value {
    let old = to_vec(stored).unwrap();
    let mut value: T = from_slice(&old).unwrap();
    edit(&mut value);
    let new = to_vec(&value).unwrap();
    let kept: Value = from_slice(&keep::<T>(&old, &new, removed).unwrap().unwrap_or(new)).unwrap();
    for old in [serde_json::to_vec(stored).unwrap(), tagged::to_vec(stored).unwrap()] {
        for new in [serde_json::to_vec(&value).unwrap(), tagged::to_vec(&value).unwrap()] {
            let merged = keep_tagged::<T>(&old, &new, removed).unwrap().unwrap_or(new);
            assert_eq!(tagged::from_slice::<Value>(&merged).unwrap(), kept);
        }
    }
    kept
}

#[test]
fn unknown_fields_stay_at_any_depth_but_removed_entries_do_not_return() {
    let port = json!({ "id": 1, "uses": 0, "tls": true });
    let stored = json!({ "zone": [1], "name": "a", "named": { "x": port, "y": port } });
    let edit = |host: &mut Host| {
        host.name = None;
        host.named.remove("y");
    };
    assert_eq!(rewrite(&stored, &[], edit), json!({ "zone": [1], "named": { "x": port } }));
    let expected = json!({ "named": { "x": { "id": 1, "uses": 0 } } });
    assert_eq!(rewrite(&stored, &["zone", "x.tls"], edit), expected);
}

#[test]
fn fields_that_the_type_reads_are_not_unknown() {
    let stored = json!({ "title": "a", "legacy": 1, "zone": 2 });
    let rewritten = rewrite(&stored, &[], |host: &mut Host| assert_eq!(host.legacy, Some(1)));
    assert_eq!(rewritten, json!({ "name": "a", "zone": 2 }));
}

#[test]
fn items_keep_their_own_fields_when_a_list_changes() {
    let port = |id: u8, uses: u8| json!({ "id": id, "uses": uses, "tls": id });
    let stored = json!({ "ports": [port(1, 0), port(2, 0), port(3, 0)] });
    let rewritten = rewrite(&stored, &[], |host: &mut Host| {
        host.ports.remove(0);
        host.ports[0].uses = 1;
        host.ports.reverse();
        host.ports.push(Port { id: 4, uses: 0 });
    });
    assert_eq!(rewritten, json!({ "ports": [port(3, 0), port(2, 1), { "id": 4, "uses": 0 }] }));
}

#[test]
fn types_that_serde_buffers_keep_them_too() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Open {
            #[serde(flatten)]
            port: Port,
        },
    }
    let stored = json!({ "type": "Open", "id": 1, "uses": 0, "tls": true });
    let rewritten = rewrite(&stored, &[], |Tagged::Open { port }: &mut Tagged| port.uses = 1);
    assert_eq!(rewritten, json!({ "type": "Open", "id": 1, "uses": 1, "tls": true }));
}
