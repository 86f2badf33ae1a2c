//! Schemas that say only how objects are merged, for applies and patches in the process. The OpenAPI schemas of the built-in
//! kinds take megabytes, so only programs with an API server have them.

use crate::KindInfo;
use crate::canonical::table::{self, Field, FieldType, Message, Shape};
use crate::schema::{METADATA, REFERENCE, Schema, Schemas, annotate_lists};
use serde_json::{Map, Value, json};
use std::sync::LazyLock;

/// The name of the schema of a kind that is not built in.
const OWN: &str = "own";
const KIND: &str = "x-kubernetes-group-version-kind";

static BUILT_IN: LazyLock<Schemas> = LazyLock::new(|| {
    let mut schemas = Schemas::new();
    for message in table::messages() {
        let fields: Map<_, _> =
            message.members.iter().map(|it| (it.name.to_owned(), of_field(it))).collect();
        schemas.add(name(message), json!({ "properties": fields }));
    }
    schemas.add(OWN, json!({ KIND: [] }));
    annotate_lists(&mut schemas);
    schemas
});

static OF_METADATA: LazyLock<Schemas> = LazyLock::new(|| {
    let mut schemas = BUILT_IN.clone();
    schemas.components.retain(|name, _| name.starts_with(METADATA.trim_end_matches("ObjectMeta")));
    schemas
});

impl KindInfo {
    /// The schema by which its objects are merged.
    #[doc(hidden)]
    #[must_use]
    pub fn merge_schema(&self) -> Option<Schema<'_>> {
        let Some(custom) = &self.custom else {
            let built_in = table::of_kind(&self.api_version(), &self.kind).map(name);
            return BUILT_IN.named(built_in.as_deref().unwrap_or(OWN));
        };
        let with_own = || {
            let mut schemas = OF_METADATA.clone();
            schemas.add(OWN, custom.schema.clone());
            schemas
        };
        custom.merge_schemas().get_or_init(with_own).named(OWN)
    }
}

/// The name of a type in Kubernetes' OpenAPI documents.
fn name(message: &Message) -> String {
    let module = match message.name.split('.').next() {
        Some("meta") => "apimachinery.pkg.apis",
        Some("apiextensions") => "apiextensions-apiserver.pkg.apis",
        Some("apiregistration") => "kube-aggregator.pkg.apis",
        _ => "api",
    };
    format!("io.k8s.{module}.{}", message.name)
}

fn of_field(field: &Field) -> Value {
    let one = match field.kind {
        FieldType::Message(id) => json!({ "$ref": format!("{REFERENCE}{}", name(id.get())) }),
        FieldType::Json if field.name != "fieldsV1" => json!({ "x-kubernetes-map-type": "atomic" }),
        _ => json!({}),
    };
    match field.shape {
        Shape::One => one,
        Shape::List => json!({ "items": one }),
        Shape::Map => json!({ "additionalProperties": one }),
    }
}
