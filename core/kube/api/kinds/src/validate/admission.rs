//! Validates webhooks, admission policies and the registration of other APIs.

use super::common::{DNS_1035_LABEL, LABEL_SELECTOR, PORT, QUALIFIED, SEGMENT, SUBDOMAIN};
use super::flow::WILDCARD_ALONE;
use super::table::Rule::{
    AtMost, Between, Distinct, Fields, OneOf, Optional, Required, Text, Unique, With,
};
use super::table::{self, Rule, Table};
use super::{Faults, formats};
use crate::json::At;
use quorate_resources::{FieldError, Object};
use quorate_types::name::{NameError, check_dns_1035_label, check_dns_subdomain};
use std::collections::BTreeSet;

const FAILURE_POLICY: Rule = OneOf(&["Fail", "Ignore"]);
const EXPRESSION: Rule = Text(formats::not_blank);

const RULE: Rule = Fields(&[
    ("operations", &[Required, WILDCARD_ALONE]),
    ("operations[]", &[OneOf(&["*", "CONNECT", "CREATE", "DELETE", "UPDATE"])]),
    ("apiGroups", &[Required, WILDCARD_ALONE]),
    ("apiVersions", &[Required, WILDCARD_ALONE]),
    ("apiVersions[]", &[Required]),
    ("resources", &[Required, With(resources)]),
    ("resources[]", &[Required]),
    ("resourceNames", &[Distinct(&[])]),
    ("resourceNames[]", &[SEGMENT]),
    ("scope?", &[OneOf(&["*", "Cluster", "Namespaced"])]),
]);

/// Which requests a webhook or policy applies to.
const SELECTION: Rule = Fields(&[
    ("matchPolicy?", &[OneOf(&["Equivalent", "Exact"])]),
    ("namespaceSelector", &[LABEL_SELECTOR]),
    ("objectSelector", &[LABEL_SELECTOR]),
    ("rules[]", &[RULE]),
    ("resourceRules[]", &[RULE]),
    ("excludeResourceRules[]", &[RULE]),
]);

const MATCH_CONDITIONS: Rule = Fields(&[
    ("", &[AtMost(64), Unique("name")]),
    ("[].name", &[Required, QUALIFIED]),
    ("[].expression", &[Required, EXPRESSION]),
]);

/// The versions of a review that a webhook understands.
pub(super) const REVIEW_VERSIONS: &[Rule] = &[
    Required,
    Distinct(&[]),
    Fields(&[("[]", &[DNS_1035_LABEL])]),
    With(|versions, faults| {
        if !versions.items().any(|version| matches!(version.text(), "v1" | "v1beta1")) {
            faults.push(versions.invalid("must include at least one of v1, v1beta1"));
        }
    }),
];

const WEBHOOK: Table = &[
    ("name", &[Required, Text(webhook_name)]),
    ("", &[SELECTION]),
    ("failurePolicy?", &[FAILURE_POLICY]),
    ("reinvocationPolicy?", &[OneOf(&["IfNeeded", "Never"])]),
    ("sideEffects", &[Required, OneOf(&["None", "NoneOnDryRun"])]),
    ("timeoutSeconds?", &[Between(1, 30)]),
    ("admissionReviewVersions", REVIEW_VERSIONS),
    ("clientConfig", &[With(client)]),
    ("matchConditions", &[MATCH_CONDITIONS]),
];

/// Validates a webhook configuration, validating or mutating.
pub(crate) fn webhooks(object: &Object, _old: Option<&Object>) -> Faults {
    let rules: Table = &[("webhooks[]", &[Fields(WEBHOOK)]), ("webhooks", &[Unique("name")])];
    table::check(object, rules)
}

fn webhook_name(name: &str) -> Result<(), NameError> {
    check_dns_subdomain(name)?;
    let rule = "should be a domain with at least three segments separated by dots";
    formats::follows(name.split('.').count() >= 3, name, rule)
}

/// No resource may be covered by a wildcard. `*` does not cover subresources such as `pods/exec`.
fn resources(list: &At<'_>, faults: &mut Faults) {
    let mut earlier = BTreeSet::new();
    for item in list.items() {
        let Some((resource, part)) = item.text().split_once('/') else { continue };
        for wildcard in [format!("{resource}/*"), format!("*/{part}")] {
            if earlier.contains(wildcard.as_str()) {
                faults.push(
                    item.invalid(format!("if '{wildcard}' is present, must not specify this")),
                );
            }
        }
        earlier.insert(item.text());
    }
    let all = table::texts(list);
    // Kubernetes looks only at the last resource without a subresource.
    let last = all.iter().rfind(|name| !name.is_empty() && !name.contains('/'));
    if all.len() > 1 && all.contains(&"*/*") || all.contains(&"*") && last != Some(&"*") {
        faults.push(list.invalid("if '*' is present, must not specify other resources"));
    }
}

const SERVICE: Table =
    &[("", &[With(service_names)]), ("port", &[PORT]), ("path", &[Optional, Text(service_path)])];

/// Validates the address of a webhook.
pub(super) fn client(at: &At<'_>, faults: &mut Faults) {
    let (url, service) = (at.field("url"), at.field("service"));
    match (url.is_set(), service.is_set()) {
        (true, false) => table::value(&url, &[Text(https_url)], faults),
        (false, true) => table::fields(&service, SERVICE, faults),
        _ => faults.push(at.required("exactly one of url or service is required")),
    }
}

/// Kubernetes reports each of the two under the path of the other.
fn service_names(service: &At<'_>, faults: &mut Faults) {
    for (name, reported) in [("name", "namespace"), ("namespace", "name")] {
        if service.field(name).is_empty() {
            faults.push(service.field(reported).required(&format!("the service needs a {name}")));
        }
    }
}

fn https_url(url: &str) -> Result<(), NameError> {
    let rest = url.strip_prefix("https://").unwrap_or_default();
    let host = rest.split('/').next().unwrap_or_default();
    let ok = !host.is_empty() && !host.contains(' ');
    formats::follows(ok, url, "must begin with https:// and a host")?;
    let ok = !host.contains('@') && !rest.trim_end_matches(['?', '#']).contains(['?', '#']);
    formats::follows(ok, url, "must have neither a user, parameters nor a fragment")
}

fn service_path(path: &str) -> Result<(), NameError> {
    formats::absolute_path(path)?;
    path[1..].split_terminator('/').try_for_each(check_dns_subdomain)
}

/// What validating and mutating policies have in common.
const POLICY: Table = &[
    ("spec.failurePolicy", &[FAILURE_POLICY]),
    ("spec.paramKind?.apiVersion", &[Required, Text(group_version)]),
    ("spec.paramKind?.kind", &[Required, Text(formats::kind)]),
    ("spec.matchConstraints", &[Required, SELECTION]),
    ("spec.matchConstraints?.resourceRules", &[Required]),
    ("spec.matchConditions", &[MATCH_CONDITIONS]),
    ("spec.variables[].name", &[Required, Text(variable_name)]),
    ("spec.variables[].expression", &[Required, EXPRESSION]),
];

const VALIDATING_POLICY: Table = &[
    ("spec.validations[].expression", &[Required, EXPRESSION]),
    ("spec.validations[].messageExpression", &[Optional, EXPRESSION]),
    ("spec.validations[].message", &[Optional, Text(one_line)]),
    ("spec.validations[].reason?", &[OneOf(&["Forbidden", "Invalid", "RequestEntityTooLarge"])]),
    ("spec.auditAnnotations", &[AtMost(20), Unique("key")]),
    ("spec.auditAnnotations[].valueExpression", &[Required, EXPRESSION, AtMost(5 * 1024)]),
];

pub(crate) fn admission_policy(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = check_both(object, POLICY, VALIDATING_POLICY);
    let lists = ["spec.validations", "spec.auditAnnotations"].map(|path| table::at(object, path));
    if lists.iter().all(At::is_empty) {
        let message = "validations or auditAnnotations must contain at least one item";
        faults.extend(lists.iter().map(|list| list.required(message)));
    }
    for key in lists[1].items().map(|annotation| annotation.field("key")) {
        let name = format!("{}/{}", object.metadata.name, key.text());
        table::format(&key, &name, quorate_types::name::check_label_key, &mut faults);
    }
    faults
}

const MUTATING_POLICY: Table = &[
    ("spec.matchConstraints.resourceRules", &[With(mutable_operations)]),
    ("spec.mutations", &[With(mutations)]),
    ("spec.reinvocationPolicy", &[Required, OneOf(&["IfNeeded", "Never"])]),
];

pub(crate) fn mutating_policy(object: &Object, _old: Option<&Object>) -> Faults {
    check_both(object, POLICY, MUTATING_POLICY)
}

fn check_both(object: &Object, common: Table, own: Table) -> Faults {
    let mut faults = table::check(object, common);
    faults.extend(table::check(object, own));
    faults
}

/// A deletion has no object to mutate. Kubernetes reports this without the indexes.
fn mutable_operations(rules: &At<'_>, faults: &mut Faults) {
    const MUTABLE: Rule = OneOf(&["*", "CONNECT", "CREATE", "UPDATE"]);
    let reported = rules.field("operations");
    for rule in rules.items() {
        for operation in rule.field("operations").items() {
            table::value(&reported.holding(operation.value), &[MUTABLE], faults);
        }
    }
}

/// Each mutation has the field of its `patchType`, and not the other one.
fn mutations(list: &At<'_>, faults: &mut Faults) {
    const PATCH_TYPE: &[Rule] = &[Required, OneOf(&["ApplyConfiguration", "JSONPatch"])];
    if list.is_empty() {
        faults.push(list.required("mutations must contain at least one item"));
    }
    for mutation in list.items() {
        let patch_type = mutation.field("patchType");
        table::value(&patch_type, PATCH_TYPE, faults);
        let names = match patch_type.text() {
            "ApplyConfiguration" => ["applyConfiguration", "jsonPatch"],
            "JSONPatch" => ["jsonPatch", "applyConfiguration"],
            _ => continue,
        };
        let [own, other] = names.map(|name| mutation.field(name));
        let when = format!("be specified when patchType is {}", patch_type.text());
        if own.is_set() {
            table::value(&own.field("expression"), &[Required, EXPRESSION], faults);
        } else {
            faults.push(own.required(&format!("must {when}")));
        }
        if other.is_set() {
            faults.push(other.invalid(format!("must not {when}")));
        }
    }
}

fn group_version(text: &str) -> Result<(), NameError> {
    let (group, version) = text.split_once('/').unwrap_or(("", text));
    if !group.is_empty() {
        check_dns_subdomain(group)?;
    }
    check_dns_1035_label(version)
}

fn variable_name(name: &str) -> Result<(), NameError> {
    const RESERVED: &str = "true false null in as break const continue else for function if import \
        let loop package namespace return var void while";
    formats::identifier(name)?;
    formats::follows(RESERVED.split(' ').all(|word| word != name), name, "is reserved in CEL")
}

fn one_line(message: &str) -> Result<(), NameError> {
    formats::not_blank(message)?;
    formats::follows(
        !message.trim().contains(['\n', '\r']),
        message,
        "must not contain line breaks",
    )
}

/// What the bindings of validating and mutating policies have in common.
const BINDING: Table = &[
    ("spec.policyName", &[Required, SUBDOMAIN]),
    ("spec.paramRef?", &[With(one_parameter)]),
    ("spec.paramRef.name", &[SEGMENT]),
    ("spec.paramRef.selector", &[LABEL_SELECTOR]),
    ("spec.paramRef?.parameterNotFoundAction", &[Required, OneOf(&["Allow", "Deny"])]),
    ("spec.matchResources", &[SELECTION]),
];

const VALIDATING_BINDING: Table = &[
    ("spec.validationActions", &[Required, Distinct(&[]), With(deny_or_warn)]),
    ("spec.validationActions[]", &[OneOf(&["Audit", "Deny", "Warn"])]),
];

pub(crate) fn admission_policy_binding(object: &Object, _old: Option<&Object>) -> Faults {
    check_both(object, BINDING, VALIDATING_BINDING)
}

const MUTATING_BINDING: Table =
    &[("spec.matchResources.resourceRules", &[With(mutable_operations)])];

pub(crate) fn mutating_policy_binding(object: &Object, _old: Option<&Object>) -> Faults {
    check_both(object, BINDING, MUTATING_BINDING)
}

fn one_parameter(reference: &At<'_>, faults: &mut Faults) {
    let (name, selector) = (reference.field("name"), reference.field("selector"));
    match (name.is_empty(), selector.is_set()) {
        (true, false) => {
            faults.push(reference.required("one of name or selector must be specified"));
        }
        (false, true) => {
            for at in [name, selector] {
                faults.push(at.forbidden("name and selector are mutually exclusive"));
            }
        }
        _ => {}
    }
}

fn deny_or_warn(actions: &At<'_>, faults: &mut Faults) {
    let given = table::texts(actions);
    if given.contains(&"Deny") && given.contains(&"Warn") {
        faults.push(actions.invalid("must not contain both Deny and Warn"));
    }
}

const API_SERVICE: Table = &[
    ("spec.group", &[Optional, SUBDOMAIN]),
    ("spec.version", &[DNS_1035_LABEL]),
    ("spec.groupPriorityMinimum", &[Between(1, 20_000)]),
    ("spec.versionPriority", &[Between(1, 1000)]),
    ("spec.service?.namespace", &[Required]),
    ("spec.service?.name", &[Required]),
    ("spec.service?.port?", &[PORT]),
    ("status.conditions[].status", &[OneOf(&["True", "False", "Unknown"])]),
];

pub(crate) fn api_service(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, API_SERVICE);
    let spec = At::top(object, "spec");
    let (version, group) = (spec.field("version").text(), spec.field("group"));
    let name = format!("{version}.{}", group.text());
    if object.metadata.name != name {
        let message = format!("must be `spec.version+\".\"+spec.group`: {name:?}");
        faults.push(FieldError::invalid("metadata.name", message));
    }
    if group.is_empty() && version != "v1" {
        faults.push(group.required("only v1 may have an empty group"));
    }
    let (bundle, insecure) = (spec.field("caBundle"), spec.field("insecureSkipTLSVerify"));
    if !spec.field("service").is_set() {
        let given = [bundle, insecure].into_iter().filter(|at| !at.is_empty());
        faults.extend(given.map(|at| at.invalid("may not be set for a local APIService")));
    } else if !bundle.is_empty() && !insecure.is_empty() {
        faults.push(insecure.invalid("may not be true if caBundle is present"));
    }
    faults
}

#[cfg(test)]
mod tests {
    use crate::validate::tests::faults;
    use serde_json::{Value, json};

    fn paths(kind: &str, body: Value) -> Vec<String> {
        let mut object = json!({ "apiVersion": "admissionregistration.k8s.io/v1", "kind": kind,
            "metadata": { "name": "a" } });
        object.as_object_mut().unwrap().extend(body.as_object().unwrap().clone());
        faults(object, None).into_iter().map(|fault| fault.path).collect()
    }

    #[test]
    fn webhook_configurations_are_validated() {
        let hooks = |name: &str, value: Value| {
            let rule = json!({ "operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"],
                "resources": ["pods"] });
            let mut hook = json!({ "name": "a.example.com", "sideEffects": "None", "rules": [rule],
                "admissionReviewVersions": ["v1"], "clientConfig": { "url": "https://a.example.com/x" } });
            hook[name] = value;
            let body = json!({ "webhooks": [hook] });
            let both = ["MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"];
            let [one, other] = both.map(|kind| paths(kind, body.clone()));
            assert_eq!(one, other);
            one
        };
        let rules = |resources: [&str; 2]| {
            let rule = json!({ "operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"],
                "resources": resources });
            hooks("rules", json!([rule]))
        };
        assert_eq!(rules(["*", "pods/exec"]), [""; 0], "as in Gatekeeper");
        assert_eq!(rules(["*", "pods"]), ["webhooks[0].rules[0].resources"]);
        let service = json!({ "service": { "namespace": "a", "name": "b", "path": "/c" } });
        assert_eq!(hooks("clientConfig", service.clone()), [""; 0]);
        let mut both = service;
        both["url"] = json!("https://a.example.com");
        for (name, value, path) in [
            ("name", json!("short"), "name"),
            ("sideEffects", json!("Some"), "sideEffects"),
            ("timeoutSeconds", json!(31), "timeoutSeconds"),
            ("admissionReviewVersions", json!(["v2"]), "admissionReviewVersions"),
            ("clientConfig", both, "clientConfig"),
            ("clientConfig", json!({ "url": "http://a.example.com" }), "clientConfig.url"),
            (
                "rules",
                json!([{ "operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"] }]),
                "rules[0].resources",
            ),
        ] {
            assert_eq!(hooks(name, value), [format!("webhooks[0].{path}")]);
        }
    }

    #[test]
    fn mutating_policies_are_validated() {
        let matched = |operation: &str| {
            json!({ "resourceRules": [{ "operations": [operation], "apiGroups": [""], "apiVersions": ["v1"],
                "resources": ["pods"] }] })
        };
        let patch = json!({ "expression": "Object{}" });
        let policy = |name: &str, value: Value| {
            let mut spec = json!({ "matchConstraints": matched("CREATE"), "reinvocationPolicy": "Never",
                "mutations": [{ "patchType": "ApplyConfiguration", "applyConfiguration": patch }] });
            spec[name] = value;
            paths("MutatingAdmissionPolicy", json!({ "spec": spec }))
        };
        assert_eq!(policy("matchConstraints", matched("*")), [""; 0]);
        for (name, value, path) in [
            ("matchConstraints", matched("DELETE"), ".resourceRules.operations"),
            ("reinvocationPolicy", json!(""), ""),
            ("failurePolicy", json!("Retry"), ""),
            ("mutations", json!([]), ""),
            ("mutations", json!([{ "patchType": "Merge" }]), "[0].patchType"),
            (
                "mutations",
                json!([{ "patchType": "JSONPatch", "jsonPatch": {} }]),
                "[0].jsonPatch.expression",
            ),
        ] {
            assert_eq!(policy(name, value), [format!("spec.{name}{path}")]);
        }
        let crossed = json!([{ "patchType": "JSONPatch", "applyConfiguration": patch }]);
        let both = ["spec.mutations[0].jsonPatch", "spec.mutations[0].applyConfiguration"];
        assert_eq!(policy("mutations", crossed), both);
        let binding = |operation: &str| {
            let spec = json!({ "policyName": "a", "matchResources": matched(operation) });
            paths("MutatingAdmissionPolicyBinding", json!({ "spec": spec }))
        };
        assert_eq!(binding("UPDATE"), [""; 0]);
        assert_eq!(binding("DELETE"), ["spec.matchResources.resourceRules.operations"]);
    }

    #[test]
    fn admission_policies_are_validated() {
        let rule = json!({ "operations": ["*"], "apiGroups": ["apps"], "apiVersions": ["v1"],
            "resources": ["deployments"] });
        let good = json!({ "matchConstraints": { "resourceRules": [rule] },
            "validations": [{ "expression": "object.spec.replicas <= 5" }] });
        let kind = "ValidatingAdmissionPolicy";
        assert_eq!(paths(kind, json!({ "spec": good })), [""; 0]);
        let mut idle = good;
        idle["validations"] = json!([]);
        let missing = ["spec.validations", "spec.auditAnnotations"];
        assert_eq!(paths(kind, json!({ "spec": idle })), missing);
        let binding = |actions: Value| {
            let spec = json!({ "policyName": "a", "validationActions": actions });
            paths("ValidatingAdmissionPolicyBinding", json!({ "spec": spec }))
        };
        assert_eq!(binding(json!(["Deny", "Audit"])), [""; 0]);
        assert_eq!(binding(json!(["Deny", "Warn"])), ["spec.validationActions"]);
    }
}
