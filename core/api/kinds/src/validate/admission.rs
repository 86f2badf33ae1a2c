//! Validates webhooks and admission policies.

use super::{Faults, chosen, keyed, one_of, port_number, selector, unique};
use crate::json::At;
use quorate_resources::{FieldReason, Object};
use quorate_types::name;

const OPERATIONS: &[&str] = &["*", "CREATE", "UPDATE", "DELETE", "CONNECT"];
/// The allowed timeouts of a webhook, in seconds.
const SECONDS: std::ops::RangeInclusive<i64> = 1..=30;

/// Validates a webhook configuration, validating or mutating.
pub(crate) fn webhooks(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    let hooks = At::top(object, "webhooks");
    for hook in hooks.items() {
        webhook(&hook, &mut faults);
    }
    unique(keyed(&hooks, "name"), &mut faults);
    faults
}

fn webhook(at: &At<'_>, faults: &mut Faults) {
    let label = at.field("name");
    if let Err(error) = name::check_dns_subdomain(label.text()) {
        faults.push(label.invalid(error.to_string()));
    } else if label.text().split('.').count() < 3 {
        faults.push(
            label.invalid("should be a domain with at least three segments separated by dots"),
        );
    }
    one_of(&at.field("failurePolicy"), &["Fail", "Ignore"], faults);
    one_of(&at.field("reinvocationPolicy"), &["IfNeeded", "Never"], faults);
    chosen(&at.field("sideEffects"), &["None", "NoneOnDryRun"], faults);
    let timeout = at.field("timeoutSeconds");
    if timeout.integer().is_some_and(|seconds| !SECONDS.contains(&seconds)) {
        faults.push(timeout.invalid("the timeout value must be between 1 and 30 seconds"));
    }
    let versions = at.field("admissionReviewVersions");
    if !versions.items().any(|version| matches!(version.text(), "v1" | "v1beta1")) {
        faults.push(versions.invalid("must include at least one of v1, v1beta1"));
    }
    client(&at.field("clientConfig"), faults);
    selection(at, faults);
    at.field("rules").items().for_each(|one| rule(&one, faults));
}

/// Validates the address of a webhook.
pub(super) fn client(at: &At<'_>, faults: &mut Faults) {
    let (url, service) = (at.field("url"), at.field("service"));
    if url.is_set() == service.is_set() {
        faults.push(at.required("exactly one of url or service is required"));
    }
    if url.is_set() {
        let rest = url.text().strip_prefix("https://").unwrap_or_default();
        if rest.is_empty() || rest.starts_with('/') {
            faults.push(url.invalid("must begin with https:// and a host"));
        } else if rest.contains(['?', '#', '@']) {
            faults.push(url.invalid("must have neither a user, parameters nor a fragment"));
        }
    }
    if service.is_set() {
        for name in ["name", "namespace"].map(|name| service.field(name)) {
            if name.is_empty() {
                faults.push(name.required("must be set"));
            }
        }
        port_number(&service.field("port"), faults);
        let path = service.field("path");
        if !path.is_empty() && !path.text().starts_with('/') {
            faults.push(path.invalid("must start with a '/'"));
        }
    }
}

/// Validates which requests a webhook or policy applies to.
fn selection(at: &At<'_>, faults: &mut Faults) {
    one_of(&at.field("matchPolicy"), &["Equivalent", "Exact"], faults);
    for name in ["namespaceSelector", "objectSelector"] {
        faults.extend(selector::parse(&at.field(name)).err());
    }
    conditions(&at.field("matchConditions"), faults);
}

fn conditions(at: &At<'_>, faults: &mut Faults) {
    for condition in at.items() {
        expression(&condition.field("expression"), faults);
    }
    unique(keyed(at, "name"), faults);
}

fn rule(at: &At<'_>, faults: &mut Faults) {
    for name in ["operations", "apiGroups", "apiVersions", "resources"] {
        let list = at.field(name);
        // Among resources, `*` does not stand for subresources such as `pods/exec`.
        let is_part = |text: &&str| name == "resources" && text.contains('/');
        let whole: Vec<&str> = list.items().map(|it| it.text()).filter(|it| !is_part(it)).collect();
        if list.items().next().is_none() {
            faults.push(list.required("must have at least one item"));
        } else if whole.len() > 1 && whole.contains(&"*") {
            faults.push(list.invalid("if '*' is present, must not specify other items"));
        }
    }
    at.field("operations").items().for_each(|one| one_of(&one, OPERATIONS, faults));
    one_of(&at.field("scope"), &["*", "Cluster", "Namespaced"], faults);
}

fn expression(at: &At<'_>, faults: &mut Faults) {
    if at.text().trim().is_empty() {
        faults.push(at.required("must be set"));
    } else if let Some(reason) = quorate_resources::custom::expression_fault(at.text()) {
        faults.push(at.invalid(reason));
    }
}

pub(crate) fn admission_policy(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    let spec = At::top(object, "spec");
    one_of(&spec.field("failurePolicy"), &["Fail", "Ignore"], &mut faults);
    let constraints = spec.field("matchConstraints");
    if constraints.field("resourceRules").is_empty() {
        faults.push(constraints.field("resourceRules").required("must have at least one rule"));
    }
    resources(&constraints, &mut faults);
    conditions(&spec.field("matchConditions"), &mut faults);
    for variable in spec.field("variables").items() {
        expression(&variable.field("expression"), &mut faults);
    }
    unique(keyed(&spec.field("variables"), "name"), &mut faults);
    let validations = spec.field("validations");
    if validations.is_empty() && spec.field("auditAnnotations").is_empty() {
        faults.push(
            validations.required("validations or auditAnnotations must contain at least one item"),
        );
    }
    for validation in validations.items() {
        expression(&validation.field("expression"), &mut faults);
        let message = validation.field("messageExpression");
        if !message.is_empty() {
            expression(&message, &mut faults);
        }
        let reasons = ["Forbidden", "Invalid", "RequestEntityTooLarge", "Unauthorized"];
        one_of(&validation.field("reason"), &reasons, &mut faults);
    }
    faults
}

fn resources(at: &At<'_>, faults: &mut Faults) {
    selection(at, faults);
    for list in ["resourceRules", "excludeResourceRules"] {
        at.field(list).items().for_each(|one| rule(&one, faults));
    }
}

pub(crate) fn admission_policy_binding(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    let spec = At::top(object, "spec");
    if spec.field("policyName").is_empty() {
        faults.push(spec.field("policyName").required("must be set"));
    }
    let actions = spec.field("validationActions");
    if actions.is_empty() {
        faults.push(actions.required("at least one validation action is required"));
    }
    let mut names = Vec::new();
    for action in actions.items() {
        one_of(&action, &["Audit", "Deny", "Warn"], &mut faults);
        names.push((action.clone(), action.text().to_owned()));
    }
    if ["Deny", "Warn"].iter().all(|name| names.iter().any(|(_, own)| own == name)) {
        faults.push(actions.invalid("must not contain both Deny and Warn"));
    }
    unique(names.into_iter(), &mut faults);
    resources(&spec.field("matchResources"), &mut faults);
    let reference = spec.field("paramRef");
    if reference.is_set() {
        if reference.field("name").is_empty() != reference.field("selector").is_set() {
            let message = "must have either a name or a selector";
            faults.push(reference.fault(FieldReason::Required, message));
        }
        chosen(&reference.field("parameterNotFoundAction"), &["Allow", "Deny"], &mut faults);
    }
    faults
}

pub(crate) fn api_service(object: &Object, _old: Option<&Object>) -> Faults {
    let spec = At::top(object, "spec");
    let name = format!("{}.{}", spec.field("version").text(), spec.field("group").text());
    if object.metadata.name == name.trim_end_matches('.') || object.metadata.name == name {
        return Faults::new();
    }
    let message = format!("must be `spec.version+\".\"+spec.group`: {name:?}");
    vec![quorate_resources::FieldError::invalid("metadata.name", message)]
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
    fn admission_policies_are_validated() {
        let rule = json!({ "operations": ["*"], "apiGroups": ["apps"], "apiVersions": ["v1"],
            "resources": ["deployments"] });
        let good = json!({ "matchConstraints": { "resourceRules": [rule] },
            "validations": [{ "expression": "object.spec.replicas <= 5" }] });
        let kind = "ValidatingAdmissionPolicy";
        assert_eq!(paths(kind, json!({ "spec": good })), [""; 0]);
        let mut idle = good;
        idle["validations"] = json!([]);
        assert_eq!(paths(kind, json!({ "spec": idle })), ["spec.validations"]);
        let binding = |actions: Value| {
            let spec = json!({ "policyName": "a", "validationActions": actions });
            paths("ValidatingAdmissionPolicyBinding", json!({ "spec": spec }))
        };
        assert_eq!(binding(json!(["Deny", "Audit"])), [""; 0]);
        assert_eq!(binding(json!(["Deny", "Warn"])), ["spec.validationActions"]);
    }
}
