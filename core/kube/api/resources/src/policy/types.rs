//! The types of the variables of admission.

use crate::KindInfo;
use crate::schema::{REFERENCE, Schemas};
use quorate_cel::{Environment, Schema, Type};
use serde_json::{Value, json};
use std::sync::LazyLock;

/// The keywords of a schema that tell a type, besides those with inner schemas.
const KEYWORDS: [&str; 4] =
    ["type", "format", "x-kubernetes-int-or-string", "x-kubernetes-embedded-resource"];

/// The variables of all expressions, for objects of a type. `params` is left out if there are none.
pub(super) fn environment(object: &Type, params: Option<&Type>) -> Environment {
    static COMMON: LazyLock<Environment> = LazyLock::new(common);
    let mut environment = COMMON.clone();
    environment.declare("object", object.clone());
    environment.declare("oldObject", object.clone());
    if let Some(params) = params {
        environment.declare("params", params.clone());
    }
    environment
}

fn common() -> Environment {
    let (text, time) =
        (json!({ "type": "string" }), json!({ "type": "string", "format": "date-time" }));
    let (number, any) =
        (json!({ "type": "integer" }), json!({ "x-kubernetes-int-or-string": true }));
    let list = |item: &Value| json!({ "type": "array", "items": item });
    let map = |value: &Value| json!({ "type": "object", "additionalProperties": value });
    // An object with these strings, and further fields.
    let object = |strings: &str, mut fields: Value| {
        strings.split_whitespace().for_each(|name| fields[name] = text.clone());
        json!({ "type": "object", "properties": fields })
    };
    let (kind, resource) =
        (object("group version kind", json!({})), object("group version resource", json!({})));
    let user = object("username uid", json!({ "groups": list(&text), "extra": map(&list(&text)) }));
    let request = object(
        "subResource requestSubResource name namespace operation",
        json!({ "kind": kind, "resource": resource, "requestKind": kind, "requestResource": resource,
            "userInfo": user, "dryRun": { "type": "boolean" }, "options": any }),
    );
    let metadata = object(
        "name generateName namespace UID resourceVersion",
        json!({ "labels": map(&text), "annotations": map(&text), "finalizers": list(&text),
            "creationTimestamp": time, "deletionTimestamp": time, "deletionGracePeriodSeconds": number,
            "generation": number }),
    );
    let condition = object("status type message reason", json!({ "lastTransitionTime": time }));
    let status = object("phase", json!({ "conditions": list(&condition) }));
    let spec = object("", json!({ "finalizers": list(&text) }));
    let namespace = object("", json!({ "metadata": metadata, "spec": spec, "status": status }));
    let mut environment = Environment::new();
    environment.declare("request", type_of(&request, false));
    environment.declare("namespaceObject", type_of(&namespace, false));
    environment.declare_authorizer(true);
    environment
}

/// The variable of a selector of devices.
pub(super) fn of_device_selector() -> Environment {
    let map = |value: Value| json!({ "type": "object", "additionalProperties": value });
    let by_domain = map(map(json!({ "x-kubernetes-int-or-string": true })));
    let fields =
        json!({ "driver": { "type": "string" }, "attributes": by_domain, "capacity": by_domain });
    let mut environment = Environment::new();
    environment
        .declare("device", type_of(&json!({ "type": "object", "properties": fields }), false));
    environment
}

fn type_of(schema: &Value, is_resource: bool) -> Type {
    Schema::from_openapi(schema, is_resource).map_or(Type::DYN, |schema| schema.cel_type())
}

/// The type of a kind's objects in a version; `dyn` if it has no schema.
pub(super) fn of_kind(info: &KindInfo, version: &str, schemas: &Schemas) -> Type {
    let schema = match &info.custom {
        Some(custom) => {
            let further = custom.versions.iter().find(|further| further.name == version);
            Some(further.map_or(&custom.schema, |further| &further.schema))
        }
        None => {
            let name = schemas.versioned(&info.group, version, &info.kind);
            name.and_then(|name| schemas.components().get(name)).map(|schema| &**schema)
        }
    };
    schema.map_or(Type::DYN, |schema| type_of(&inlined(schema, schemas, &mut Vec::new()), true))
}

/// A schema without references. Where it refers to itself, any type is allowed.
fn inlined<'s>(schema: &'s Value, schemas: &'s Schemas, within: &mut Vec<&'s str>) -> Value {
    let reference = schema.get("$ref").or_else(|| schema.pointer("/allOf/0/$ref"));
    if let Some(name) = reference.and_then(Value::as_str).and_then(|it| it.strip_prefix(REFERENCE))
    {
        let Some(target) = schemas.components().get(name).filter(|_| !within.contains(&name))
        else {
            return json!({ "x-kubernetes-int-or-string": true });
        };
        within.push(name);
        let target = inlined(target, schemas, within);
        within.pop();
        return target;
    }
    let mut result = json!({ "x-kubernetes-int-or-string": schema.get("type").is_none() });
    for (keyword, value) in schema.as_object().into_iter().flatten() {
        result[keyword] = match (keyword.as_str(), value) {
            ("items" | "additionalProperties", Value::Object(_)) => inlined(value, schemas, within),
            ("properties", Value::Object(all)) => {
                all.iter().map(|(name, it)| (name.clone(), inlined(it, schemas, within))).collect()
            }
            (keyword, _) if KEYWORDS.contains(&keyword) => value.clone(),
            _ => continue,
        };
    }
    result
}
