//! The OpenAPI documents: version 3 has one for each group and version, version 2 has one for everything.
//! One of version 3 is generated again only when one of its kinds has changed.

pub(super) mod custom;
pub(crate) mod gnostic;
mod paths;
mod v2;

use crate::protocol::request::targets::{REVIEWS, Review};
use crate::protocol::served_version;
use bytes::Bytes;
use quorate_resources::custom::CustomKind;
use quorate_resources::schema::{REFERENCE, Schemas};
use quorate_resources::{KindInfo, Registry};
use quorate_seams::sync::Mutex;
use quorate_types::fnv;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};

/// The documents of all groups and versions.
#[derive(Debug)]
pub(crate) struct Documents {
    /// By path: `api/v1`, `apis/apps/v1`.
    documents: BTreeMap<String, Document>,
    /// Version 2 in JSON and in protobuf format, generated when an older client requests it.
    v2: OnceLock<Document>,
    v2_protobuf: OnceLock<Document>,
}

/// The latest document of each path, with the custom kinds in it. Built-in kinds never change.
#[derive(Debug, Default)]
pub(crate) struct DocumentCache(Mutex<BTreeMap<String, (Sources, Document)>>);

type Sources = Vec<Weak<CustomKind>>;

/// An encoded document.
#[derive(Clone, Debug)]
pub(crate) struct Document {
    pub(crate) bytes: Bytes,
    /// Its entity tag, which changes with the bytes.
    pub(crate) tag: u64,
}

impl Document {
    pub(crate) fn new(bytes: impl Into<Bytes>) -> Self {
        let bytes = bytes.into();
        Self { tag: fnv::hash64(&bytes[..]), bytes }
    }
}

impl Documents {
    pub(crate) fn new(registry: &Registry, schemas: &Schemas, cache: &DocumentCache) -> Self {
        let served = served_version::listed(registry).map(|(group, version, info)| KindInfo {
            group: group.to_owned(),
            version: version.to_owned(),
            ..info.in_version(version).clone()
        });
        let reviews = REVIEWS.iter().filter_map(|review| of_review(registry, review));
        let mut kinds: BTreeMap<String, Vec<KindInfo>> = BTreeMap::new();
        for info in served.chain(reviews) {
            kinds.entry(place(&info.group, &info.version)).or_default().push(info);
        }
        let mut cache = cache.0.lock();
        let mut former = std::mem::take(&mut *cache);
        let mut documents = BTreeMap::new();
        for (place, kinds) in kinds {
            let sources: Sources =
                kinds.iter().flat_map(|it| &it.custom).map(Arc::downgrade).collect();
            let document = match former.remove(&place) {
                Some((old, known))
                    if old.iter().map(Weak::as_ptr).eq(sources.iter().map(Weak::as_ptr)) =>
                {
                    known
                }
                _ => Document::new(document(&place, &kinds, schemas).to_string()),
            };
            cache.insert(place.clone(), (sources, document.clone()));
            documents.insert(place, document);
        }
        Self { documents, v2: OnceLock::new(), v2_protobuf: OnceLock::new() }
    }

    /// `/openapi/v2` in JSON format.
    pub(crate) fn v2(&self) -> &Document {
        self.v2.get_or_init(|| Document::new(self.combined().to_string()))
    }

    /// `/openapi/v2` in protobuf format.
    pub(crate) fn v2_protobuf(&self) -> &Document {
        self.v2_protobuf.get_or_init(|| Document::new(gnostic::encode(&self.combined())))
    }

    fn combined(&self) -> Value {
        v2::document(self.documents.values().map(|document| &document.bytes))
    }

    /// `/openapi/v3`.
    pub(crate) fn index(&self) -> Value {
        let paths: Map<String, Value> = self
            .documents
            .iter()
            .map(|(place, document)| {
                let url = format!("/openapi/v3/{place}?hash={:016X}", document.tag);
                (place.clone(), json!({ "serverRelativeURL": url }))
            })
            .collect();
        json!({ "paths": paths })
    }

    /// The document of a group and version.
    pub(crate) fn of(&self, group: &str, version: &str) -> Option<&Document> {
        self.documents.get(&place(group, version))
    }
}

/// A review, described like a kind.
fn of_review(registry: &Registry, review: &Review) -> Option<KindInfo> {
    let (group, kind, plural) = (review.group.into(), review.kind.into(), review.plural.into());
    let any = registry.by_plural("", "v1", "namespaces")?.clone();
    Some(KindInfo { group, kind, plural, namespaced: review.namespaced, ..any })
}

fn place(group: &str, version: &str) -> String {
    if group.is_empty() { format!("api/{version}") } else { format!("apis/{group}/{version}") }
}

fn document(place: &str, kinds: &[KindInfo], schemas: &Schemas) -> Value {
    let mut paths = Map::new();
    let mut wanted = Vec::new();
    let mut components = Map::new();
    for info in kinds {
        if let Some((name, schema)) = custom::of_definition(info, schemas) {
            paths::add(&mut paths, place, info, &name);
            references(&schema, &mut wanted);
            components.insert(name, schema);
            continue;
        }
        let versioned = schemas.versioned(&info.group, &info.version, &info.kind);
        let name = versioned.or_else(|| schemas.root_name(&info.group_kind()));
        let Some(name) = name else { continue };
        wanted.push(name.to_owned());
        paths::add(&mut paths, place, info, name);
    }
    components.extend(closure(wanted, schemas));
    let mut document = json!({
        "openapi": "3.0.0",
        "info": { "title": "Quorate", "version": env!("CARGO_PKG_VERSION") },
    });
    document["paths"] = paths.into();
    document["components"]["schemas"] = components.into();
    document
}

/// The named schemas and all schemas that they refer to.
fn closure(mut open: Vec<String>, schemas: &Schemas) -> Map<String, Value> {
    let mut found = Map::new();
    while let Some(name) = open.pop() {
        if found.contains_key(&name) {
            continue;
        }
        let Some(schema) = schemas.components().get(&name) else { continue };
        references(schema, &mut open);
        found.insert(name, Value::clone(schema));
    }
    found
}

fn references(schema: &Value, open: &mut Vec<String>) {
    match schema {
        Value::Object(fields) => {
            let own = fields.get("$ref").and_then(Value::as_str);
            open.extend(own.and_then(|path| path.strip_prefix(REFERENCE)).map(str::to_owned));
            fields.values().for_each(|value| references(value, open));
        }
        Value::Array(items) => items.iter().for_each(|value| references(value, open)),
        _ => {}
    }
}
