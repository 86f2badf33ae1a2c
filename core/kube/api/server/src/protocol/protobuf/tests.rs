use super::*;

/// Encodes a field that contains bytes.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let length = u8::try_from(content.len()).unwrap();
    [&[number << 3 | 2, length], content].concat()
}

fn number(field: u8, value: u8) -> Vec<u8> {
    vec![field << 3, value]
}

fn envelope(api_version: &str, kind: &str, raw: &[u8]) -> Vec<u8> {
    let types = [field(1, api_version.as_bytes()), field(2, kind.as_bytes())].concat();
    [MAGIC.to_vec(), field(1, &types), field(2, raw)].concat()
}

#[test]
fn a_message_becomes_the_json_that_it_stands_for() {
    let entry = [field(1, b"a"), field(2, b"1")].concat();
    let metadata = [field(1, b"settings"), field(3, b""), field(8, b"")].concat();
    let map = [field(1, &metadata), field(2, &entry)].concat();
    let read = object(&envelope("v1", "ConfigMap", &map)).unwrap();
    assert_eq!(
        read,
        json!({ "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": { "name": "settings" }, "data": { "a": "1" } })
    );
    let port = [number(3, 80), field(4, &[number(1, 1), field(3, b"web")].concat()), number(5, 0)]
        .concat();
    let service = field(2, &field(1, &port));
    let read = object(&envelope("v1", "Service", &service)).unwrap();
    assert_eq!(read["spec"], json!({ "ports": [{ "port": 80, "targetPort": "web" }] }));
    let scaled = field(2, &number(1, 0));
    let read = object(&envelope("apps/v1", "Deployment", &scaled)).unwrap();
    assert_eq!(read["spec"], json!({ "replicas": 0 }), "here zero is an answer");
}

#[test]
fn a_field_of_a_later_release_is_an_unknown_field_unless_it_is_zero() {
    let read = |raw: &[u8]| object(&envelope("v1", "ConfigMap", raw)).unwrap();
    assert_eq!(read(&field(15, b"new"))["#15"], true);
    assert_eq!(read(&[field(15, b""), number(14, 0)].concat()), read(b""));
}

#[test]
fn bad_bytes_are_refused_by_name() {
    assert_eq!(object(b"{}"), Err(ProtobufError::Prefix));
    let unknown = object(&envelope("example.com/v1", "Site", b"")).unwrap_err();
    assert!(unknown.to_string().contains("Site"), "{unknown}");
    let short = object(&envelope("v1", "ConfigMap", &[10, 50, 1])).unwrap_err();
    assert_eq!(short, ProtobufError::Truncated { message: "core.v1.ConfigMap".into() });
    let mistyped = object(&envelope("v1", "ConfigMap", &number(1, 5))).unwrap_err();
    assert!(mistyped.to_string().contains("metadata"), "{mistyped}");
    let whole = envelope("v1", "ConfigMap", &field(1, &field(1, b"settings")));
    for end in 0..whole.len() {
        let _ = object(&whole[..end]);
    }
}

#[test]
fn every_built_in_kind_has_a_message() {
    for info in quorate_kinds::registry().kinds().filter(|info| info.group != "quorate.dev") {
        assert!(of_kind(&info.api_version(), &info.kind).is_some(), "{}", info.kind);
    }
}

#[test]
fn objects_are_decoded_as_they_were_encoded() {
    let schema = json!({ "minimum": 0.5, "default": { "a": null }, "additionalProperties": false,
        "items": { "additionalProperties": { "type": "string" } } });
    let probe = json!({ "httpGet": { "port": "web" }, "tcpSocket": { "port": 80 } });
    for given in [
        json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": { "creationTimestamp": "2026-01-02T03:04:05Z", "labels": { "a": "" } },
            "spec": { "storageClassName": "", "resources": { "requests": { "storage": "1Gi" } } } }),
        json!({ "apiVersion": "v1", "kind": "Pod", "spec": { "priority": -1, "hostUsers": false,
            "containers": [{ "name": "a", "livenessProbe": probe }] } }),
        // Escapes, lengths of several bytes, and several members of an inlined message.
        json!({ "apiVersion": "v1", "kind": "Pod",
            "metadata": { "annotations": { "\"a\"": "b\n\u{1}é".repeat(4000) },
                "managedFields": [{ "fieldsV1": { "k:{\"a\":1}": {} } }] },
            "spec": { "ephemeralContainers": [
                { "name": "a", "args": ["b", ""], "targetContainerName": "c", "tty": true }] } }),
        json!({ "apiVersion": "v1", "kind": "Secret", "data": { "a": "YQ==" } }),
        json!({ "apiVersion": "events.k8s.io/v1", "kind": "Event", "note": "up",
            "eventTime": "2026-01-02T03:04:05.000600Z" }),
        json!({ "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "spec": { "versions": [{ "schema": { "openAPIV3Schema": schema } }] } }),
    ] {
        assert_eq!(object(&to_bytes(given.to_string().as_bytes()).unwrap()), Ok(given));
    }
}

#[test]
fn a_list_has_its_metadata_and_its_items() {
    let map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "immutable": true });
    let mut items = Vec::new();
    write_item(&message(&map).unwrap(), &mut items);
    let head = list_head("v1", "ConfigMap", &json!({ "resourceVersion": "7" }), items.len());
    let raw = [field(1, &field(2, b"7")), field(2, &number(4, 1))].concat();
    assert_eq!([head.unwrap(), items].concat(), envelope("v1", "ConfigMapList", &raw));
}

#[test]
fn an_event_has_its_length_its_type_and_its_object() {
    let mut written = Vec::new();
    write_event("ADDED", "v1", "ConfigMap", &number(4, 1), &mut written);
    let object = field(1, &envelope("v1", "ConfigMap", &number(4, 1)));
    let event = [field(1, b"ADDED"), field(2, &object)].concat();
    assert_eq!(written[..4], u32::try_from(event.len()).unwrap().to_be_bytes());
    assert_eq!(written[4..], event);
}
