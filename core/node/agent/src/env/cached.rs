//! ConfigMaps and Secrets from the cache.

use super::{Sources, service_variables};
use quorate_kinds::k8s_openapi::ByteString;
use quorate_reconcile::Snapshot;
use quorate_types::{GroupKind, ObjectKey, Quantity};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The ConfigMaps and Secrets of one namespace at one revision.
#[derive(Debug)]
pub(crate) struct CachedSources<'a> {
    /// `None` until the cache has synced.
    pub(crate) snapshot: &'a Option<Snapshot>,
    pub(crate) namespace: &'a str,
    /// The node's allocatable ephemeral storage.
    pub(crate) storage: Quantity,
}

impl CachedSources<'_> {
    fn body(&self, kind: &str, name: &str) -> Option<Map<String, Value>> {
        let key = ObjectKey::namespaced(self.namespace, name);
        let object = self.snapshot.as_ref()?.object(&GroupKind::new("", kind), &key)?;
        Some(object.body.clone())
    }
}

impl Sources for CachedSources<'_> {
    fn config_map(&self, name: &str) -> Option<BTreeMap<String, Vec<u8>>> {
        let body = self.body("ConfigMap", name)?;
        let text = entries(&body, "data").filter_map(|(key, value)| {
            value.as_str().map(|text| (key.clone(), text.as_bytes().to_vec()))
        });
        Some(text.chain(encoded(&body, "binaryData")).collect())
    }

    fn secret(&self, name: &str) -> Option<BTreeMap<String, Vec<u8>>> {
        Some(encoded(&self.body("Secret", name)?, "data").collect())
    }

    fn service_variables(&self, links: bool) -> Vec<(String, String)> {
        // Only static pods start before the cache has synced. As with a kubelet, they get none.
        let all = self.snapshot.iter();
        all.flat_map(|snapshot| service_variables(snapshot, self.namespace, links)).collect()
    }

    fn has_synced(&self, kind: &str, name: &str) -> bool {
        let (kind, key) = (GroupKind::new("", kind), ObjectKey::namespaced(self.namespace, name));
        self.snapshot.as_ref().is_some_and(|snapshot| snapshot.has_synced(&kind, &key))
    }

    fn storage(&self) -> Quantity {
        self.storage
    }
}

fn entries<'a>(
    body: &'a Map<String, Value>,
    field: &str,
) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
    body.get(field).and_then(Value::as_object).into_iter().flatten()
}

/// Decodes base64 values. The API has already rejected invalid ones.
fn encoded<'a>(
    body: &'a Map<String, Value>,
    field: &str,
) -> impl Iterator<Item = (String, Vec<u8>)> + use<'a> {
    entries(body, field).filter_map(|(key, value)| {
        let bytes: ByteString = serde_json::from_value(value.clone()).ok()?;
        Some((key.clone(), bytes.0))
    })
}
