use super::*;
use crate::FieldReason::{Forbidden, Invalid, NotSupported, Required};
use crate::tests::object;

/// A schema with these rules for its `spec`.
fn schema(rules: Value) -> Value {
    let text = json!({ "type": "string", "maxLength": 20 });
    let port = json!({ "type": "object", "properties": { "name": text, "port": { "type": "integer",
        RULES: [{ "rule": "self >= oldSelf", "message": "only upwards" }, { "rule": "self < 100" }] } } });
    let properties = json!({
        "name": text, "size": { "type": "integer" }, "names": { "type": "array", "items": { "type": "string" } },
        "labels": { "type": "object", "additionalProperties": text },
        "ports": { "type": "array", "maxItems": 10, "items": port, "x-kubernetes-list-type": "map",
            "x-kubernetes-list-map-keys": ["name"] },
    });
    json!({ "type": "object", "properties": { "spec": { "type": "object", "properties": properties, RULES: rules } } })
}

fn violations(rules: Value, spec: Value, old: Option<Value>) -> Vec<String> {
    let tool = |spec: Value| object("example.com/v1", "Tool", json!({ "spec": spec }));
    let faults =
        CustomKind::new(schema(rules), Vec::new()).faults(&tool(spec), old.map(tool).as_ref());
    faults.iter().map(ToString::to_string).collect()
}

#[test]
fn a_rule_is_checked_when_it_is_stored() {
    for (rule, field, reason) in [
        (json!({ "rule": " " }), "rule", Required),
        (json!({ "rule": "self.misspelt == 1" }), "rule", Invalid),
        (json!({ "rule": "self.name == 1" }), "rule", Invalid),
        (json!({ "rule": "self.size" }), "rule", Invalid),
        (json!({ "rule": "true ||\nfalse" }), "message", Required),
        (json!({ "rule": "true", "message": "a\nb" }), "message", Invalid),
        (json!({ "rule": "true", "messageExpression": "self.size" }), "messageExpression", Invalid),
        (json!({ "rule": "true", "reason": "Wrong" }), "reason", NotSupported),
        (json!({ "rule": "true", "fieldPath": ".ports[0]" }), "fieldPath", Invalid),
        (json!({ "rule": "true", "fieldPath": ".none" }), "fieldPath", Invalid),
        (json!({ "rule": "true", "optionalOldSelf": true }), "optionalOldSelf", Invalid),
        (
            json!({ "rule": "self.names.all(a, a.size() + 1 + 1 + 1 + 1 + 1 > 0)" }),
            "rule",
            Forbidden,
        ),
    ] {
        let faults = malformed(&schema(json!([rule])), "root");
        let found: Vec<_> = faults.into_iter().map(|fault| (fault.path, fault.reason)).collect();
        assert_eq!(
            found,
            [(format!("root.properties[spec].{RULES}[0].{field}"), reason)],
            "{rule}"
        );
    }
    let rule = json!({ "rule": "oldSelf.hasValue()", "optionalOldSelf": true, "fieldPath": ".labels['a.b']" });
    assert_eq!(malformed(&schema(json!([rule])), "root"), []);
}

#[test]
fn a_rule_that_would_run_for_ever_is_refused_with_the_total() {
    let faults =
        malformed(&schema(json!([{ "rule": "self.names.all(a, a in self.names)" }])), "root");
    let rule = format!("root.properties[spec].{RULES}[0].rule");
    assert_eq!(
        faults.iter().map(|fault| fault.path.as_str()).collect::<Vec<_>>(),
        [rule.as_str(), rule.as_str(), "root"]
    );
    assert!(
        faults[0]
            .message
            .starts_with("estimated rule cost exceeds budget by factor of more than 100x")
    );
}

#[test]
fn items_of_plain_lists_have_no_former_value_and_defaults_obey_the_rules() {
    let paths = |schema: Value| -> Vec<String> {
        let root = json!({ "type": "object", "properties": { "a": schema } });
        malformed(&root, "root").into_iter().map(|fault| fault.path).collect()
    };
    let item = json!({ "type": "integer", RULES: [{ "rule": "self == oldSelf" }] });
    assert_eq!(
        paths(json!({ "type": "array", "items": item })),
        [format!("root.properties[a].items.{RULES}[0].rule")]
    );
    let odd = |default: i32| json!({ "type": "integer", "default": default, RULES: [{ "rule": "self % 2 == 1" }] });
    assert_eq!(paths(odd(2)), ["root.properties[a].default"]);
    assert_eq!(paths(odd(3)), [""; 0]);
}

#[test]
fn a_violation_has_the_rules_message_and_path() {
    for (rule, violation) in [
        (json!({ "rule": "self.size > 3" }), "spec: \"object\": failed rule: self.size > 3"),
        (
            json!({ "rule": "false", "message": "no", "fieldPath": ".labels['a.b']" }),
            "spec.labels[a.b]: \"object\": no",
        ),
        (
            json!({ "rule": "false", "message": "no", "messageExpression": "'%d!'.format([self.size])" }),
            "spec: \"object\": 3!",
        ),
        (
            json!({ "rule": "false", "message": "no", "messageExpression": "self.name" }),
            "spec: \"object\": no",
        ),
        (
            json!({ "rule": "self.name == ''", "message": "no" }),
            "spec: \"object\": no such key: name evaluating rule: no",
        ),
        (
            json!({ "rule": "oldSelf.hasValue()", "optionalOldSelf": true, "message": "new" }),
            "spec: \"object\": new",
        ),
    ] {
        assert_eq!(violations(json!([rule]), json!({ "size": 3 }), None), [violation]);
    }
}

#[test]
fn items_are_correlated_by_their_keys_and_unchanged_values_are_ratcheted() {
    let ports = |ports: &[(&str, i32)]| json!({ "ports": ports.iter().map(|(name, port)| json!({ "name": name, "port": port })).collect::<Vec<_>>() });
    let update = |new: &[(&str, i32)]| {
        violations(json!([]), ports(new), Some(ports(&[("a", 5), ("b", 200)])))
    };
    assert_eq!(update(&[("c", 1), ("b", 200), ("a", 6)]), [""; 0]);
    assert_eq!(update(&[("c", 1), ("a", 4)]), ["spec.ports[1].port: \"integer\": only upwards"]);
    assert_eq!(update(&[("b", 201)]), ["spec.ports[0].port: \"integer\": failed rule: self < 100"]);
}

#[test]
fn stored_rules_that_would_now_be_refused_are_still_evaluated() {
    for rule in ["self.size == 3.0", "self.size in [3, 'a']", "max([2, 1, self.size]) == 3"] {
        let rules = json!([{ "rule": rule, "message": "no" }]);
        assert_eq!(malformed(&schema(rules.clone()), "root").len(), 1, "{rule}");
        assert_eq!(violations(rules.clone(), json!({ "size": 3 }), None), [""; 0], "{rule}");
        assert_eq!(
            violations(rules, json!({ "size": 4 }), None),
            ["spec: \"object\": no"],
            "{rule}"
        );
    }
}
