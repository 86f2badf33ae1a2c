//! ConfigMaps and Secrets from the cache.

use super::{Data, Sources, service_variables};
use quorate_kinds::k8s_openapi::ByteString;
use quorate_reconcile::Snapshot;
use quorate_resources::Object;
use quorate_types::{GroupKind, ObjectKey, Quantity};
use serde_json::{Map, Value};
use std::sync::Arc;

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
    fn object(&self, kind: &str, name: &str) -> Option<Arc<Object>> {
        let key = ObjectKey::namespaced(self.namespace, name);
        self.snapshot.as_ref()?.object(&GroupKind::new("", kind), &key)
    }

    fn data(&self, kind: &str, name: &str) -> Option<Data> {
        let object = self.object(kind, name)?;
        let entries = fields(kind, &object).flat_map(|(entries, decode)| {
            entries.iter().filter_map(move |(key, value)| Some((key.clone(), decode(value)?)))
        });
        Some(entries.collect())
    }
}

impl Sources for CachedSources<'_> {
    fn config_map(&self, name: &str) -> Option<Data> {
        self.data("ConfigMap", name)
    }

    fn secret(&self, name: &str) -> Option<Data> {
        self.data("Secret", name)
    }

    fn value(&self, kind: &str, name: &str, key: &str) -> Option<Option<Vec<u8>>> {
        let object = self.object(kind, name)?;
        let found = fields(kind, &object).find_map(|(entries, decode)| decode(entries.get(key)?));
        Some(found)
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

type Decode = fn(&Value) -> Option<Vec<u8>>;

/// The maps with the data of a ConfigMap or Secret, and how their values are written.
fn fields<'a>(
    kind: &str,
    object: &'a Object,
) -> impl Iterator<Item = (&'a Map<String, Value>, Decode)> + use<'a> {
    let fields: [(&str, Decode); 2] =
        [("data", if kind == "Secret" { base64 } else { text }), ("binaryData", base64)];
    fields.into_iter().filter_map(|(field, how)| Some((object.body.get(field)?.as_object()?, how)))
}

fn text(value: &Value) -> Option<Vec<u8>> {
    value.as_str().map(|text| text.as_bytes().to_vec())
}

/// The API has already rejected invalid values.
fn base64(value: &Value) -> Option<Vec<u8>> {
    serde_json::from_value::<ByteString>(value.clone()).ok().map(|bytes| bytes.0)
}
