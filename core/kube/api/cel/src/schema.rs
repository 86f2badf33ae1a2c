//! What an OpenAPI schema tells expressions: the type of a value, how large it can be, and how to read its JSON.

use crate::escape::{escape, unescape};
use crate::library::{formats, time};
use crate::types::{DURATION, TIMESTAMP};
use crate::value::{Key, ListType};
use crate::{Type, Value};
use serde_json::{Value as Json, json};
use std::collections::{BTreeMap, BTreeSet};

/// The largest request to Kubernetes; it bounds whatever a schema does not.
const MAX_REQUEST_BYTES: u64 = 3 << 20;
/// The same within a pair of quotes or brackets.
const MAX_CONTENT_BYTES: u64 = MAX_REQUEST_BYTES - 2;

/// A structural schema, as expressions see it.
#[derive(Debug)]
pub struct Schema {
    ty: Type,
    /// The most bytes, items or entries of a value; 0 for objects and numbers.
    pub(crate) max_size: u64,
    /// The length of the shortest JSON.
    min_bytes: u64,
    shape: Shape,
}

#[derive(Debug)]
enum Shape {
    Scalar,
    List(Box<Schema>, ListType),
    Map(Box<Schema>),
    Object(BTreeMap<String, Schema>),
}

/// The keys of maps, which Kubernetes takes for empty when it estimates.
static KEY: Schema = Schema::scalar(Type::STRING, 0, 2);

impl Schema {
    /// Reads a schema without references. A resource has `apiVersion`, `kind`, `metadata.name` and
    /// `metadata.generateName` even if its schema does not say so. `None` if it gives no type, as with a mere
    /// `x-kubernetes-preserve-unknown-fields`; expressions cannot name such fields.
    #[must_use]
    pub fn from_openapi(schema: &Json, is_resource: bool) -> Option<Self> {
        let limit = |name: &str| schema[name].as_i64().map(|limit| limit.try_into().unwrap_or(0));
        let inner = |name: &str| Self::from_openapi(&schema[name], false).map(Box::new);
        if schema["x-kubernetes-int-or-string"] == true {
            return Some(Self::scalar(Type::DYN, max_bytes(limit("maxLength"), &Json::Null), 1));
        }
        Some(match schema["type"].as_str()? {
            "boolean" => Self::scalar(Type::BOOL, 0, 4),
            "integer" => Self::scalar(Type::INT, 0, 1),
            "number" => Self::scalar(Type::simple("double"), 0, 1),
            "string" => Self::string(schema, limit("maxLength")),
            "array" => {
                let item = inner("items")?;
                let max_size =
                    limit("maxItems").unwrap_or(MAX_CONTENT_BYTES / (item.min_bytes + 1));
                let ty = Type::list(item.cel_type());
                Self { ty, max_size, min_bytes: 2, shape: Shape::List(item, list_type(schema)) }
            }
            "object" if schema["additionalProperties"].is_object() => {
                let value = inner("additionalProperties")?;
                let max_size =
                    limit("maxProperties").unwrap_or(MAX_CONTENT_BYTES / (value.min_bytes + 6));
                let ty = Type::map(Type::STRING, value.cel_type());
                Self { ty, max_size, min_bytes: 2, shape: Shape::Map(value) }
            }
            "object" => Self::object(
                schema,
                is_resource || schema["x-kubernetes-embedded-resource"] == true,
            ),
            _ => return None,
        })
    }

    const fn scalar(ty: Type, max_size: u64, min_bytes: u64) -> Self {
        Self { ty, max_size, min_bytes, shape: Shape::Scalar }
    }

    fn string(schema: &Json, max_length: Option<u64>) -> Self {
        match schema["format"].as_str() {
            Some("byte") => {
                Self::scalar(Type::simple("bytes"), max_length.unwrap_or(MAX_CONTENT_BYTES), 2)
            }
            Some("duration") => Self::scalar(Type::simple(DURATION), 32, 3),
            Some("date") => Self::scalar(Type::simple(TIMESTAMP), 12, 12),
            Some("date-time") => Self::scalar(Type::simple(TIMESTAMP), 32, 21),
            _ => Self::scalar(Type::STRING, max_bytes(max_length, &schema["enum"]), 2),
        }
    }

    fn object(schema: &Json, is_resource: bool) -> Self {
        let mut fields = Self::properties(schema);
        let declares = |path: &str| schema.pointer(path).is_some_and(|it| it["type"] == "string");
        let paths =
            ["apiVersion", "kind", "metadata/properties/name", "metadata/properties/generateName"];
        if is_resource && !paths.iter().all(|path| declares(&format!("/properties/{path}"))) {
            let text = json!({ "type": "string" });
            let metadata =
                json!({ "type": "object", "properties": { "name": text, "generateName": text } });
            let common =
                json!({ "properties": { "apiVersion": text, "kind": text, "metadata": metadata } });
            fields.extend(Self::properties(&common));
        }
        let required: BTreeSet<&str> = strings(&schema["required"]).collect();
        let written =
            required.into_iter().filter(|name| schema["properties"][name]["default"].is_null());
        let bytes =
            written.filter_map(|name| Some(name.len() as u64 + fields.get(name)?.min_bytes + 4));
        let min_bytes = 2 + bytes.sum::<u64>();
        let types =
            fields.iter().filter_map(|(name, field)| Some((escape(name)?, field.cel_type())));
        Self {
            ty: Type::object(types.collect()),
            max_size: 0,
            min_bytes,
            shape: Shape::Object(fields),
        }
    }

    fn properties(schema: &Json) -> BTreeMap<String, Self> {
        let all = schema["properties"].as_object().into_iter().flatten();
        all.filter_map(|(name, it)| Some((name.clone(), Self::from_openapi(it, false)?))).collect()
    }

    /// The type of its values.
    #[must_use]
    pub fn cel_type(&self) -> Type {
        self.ty.clone()
    }

    /// How many of its values fit into one request.
    #[must_use]
    pub fn max_occurrences(&self) -> u64 {
        MAX_REQUEST_BYTES / (self.min_bytes + 1)
    }

    /// Converts JSON. A field that is null counts as missing; what does not fit the schema is taken as it is.
    #[must_use]
    pub fn value(&self, json: &Json) -> Value {
        let key = |name: &str| Key::String(name.into());
        match (&self.shape, json) {
            (Shape::List(item, list_type), Json::Array(items)) => Value::typed_list(
                items.iter().map(|it| item.value(it)).collect(),
                list_type.clone(),
            ),
            (Shape::Map(value), Json::Object(entries)) => {
                Value::map(entries.iter().map(|(name, it)| (key(name), value.value(it))).collect())
            }
            (Shape::Object(schemas), Json::Object(fields)) => {
                let fields = fields.iter().filter(|(_, it)| !it.is_null()).map(|(name, it)| {
                    (
                        key(name),
                        schemas.get(name).map_or_else(|| Value::from_json(it), |of| of.value(it)),
                    )
                });
                Value::map_or_object(fields.collect(), true)
            }
            _ => self.formatted(json).unwrap_or_else(|| Value::from_json(json)),
        }
    }

    fn formatted(&self, json: &Json) -> Option<Value> {
        match self.ty.name() {
            "double" => json.as_f64().map(Value::Double),
            "int" => Value::from_json(json).whole()?.try_into().ok().map(Value::Int),
            "bytes" => formats::decode_base64(json.as_str()?).map(|it| Value::Bytes(it.into())),
            DURATION => time::parse_schema_duration(json.as_str()?).map(Value::Duration),
            TIMESTAMP => time::Timestamp::parse_schema(json.as_str()?).map(Value::Timestamp),
            _ => None,
        }
    }

    /// The field with this escaped name.
    pub(crate) fn field(&self, identifier: &str) -> Option<&Self> {
        let (Shape::Object(fields), name) = (&self.shape, unescape(identifier)) else {
            return None;
        };
        fields.get(&name).filter(|_| escape(&name).as_deref() == Some(identifier))
    }

    /// The items of a list or the values of a map.
    pub(crate) fn element(&self) -> Option<&Self> {
        match &self.shape {
            Shape::List(inner, _) | Shape::Map(inner) => Some(inner),
            _ => None,
        }
    }

    pub(crate) fn key(&self) -> Option<&Self> {
        matches!(self.shape, Shape::Map(_)).then_some(&KEY)
    }
}

fn strings(list: &Json) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Json::as_str)
}

/// The most bytes of a string; a character can take four.
fn max_bytes(max_length: Option<u64>, allowed: &Json) -> u64 {
    let longest = || strings(allowed).map(|it| it.len() as u64).max();
    max_length.map(|length| length.saturating_mul(4)).or_else(longest).unwrap_or(MAX_CONTENT_BYTES)
}

fn list_type(schema: &Json) -> ListType {
    let keys = strings(&schema["x-kubernetes-list-map-keys"]).map(|it| Key::String(it.into()));
    match schema["x-kubernetes-list-type"].as_str() {
        Some("set") => ListType::Set,
        Some("map") => ListType::Map(keys.collect()),
        _ => ListType::Atomic,
    }
}
