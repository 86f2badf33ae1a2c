//! Schemas in the form in which objects are walked beside them: keywords are fields, and references are positions.

use super::{ListType, REFERENCE, UNION, Union};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// The named schemas, ordered by name. Each is compiled when it is first used.
#[derive(Debug)]
pub(super) struct Compiled(Vec<(String, Arc<Value>, OnceLock<Box<Node>>)>);

type Property = (Box<str>, Node);

/// A schema or a part of one.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) reference: Option<usize>,
    pub(super) type_name: Option<Box<str>>,
    /// Ordered by name.
    pub(super) properties: Option<Box<[Property]>>,
    /// `additionalProperties`, if it is a schema, and whether it is `true`.
    pub(super) entry: Option<Box<Node>>,
    pub(super) allows_entries: bool,
    pub(super) item: Option<Box<Node>>,
    pub(super) is_kind: bool,
    pub(super) is_embedded: Option<bool>,
    pub(super) preserves_unknown_fields: Option<bool>,
    pub(super) is_atomic_map: Option<bool>,
    pub(super) list_type: Option<ListType>,
    pub(super) union: Option<Box<Union>>,
    pub(super) default: Option<Box<Value>>,
    pub(super) patch_strategy: Option<Box<str>>,
    pub(super) merge_key: Option<Box<str>>,
}

impl Compiled {
    pub(super) fn new(components: &BTreeMap<String, Arc<Value>>) -> Self {
        Self(
            components
                .iter()
                .map(|(name, it)| (name.clone(), it.clone(), OnceLock::new()))
                .collect(),
        )
    }

    pub(super) fn position(&self, name: &str) -> Option<usize> {
        self.0.binary_search_by(|(own, ..)| own.as_str().cmp(name)).ok()
    }

    pub(super) fn get(&self, position: usize) -> &Node {
        let (_, schema, node) = &self.0[position];
        node.get_or_init(|| Box::new(self.compile(schema)))
    }

    fn compile(&self, schema: &Value) -> Node {
        let text = |keyword: &str| schema[keyword].as_str().map(Box::from);
        let flag = |keyword: &str| schema.get(keyword).map(|it| *it == true);
        let boxed = |part| Box::new(self.compile(part));
        let reference = schema.get("$ref").unwrap_or(&schema["allOf"][0]["$ref"]).as_str();
        let keys = schema["x-kubernetes-list-map-keys"].as_array().into_iter().flatten();
        Node {
            reference: reference.and_then(|path| self.position(path.strip_prefix(REFERENCE)?)),
            type_name: text("type"),
            properties: schema.get("properties").map(|all| {
                let all = all.as_object().into_iter().flatten();
                let mut all: Box<[Property]> =
                    all.map(|(name, it)| (name.as_str().into(), self.compile(it))).collect();
                all.sort_unstable_by(|a, b| a.0.cmp(&b.0));
                all
            }),
            entry: schema.get("additionalProperties").filter(|it| it.is_object()).map(boxed),
            allows_entries: flag("additionalProperties") == Some(true),
            item: schema.get("items").map(boxed),
            is_kind: schema.get("x-kubernetes-group-version-kind").is_some(),
            is_embedded: flag("x-kubernetes-embedded-resource"),
            preserves_unknown_fields: flag("x-kubernetes-preserve-unknown-fields"),
            is_atomic_map: schema.get("x-kubernetes-map-type").map(|it| it == "atomic"),
            list_type: schema.get("x-kubernetes-list-type").map(|it| match it.as_str() {
                Some("set") => ListType::Set,
                Some("map") => {
                    ListType::Map(keys.filter_map(Value::as_str).map(str::to_owned).collect())
                }
                _ => ListType::Atomic,
            }),
            union: schema.get(UNION).map(|it| match it.as_str() {
                Some(tag) => Box::new(Union::Discriminated(tag.to_owned())),
                None => Box::new(Union::ByFields),
            }),
            default: schema.get("default").cloned().map(Box::new),
            patch_strategy: text("x-kubernetes-patch-strategy"),
            merge_key: text("x-kubernetes-patch-merge-key"),
        }
    }
}

impl Node {
    pub(super) fn property(&self, name: &str) -> Option<&Self> {
        let all = self.properties.as_ref()?;
        Some(&all[all.binary_search_by(|(own, _)| (**own).cmp(name)).ok()?].1)
    }
}
