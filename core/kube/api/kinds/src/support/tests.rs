use super::table::{Effect, TYPES, Values, short};
use super::walk::{reference, warnings};
use crate::tests::manifest;
use quorate_resources::Object;
use quorate_resources::canonical::table::{self, FieldType, Message};
use quorate_resources::schema::Schemas;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Fields of objects that the system sets.
const OF_SYSTEM: &[&str] = &["apiVersion", "kind", "metadata", "status"];

/// Every type with fields that users can set, with these fields.
fn walk(
    schemas: &Schemas,
    schema: &str,
    is_root: bool,
    seen: &mut BTreeSet<String>,
) -> Vec<String> {
    let Some(fields) = schemas.components()[schema]["properties"].as_object() else {
        return Vec::new();
    };
    if !seen.insert(schema.to_owned()) {
        return Vec::new();
    }
    let name = short(schema);
    let Some(known) = TYPES.get(name) else { return vec![format!("{name}: not in the table")] };
    let mut faults = Vec::new();
    let listed = known.done.iter().chain(known.remarks.keys());
    let unknown = listed.filter(|field| !fields.contains_key(**field));
    faults.extend(unknown.map(|field| format!("{name}.{field}: not in the schema")));
    for (field, node) in fields {
        if is_root && OF_SYSTEM.contains(&field.as_str()) {
            continue;
        }
        let remark = known.remarks.get(field.as_str());
        if remark.is_none() && !known.done.contains(field.as_str()) {
            faults.push(format!("{name}.{field}: not in the table"));
        }
        let ends = remark
            .is_some_and(|it| it.effect != Effect::Differs && matches!(it.values, Values::All));
        let parts = [Some(node), node.get("items"), node.get("additionalProperties")];
        let inner = parts.into_iter().flatten().filter_map(reference).filter(|_| !ends);
        faults.extend(inner.flat_map(|schema| walk(schemas, schema, false, seen)));
    }
    faults
}

#[test]
fn the_table_has_every_field_of_every_kind() {
    let (schemas, mut seen) = (crate::schemas(), BTreeSet::new());
    let mut faults = Vec::new();
    // The project's own kind has no documentation other than its schema.
    for info in crate::registry().kinds().filter(|info| info.group != "quorate.dev") {
        let root = schemas.root_name(&info.group_kind()).unwrap();
        faults.extend(walk(&schemas, root, true, &mut seen));
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    let seen: BTreeSet<&str> = seen.iter().map(|schema| short(schema)).collect();
    let stray: Vec<&&str> = TYPES.keys().filter(|name| !seen.contains(**name)).collect();
    assert!(stray.is_empty(), "no kind has these types: {stray:?}");
    assert!(seen.len() > 150, "{}", seen.len());
}

/// A value that is not empty.
fn sample(node: &Value) -> Value {
    match node["type"].as_str() {
        Some("array") => json!([sample(&node["items"])]),
        Some("boolean") => json!(true),
        Some("integer" | "number") => json!(1),
        Some("string") => json!("1"),
        _ => json!({ "key": "1" }),
    }
}

/// For each field of a type and of the types within it: its JSON pointer, and a value that has only this field.
/// Each must have a protobuf number, or it would be lost in the requests of Go clients.
fn single_fields(
    schemas: &Schemas,
    schema: &str,
    message: Option<&Message>,
    seen: &mut BTreeSet<String>,
) -> Vec<(String, Value)> {
    let mut found = Vec::new();
    if !TYPES.contains_key(short(schema)) || !seen.insert(schema.to_owned()) {
        return found;
    }
    let fields = schemas.components()[schema]["properties"].as_object().unwrap();
    for (name, node) in fields.iter().filter(|(name, _)| !OF_SYSTEM.contains(&name.as_str())) {
        let member = message.and_then(|message| message.member(name));
        assert!(message.is_none() || member.is_some(), "{schema}.{name} has no protobuf number");
        found.push((format!("/{name}"), json!({ name: sample(node) })));
        let item = node.get("items");
        let Some(inner) = reference(item.unwrap_or(node)) else { continue };
        let within = member.and_then(|member| match member.kind {
            FieldType::Message(id) if !id.get().is_union => Some(id.get()),
            _ => None,
        });
        for (pointer, value) in single_fields(schemas, inner, within, seen) {
            found.push(if item.is_some() {
                (format!("/{name}/0{pointer}"), json!({ name: [value] }))
            } else {
                (format!("/{name}{pointer}"), json!({ name: value }))
            });
        }
    }
    found
}

#[test]
fn no_field_is_dropped_without_a_warning() {
    /// What every release of Kubernetes moves, or drops unless other fields give it a meaning.
    const NORMALIZED: &[(&str, &str)] = &[
        ("PersistentVolumeClaim", "/spec/dataSource/"),
        ("Secret", "/stringData/"),
        ("Service", "/spec/sessionAffinityConfig/"),
        ("ServiceAccount", "/secrets/0/"),
    ];
    let schemas = crate::schemas();
    let mut silent = Vec::new();
    let mut warned = 0;
    for info in crate::registry().kinds() {
        let root = schemas.root_name(&info.group_kind()).unwrap();
        let message = table::of_kind(&info.api_version(), &info.kind);
        for (pointer, mut value) in single_fields(&schemas, root, message, &mut BTreeSet::new()) {
            value["apiVersion"] = json!(info.api_version());
            value["kind"] = json!(info.kind);
            value["metadata"] = json!({ "name": "web" });
            let sent = Object::from_value(value).unwrap();
            let mut stored = sent.clone();
            (info.default)(&mut stored);
            let is_normalized = |(kind, start): &(&str, &str)| {
                info.kind == *kind && format!("{pointer}/").starts_with(*start)
            };
            if stored.pointer(&pointer).is_some() || NORMALIZED.iter().any(is_normalized) {
                continue;
            }
            let end = format!("{}: accepted without effect", pointer.rsplit('/').next().unwrap());
            if crate::warnings(&schemas, &sent).iter().any(|warning| warning.contains(&end)) {
                warned += 1;
            } else {
                silent.push(format!("{} {pointer}", info.kind));
            }
        }
    }
    assert!(silent.is_empty(), "{}", silent.join("\n"));
    assert!(warned > 10, "{warned}");
}

#[test]
fn invalid_values_of_alpha_fields_cause_warnings() {
    let count = |kind: &str, spec: Value| {
        crate::warnings(&crate::schemas(), &Object::from_value(manifest(kind, spec)).unwrap()).len()
    };
    let pod = |signal: &str| json!({ "containers": [{ "lifecycle": { "stopSignal": signal } }] });
    assert_eq!([count("Pod", pod("SIGINT")), count("Pod", pod("soft"))], [0, 1]);
    let set =
        |most: i32| json!({ "updateStrategy": { "rollingUpdate": { "maxUnavailable": most } } });
    assert_eq!([count("StatefulSet", set(2)), count("StatefulSet", set(0))], [0, 1]);
}

fn told(kind: &str, spec: Value) -> Vec<String> {
    warnings(&crate::schemas(), &Object::from_value(manifest(kind, spec)).unwrap())
}

#[test]
fn unsupported_fields_cause_warnings_at_any_depth() {
    let pod = json!({ "containers": [{ "name": "a", "resources": { "claims": [{ "name": "c" }] } }],
        "volumes": [{ "name": "v", "cinder": { "volumeID": "a" } }] });
    let deployment = json!({ "template": { "spec": pod } });
    let found = told("Deployment", deployment);
    let [claims, cinder] = &found[..] else { panic!("{found:?}") };
    let containers = "spec.template.spec.containers[0].resources.claims: accepted without effect: ";
    assert!(claims.starts_with(containers), "{claims}");
    assert!(
        cinder.starts_with("spec.template.spec.volumes[0].cinder: not supported: use"),
        "{cinder}"
    );
    let resource = json!({ "defaultBackend": { "resource": { "kind": "Bucket", "name": "a" } } });
    let ingress = told("Ingress", resource);
    assert_eq!(ingress.len(), 1, "{ingress:?}");
}

#[test]
fn supported_values_cause_no_warning() {
    let service =
        |protocol: &str| told("Service", json!({ "ports": [{ "protocol": protocol }] })).len();
    assert_eq!(service("UDP"), 0);
    assert_eq!(service("SCTP"), 1);
    let pod = json!({ "containers": [{ "name": "a", "image": "a:1" }], "dnsPolicy": "ClusterFirst",
        "readinessGates": [], "hostUsers": true });
    assert_eq!(told("Pod", pod), [""; 0]);
}

#[test]
fn a_host_port_causes_no_warning() {
    let ports = json!([{ "containerPort": 80, "hostPort": 8080, "hostIP": "127.0.0.1" }]);
    assert_eq!(told("Pod", json!({ "containers": [{ "ports": ports }] })), [""; 0]);
}
