//! What `#[derive(Kind)]` and `#[derive(Schema)]` make of a type.

use crate::releases::Release;
use quorate_macros::{Kind, Schema};
use quorate_resources::{FieldError, HasSchema, KindInfo, Metadata};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// Says how often
/// to try.
#[derive(Clone, Debug, Serialize, Deserialize, Kind)]
#[kind(group = "test.example", version = "v1", cluster_scoped, short_name = "rp", validate = Self::validate)]
#[kind(
    column(name = "Tries", path = ".spec.maxTries"),
    column(name = "Pace", path = ".spec.pace", wide)
)]
struct RetryPolicy {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Clone, Debug, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase")]
struct Spec {
    /// With the first one.
    #[schema(default = 3, minimum = 1)]
    max_tries: u32,
    #[schema(default = "all")]
    r#type: String,
    #[serde(default)]
    pace: Pace,
    #[serde(rename = "for")]
    target: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "kebab-case")]
enum Pace {
    AtOnce,
    #[default]
    BackOff,
}

impl RetryPolicy {
    fn validate(&self, old: Option<&Self>) -> Vec<FieldError> {
        let moved = old.filter(|old| old.spec.target != self.spec.target);
        Vec::from_iter(moved.map(|_| FieldError::invalid("spec.for", "cannot be changed")))
    }
}

#[test]
fn a_kind_has_names_columns_and_a_schema() {
    let info = KindInfo::of::<RetryPolicy>();
    assert_eq!(
        (info.plural.as_str(), info.namespaced, info.status),
        ("retrypolicies", false, false)
    );
    assert_eq!(info.short_names, ["rp"]);
    let custom = info.custom.unwrap();
    let columns = custom.columns.iter().map(|it| (it.name.as_str(), it.kind.as_str(), it.priority));
    let expected =
        [("Name", "string", 0), ("Tries", "integer", 0), ("Pace", "string", 1), ("Age", "date", 0)];
    assert_eq!(Vec::from_iter(columns), expected);
    assert_eq!(custom.schema["description"], "Says how often to try.");
    let expected = json!({ "type": "object", "required": ["for"], "properties": {
        "maxTries": { "type": "integer", "format": "int64", "minimum": 1, "default": 3,
            "description": "With the first one." },
        "type": { "type": "string", "default": "all" },
        "pace": { "type": "string", "enum": ["at-once", "back-off"], "default": "back-off" },
        "for": { "type": "string" },
    } });
    assert_eq!(custom.schema["properties"]["spec"], expected);
}

#[tokio::test]
async fn objects_get_defaults_and_are_validated() {
    let release = Release::first(KindInfo::of::<RetryPolicy>());
    release.create(json!({ "for": "a" })).await.unwrap();
    assert_eq!(
        release.spec().await,
        json!({ "for": "a", "maxTries": 3, "type": "all", "pace": "back-off" })
    );
    for (name, value) in
        [("for", json!("b")), ("maxTries", json!(0)), ("pace", json!("x")), ("tries", json!(1))]
    {
        let error = release.edit(|it| it.body["spec"][name] = value).await.unwrap_err();
        assert_eq!(error.causes()[0].path, format!("spec.{name}"));
    }
    let status = release.edit(|it| drop(it.body.insert("status".into(), json!({})))).await;
    assert_eq!(status.unwrap_err().causes()[0].path, "status");
}

#[derive(Serialize, Deserialize, Schema)]
struct Tree<T> {
    children: Vec<Tree<T>>,
    by_name: Option<BTreeMap<String, Id>>,
    #[serde(flatten)]
    limits: T,
    #[schema(any)]
    pause: Duration,
    source: Source,
    #[serde(skip)]
    _cached: (),
}

#[derive(Serialize, Deserialize, Schema)]
struct Id(bool);

#[derive(Default, Serialize, Deserialize, Schema)]
#[serde(default)]
struct Limits {
    share: f64,
}

#[derive(Serialize, Deserialize, Schema)]
enum Source {
    Git { url: String },
}

#[test]
fn the_schema_follows_the_serialized_form() {
    let any: Value = json!({ "x-kubernetes-preserve-unknown-fields": true, "nullable": true });
    let expected = json!({ "type": "object", "required": ["children", "source"], "properties": {
        "children": { "type": "array", "items": any },
        "by_name": { "type": "object", "additionalProperties": { "type": "boolean" } },
        "share": { "type": "number", "default": 0.0 },
        "pause": any,
        "source": { "x-kubernetes-preserve-unknown-fields": true, "nullable": true, "x-quorate-union": true },
    } });
    assert_eq!(Tree::<Limits>::schema(), expected);
}

#[tokio::test]
async fn a_status_from_the_same_process_is_checked_against_the_schema() {
    #[derive(Clone, Debug, Serialize, Deserialize, Kind)]
    #[kind(group = "test.example", version = "v1", cluster_scoped)]
    struct Shelf {
        metadata: Metadata,
        spec: Stock,
        status: Option<Stock>,
    }

    #[derive(Clone, Debug, Serialize, Deserialize, Schema)]
    struct Stock {
        #[schema(minimum = 0)]
        items: i32,
    }

    let release = Release::first(KindInfo::of::<Shelf>());
    let mut shelf = release.create(json!({ "items": 1 })).await.unwrap();
    shelf.body.insert("status".to_owned(), json!({ "items": -1 }));
    let error = release.objects.update_status(shelf.clone()).await.unwrap_err().to_string();
    assert!(error.contains("status.items"), "{error}");
    shelf.body["status"]["items"] = json!(0);
    release.objects.update_status(shelf).await.unwrap();
}
