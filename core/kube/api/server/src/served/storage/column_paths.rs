//! The fields that the columns and selectors of a CustomResourceDefinition read, and an object's JSON without all others.

use crate::protocol::json_cursor::Cursor;
use crate::protocol::request::select::selectable_fields;
use quorate_resources::KindInfo;
use quorate_store::KeyValue;

/// The names of the fields that lead to a value, as far as a path has only plain names.
pub(super) type FieldPath<'a> = Vec<&'a str>;

/// What any table or selector may read.
const COMMON: [&str; 5] = [
    "apiVersion",
    "kind",
    "metadata.creationTimestamp",
    "metadata.deletionTimestamp",
    "metadata.labels",
];

/// The paths of a kind's columns and selectable fields, in all its versions. `None` unless it has a definition, or if one leads to the whole object.
pub(super) fn paths(info: &KindInfo) -> Option<Vec<FieldPath<'_>>> {
    if !info.keeps_nulls() {
        return None;
    }
    let versions = info.served_versions().filter_map(|it| info.in_version(it).custom.as_ref());
    let columns = versions.flat_map(|it| &it.columns).map(|column| column.path.as_str());
    columns.chain(selectable_fields(info)).map(plain_beginning).collect()
}

fn plain_beginning(path: &str) -> Option<FieldPath<'_>> {
    let is_plain = |name: &&str| !name.is_empty() && name.chars().all(char::is_alphanumeric);
    let path = path.strip_prefix('.').unwrap_or(path).split('[').next()?;
    let names: FieldPath<'_> = path.split('.').take_while(is_plain).collect();
    (!names.is_empty()).then_some(names)
}

/// A stored object with only what a kind's [`paths`] lead to. The rest is passed over without a check, which takes a
/// fraction of the time of decoding it.
pub(super) fn trimmed(info: &KindInfo, kv: &KeyValue) -> Option<KeyValue> {
    let mut paths = paths(info)?;
    paths.extend(COMMON.into_iter().filter_map(plain_beginning));
    let paths: Vec<&[&str]> = paths.iter().map(Vec::as_slice).collect();
    let mut json = Vec::new();
    copy(&mut Cursor(&kv.value), &paths, &mut json)?;
    Some(KeyValue { value: json.into(), ..kv.clone() })
}

/// Copies the next value: whole if a path ends there or it is no object, otherwise the members by which paths go on.
fn copy(json: &mut Cursor<'_>, paths: &[&[&str]], out: &mut Vec<u8>) -> Option<()> {
    if json.peek()? != b'{' || paths.iter().any(|path| path.is_empty()) {
        out.extend_from_slice(json.raw()?);
        return Some(());
    }
    out.push(b'{');
    let empty = out.len();
    json.members(|name, json| {
        let through = paths.iter().filter(|path| path[0].as_bytes() == name);
        let onward: Vec<&[&str]> = through.map(|path| &path[1..]).collect();
        if onward.is_empty() {
            return json.raw().map(drop);
        }
        if out.len() > empty {
            out.push(b',');
        }
        // A plain name needs no escapes.
        out.push(b'"');
        out.extend_from_slice(name);
        out.extend_from_slice(b"\":");
        copy(json, &onward, out)
    })?;
    out.push(b'}');
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handlers::verbs::table::cells;
    use crate::served::storage::outline;
    use quorate_resources::Object;
    use quorate_resources::custom::define;
    use serde_json::{Value, json};

    fn kind(paths: &[&str]) -> KindInfo {
        let column = |path| json!({ "name": path, "type": "string", "jsonPath": path });
        let columns: Vec<Value> = paths.iter().map(column).collect();
        let open = |properties: Value| json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true, "properties": properties });
        let spec = open(json!({ "tier": { "type": "string", "default": "free" } }));
        let schema = open(json!({ "spec": spec }));
        let zone = [column(&".spec.zone")];
        let definition = json!({ "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition", "metadata": { "name": "sites.example.com" },
            "spec": { "group": "example.com", "scope": "Namespaced",
                "names": { "plural": "sites", "kind": "Site" },
                "versions": [{ "name": "v1", "served": true, "storage": true,
                    "schema": { "openAPIV3Schema": schema }, "additionalPrinterColumns": columns },
                    { "name": "v2", "served": true, "storage": false,
                    "schema": { "openAPIV3Schema": schema }, "additionalPrinterColumns": zone }] } });
        define(&Object::from_value(definition).unwrap()).unwrap()
    }

    fn stored(spec: &Value) -> KeyValue {
        let metadata = json!({ "name": "a", "namespace": "b", "generation": 4, "finalizers": ["bulk"],
            "annotations": { "example.com/owner": "web" } });
        let status =
            json!({ "log": "bulk", "conditions": [{ "type": "Ready", "status": "True" }] });
        let object = json!({ "apiVersion": "example.com/v1", "kind": "Site",
            "metadata": metadata, "spec": spec, "status": status });
        KeyValue { value: object.to_string().into(), ..KeyValue::default() }
    }

    #[test]
    fn a_trimmed_object_has_the_cells_of_the_whole_one_with_its_defaults() {
        let info = kind(&[
            ".spec.tier",
            ".spec.size.min",
            ".metadata.generation",
            r".metadata.annotations.example\.com/owner",
            r#".status.conditions[?(@.type=="Ready")].status"#,
        ]);
        let specs = [
            json!({ "page": "bulk" }),
            json!({ "tier": "\"}", "size": { "max": "bulk", "min": "1" }, "tie": "bulk" }),
            json!({ "size": [1] }),
            Value::Null,
        ];
        for spec in &specs {
            let whole = stored(spec);
            let part = trimmed(&info, &whole).unwrap();
            assert!(!str::from_utf8(&part.value).unwrap().contains("bulk"), "{part:?}");
            let cells_of = |kv| cells(&info, &info.decode_served(kv).unwrap(), 9);
            assert_eq!(cells_of(&part), cells_of(&whole));
            assert!(cells_of(&part).contains(&json!("web")));
        }
    }

    #[test]
    fn the_outline_has_the_cells_of_a_version_that_is_not_stored() {
        let info = kind(&[".spec.tier"]);
        let object = outline::decode_valid(&info, &stored(&json!({ "zone": "east" }))).unwrap();
        let outline = outline::of(&info, &object).unwrap();
        assert_eq!(cells(info.in_version("v2"), &outline, 9), [json!("a"), json!("east")]);
    }

    #[test]
    fn nothing_is_trimmed_if_a_column_may_read_anything() {
        assert!(trimmed(&kind(&["..size"]), &stored(&json!({}))).is_none());
    }
}
