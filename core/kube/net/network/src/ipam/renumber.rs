//! Moves the stored addresses of a cluster to another range.
//!
//! An address keeps its position: `127.16.130.7` becomes `127.20.130.7`. So no two objects can end
//! up with the same address, and repeating an interrupted move completes it.

use crate::ipam::admission;
use crate::{ClusterRange, DeclaredCidrs};
use quorate_resources::{Error, GroupKind, Object, Objects, decode_stored};
use quorate_store::{Compare, KeyValue, RangeRequest, SharedStore, Txn};
use serde_json::Value;
use std::net::Ipv4Addr;

/// The parts of objects that contain addresses of their cluster, by kind.
const ADDRESS_FIELDS: [(&str, &str, &[&str]); 4] = [
    ("", "Service", &["spec", "status"]),
    ("", "Node", &["spec", "status"]),
    ("", "Pod", &["status"]),
    ("discovery.k8s.io", "EndpointSlice", &["endpoints"]),
];

/// The most attempts to update an object that others change at the same time.
const ATTEMPTS: u32 = 20;

/// Moves the addresses of Services, nodes, pods and endpoints from one range to the same positions
/// in another. A cluster whose ranges were chosen or extended keeps its addresses.
///
/// # Errors
/// The store does not answer, or has an invalid object. Objects that were already moved stay moved.
pub async fn renumber(
    objects: &Objects,
    from: ClusterRange,
    to: ClusterRange,
) -> Result<(), Error> {
    if DeclaredCidrs::load(objects).await?.is_fixed() {
        return Ok(());
    }
    admission::renumber_claims(objects.store(), from, to).await?;
    for (group, kind, parts) in ADDRESS_FIELDS {
        let info = objects.registry().require(&GroupKind::new(group, kind))?;
        let stored = objects.store().range(RangeRequest::prefix(info.storage_prefix())).await?;
        for kv in stored.kvs {
            let change = |object: &mut Object| renumber_object(object, parts, from, to);
            rewrite(objects.store(), kv, change).await?;
        }
    }
    Ok(())
}

/// Changes a stored object without validation, which forbids changing the address of a Service.
async fn rewrite(
    store: &SharedStore,
    kv: KeyValue,
    change: impl Fn(&mut Object) -> usize,
) -> Result<(), Error> {
    let mut current = Some(kv);
    for _ in 0..ATTEMPTS {
        let Some(kv) = current else { return Ok(()) };
        let mut object = decode_stored(&kv)?;
        if change(&mut object) == 0 {
            return Ok(());
        }
        object.metadata.resource_version = None;
        let value = serde_json::to_vec(&object).map_err(|error| Error::Malformed {
            what: format!("{} {}", object.group_kind(), object.key()),
            message: error.to_string(),
        })?;
        let write = Txn::put(kv.key.clone(), value);
        let write = write.when(Compare::mod_revision(kv.key.clone(), kv.mod_revision));
        if store.txn(write).await?.succeeded {
            return Ok(());
        }
        current = store.range(RangeRequest::key(kv.key)).await?.kvs.into_iter().next();
    }
    let Some(kv) = current else { return Ok(()) };
    let object = decode_stored(&kv)?;
    let (kind, key) = (object.group_kind(), object.key());
    Err(Error::Contended { kind, key, reason: "the object", attempts: ATTEMPTS })
}

/// Returns how many addresses of the object were changed.
fn renumber_object(
    object: &mut Object,
    parts: &[&str],
    from: ClusterRange,
    to: ClusterRange,
) -> usize {
    let fields = object.body.iter_mut().filter(|(field, _)| parts.contains(&field.as_str()));
    fields.map(|(_, value)| renumber_value(value, from, to)).sum()
}

fn renumber_value(value: &mut Value, from: ClusterRange, to: ClusterRange) -> usize {
    match value {
        Value::String(text) => {
            let moved = renumbered(text, from, to);
            let count = usize::from(moved.is_some());
            moved.into_iter().for_each(|moved| *text = moved);
            count
        }
        Value::Array(items) => items.iter_mut().map(|item| renumber_value(item, from, to)).sum(),
        Value::Object(fields) => {
            fields.values_mut().map(|field| renumber_value(field, from, to)).sum()
        }
        _ => 0,
    }
}

/// Translates an address, or a range such as `127.16.1.0/24`; `None` if it is not in the old range.
fn renumbered(text: &str, from: ClusterRange, to: ClusterRange) -> Option<String> {
    let (address, prefix) = text.split_at(text.find('/').unwrap_or(text.len()));
    let address: Ipv4Addr = address.parse().ok()?;
    Some(format!("{}{prefix}", to.counterpart(address, from)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ServiceAddresses;
    use crate::tests::{object, with_namespace, with_spec};
    use quorate_resources::{DeleteOptions, ObjectKey};
    use serde_json::json;
    use std::sync::Arc;

    fn service(name: &str) -> Object {
        with_spec("Service", &format!("default/{name}"), json!({ "ports": [{ "port": 80 }] }))
    }

    #[tokio::test]
    async fn addresses_keep_their_offsets_and_foreign_ones_stay() {
        let plain = with_namespace("default").await;
        let objects = |range| plain.clone().with_admission(Arc::new(ServiceAddresses::new(range)));
        let (old, new) = (ClusterRange::new(16), ClusterRange::new(20));
        let before = objects(old);
        let web = before.create(service("web")).await.unwrap();
        for (name, range) in [("own", "127.16.1.0/24"), ("elsewhere", "127.9.1.0/24")] {
            before.create(with_spec("Node", name, json!({ "podCIDR": range }))).await.unwrap();
        }
        let slice = json!({ "metadata": { "annotations": { "seen": "127.16.1.2" } },
            "addressType": "IPv4", "endpoints": [{ "addresses": ["127.16.1.2"] }] });
        before.create(object("EndpointSlice", "default/web-1", slice)).await.unwrap();

        let after = objects(new);
        for _ in 0..2 {
            renumber(&after, old, new).await.unwrap();
        }
        let get = async |group: &str, kind: &str, key: ObjectKey| {
            after.get(&GroupKind::new(group, kind), &key).await.unwrap()
        };
        let address = |service: &Object| {
            let text = service.pointer("/spec/clusterIP").and_then(Value::as_str);
            text.unwrap().parse::<Ipv4Addr>().unwrap()
        };
        let moved = get("", "Service", ObjectKey::namespaced("default", "web")).await;
        let [_, _, subnet, host] = address(&web).octets();
        assert_eq!(address(&moved), Ipv4Addr::new(127, 20, subnet, host));
        assert_eq!(moved.metadata.uid, web.metadata.uid);
        let own = get("", "Node", ObjectKey::cluster("own")).await;
        assert_eq!(own.pointer("/spec/podCIDR"), Some(&json!("127.20.1.0/24")));
        let elsewhere = get("", "Node", ObjectKey::cluster("elsewhere")).await;
        assert_eq!(elsewhere.pointer("/spec/podCIDR"), Some(&json!("127.9.1.0/24")));
        let slice = ObjectKey::namespaced("default", "web-1");
        let slice = get("discovery.k8s.io", "EndpointSlice", slice).await;
        assert_eq!(slice.pointer("/endpoints/0/addresses/0"), Some(&json!("127.20.1.2")));
        assert_eq!(slice.metadata.annotations["seen"], "127.16.1.2", "notes of users stay");

        // The address still belongs to the Service: it is taken while the Service exists, and free
        // afterwards.
        let mut other = service("other");
        other.body["spec"]["clusterIP"] = json!(address(&moved).to_string());
        assert!(after.create(other.clone()).await.is_err());
        let kind = GroupKind::new("", "Service");
        let deleted = after.delete(&kind, &moved.key(), DeleteOptions::default()).await.unwrap();
        assert!(deleted.is_removed());
        after.create(other).await.unwrap();
    }
}
