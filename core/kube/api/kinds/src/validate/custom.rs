//! Validates CustomResourceDefinitions, except for their schemas: see [`custom::schema_faults`].
//!
//! What all versions have in common, Kubernetes reports once, as if it were a field of the spec.

use super::admission::{REVIEW_VERSIONS, client};
use super::common::{DNS_1035_LABEL, has_certificate};
use super::table::Rule::{As, AtMost, Fields, Forbidden, OneOf, Optional, Required, Text, With};
use super::table::{self, Rule, Table};
use super::{Faults, formats};
use crate::json::At;
use quorate_resources::{FieldError, Object, custom, field};
use quorate_types::name::{NameError, check_dns_subdomain};
use serde_json::Value;
use std::collections::BTreeSet;

/// The annotation that definitions in the groups of the Kubernetes project need.
const APPROVAL: &str = "api-approved.kubernetes.io";

const DEFINITION: Table = &[
    ("spec.group", &[Required, Text(group)]),
    ("spec.scope", &[Required, OneOf(&["Cluster", "Namespaced"])]),
    ("spec.names.plural", &[Required, DNS_1035_LABEL]),
    ("spec.names.singular", &[Required, DNS_1035_LABEL]),
    ("spec.names.kind", &[Required, Text(formats::kind)]),
    ("spec.names.listKind", &[Required, Text(formats::kind)]),
    ("spec.names.shortNames[]", &[DNS_1035_LABEL]),
    ("spec.names.categories[]", &[DNS_1035_LABEL]),
    ("spec.versions[].name", &[DNS_1035_LABEL]),
    ("spec.versions[].schema.openAPIV3Schema", &[With(present)]),
    ("spec.versions[].deprecationWarning?", &[Required, AtMost(256), Text(printable)]),
    ("spec.versions", &[With(versions)]),
    ("spec.conversion?.strategy", &[Required, OneOf(&["None", "Webhook"])]),
    ("spec.conversion", &[With(conversion)]),
    (
        "spec.preserveUnknownFields",
        &[Optional, Forbidden("set x-kubernetes-preserve-unknown-fields in the schemas instead")],
    ),
    ("status.storedVersions", &[Required]),
];

const COLUMN_FORMATS: &[&str] =
    &["byte", "date", "date-time", "double", "float", "int32", "int64", "password"];
const COLUMN: Table = &[
    ("name", &[Required]),
    ("type", &[Required, OneOf(&["boolean", "date", "integer", "number", "string"])]),
    ("format", &[Optional, OneOf(COLUMN_FORMATS)]),
    ("jsonPath", &[As("JSONPath"), Required, Text(|path| under(path, &["."]))]),
];
const SUBRESOURCES: Table = &[
    ("scale?.specReplicasPath", &[Required, Text(|path| under(path, &[".spec."]))]),
    ("scale?.statusReplicasPath", &[Required, Text(|path| under(path, &[".status."]))]),
    ("scale.labelSelectorPath", &[Optional, Text(|path| under(path, &[".spec.", ".status."]))]),
];

pub(crate) fn definition(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, DEFINITION);
    faults.extend(custom::schema_faults(object));
    names(object, &mut faults);
    stored_versions(object, &mut faults);
    approval(object, &mut faults);
    table::unchanged(object, old, &["spec.group", "spec.names.plural"], &mut faults);
    // Until a kind is served, a conflict of its names can be resolved.
    let served = old.filter(|old| custom::is_accepted(old));
    table::unchanged(object, served, &["spec.scope", "spec.names.kind"], &mut faults);
    let path = "spec.conversion.webhook.clientConfig.caBundle";
    let is_usable = |bundle: At<'_>| bundle.is_empty() || has_certificate(&bundle);
    if old.is_some_and(|old| is_usable(table::at(old, path))) && !is_usable(table::at(object, path))
    {
        let path = "spec.conversion.webhookClientConfig.caBundle";
        faults.push(FieldError::invalid(path, "must contain certificates in PEM format"));
    }
    faults
}

fn group(text: &str) -> Result<(), NameError> {
    check_dns_subdomain(text)?;
    formats::follows(text.contains('.'), text, "should be a domain with at least one dot")
}

fn printable(text: &str) -> Result<(), NameError> {
    formats::follows(
        !text.contains(char::is_control),
        text,
        "must only contain printable characters",
    )
}

fn under(path: &str, starts: &[&str]) -> Result<(), NameError> {
    let rule = match starts {
        ["."] => "must be a simple JSON path that starts with '.'",
        [".spec."] => "should be a JSON path under .spec",
        [".status."] => "should be a JSON path under .status",
        _ => "should be a JSON path under either .spec or .status",
    };
    formats::follows(starts.iter().any(|start| path.starts_with(start)), path, rule)
}

fn present(at: &At<'_>, faults: &mut Faults) {
    if !at.is_set() {
        faults.push(at.required("schemas are required"));
    }
}

fn names(object: &Object, faults: &mut Faults) {
    let text = |path: &str| table::at(object, path).text();
    let name = format!("{}.{}", text("spec.names.plural"), text("spec.group"));
    if object.metadata.name != name {
        let message = format!("must be spec.names.plural+\".\"+spec.group, which is {name:?}");
        faults.push(FieldError::invalid("metadata.name", message));
    }
    let list = table::at(object, "spec.names.listKind");
    if !list.is_empty() && list.text() == text("spec.names.kind") {
        faults.push(list.invalid("kind and listKind may not be the same"));
    }
}

fn versions(list: &At<'_>, faults: &mut Faults) {
    let all: Vec<At<'_>> = list.items().collect();
    let names: BTreeSet<&str> = all.iter().map(|version| version.field("name").text()).collect();
    if names.len() < all.len() {
        faults.push(list.invalid("must contain unique version names"));
    }
    if all.iter().filter(|version| version.value["storage"] == true).count() != 1 {
        faults.push(list.invalid("must have exactly one version marked as storage version"));
    }
    if let Some(first) = all.first() {
        let name = table::renamed(&first.field("name"), "spec.version");
        table::value(&name, &[Optional, DNS_1035_LABEL], faults);
    }
    for version in all.iter().filter(|version| version.field("deprecated").is_empty()) {
        let rule = Forbidden("can only be set for deprecated versions");
        table::value(&version.field("deprecationWarning"), &[rule], faults);
    }
    for (_, subresources) in shared(&all, "subresources") {
        table::fields(&subresources, SUBRESOURCES, faults);
    }
    for (_, columns) in shared(&all, "additionalPrinterColumns") {
        table::fields(&columns, &[("[]", &[Fields(COLUMN)])], faults);
    }
    let same_place = is_common(&all, "schema") == is_common(&all, "selectableFields");
    for (version, fields) in shared(&all, "selectableFields").filter(|(_, at)| !at.is_empty()) {
        match &version["schema"]["openAPIV3Schema"] {
            schema if schema.is_object() && same_place => selectable(&fields, schema, faults),
            _ => faults.push(fields.invalid(
                "needs a schema, and must differ between versions if and only if the schemas do",
            )),
        }
    }
}

fn is_common(versions: &[At<'_>], name: &str) -> bool {
    versions.windows(2).all(|pair| pair[0].value[name] == pair[1].value[name])
}

/// Each version with one of its fields; only the first if that is the same in all.
fn shared<'a, 'v>(
    versions: &'a [At<'v>],
    name: &'a str,
) -> impl Iterator<Item = (&'v Value, At<'v>)> + use<'a, 'v> {
    let is_common = is_common(versions, name);
    versions.iter().take(if is_common { 1 } else { versions.len() }).map(move |version| {
        let at = version.field(name);
        (version.value, if is_common { table::renamed(&at, format!("spec.{name}")) } else { at })
    })
}

fn selectable(fields: &At<'_>, schema: &Value, faults: &mut Faults) {
    let mut valid = Vec::new();
    for path in fields.items().map(|field| field.field("jsonPath")) {
        let names = path.text().strip_prefix('.').filter(|it| !it.contains(['[', ']']));
        let found = names.and_then(|names| {
            names.split('.').try_fold(schema, |schema, name| match schema.get("properties") {
                Some(properties) => properties.get(name),
                None => schema.get("additionalProperties").filter(|_| !name.is_empty()),
            })
        });
        let Some(found) = found else {
            faults.push(path.invalid(format!("{:?} must be the path of a field", path.text())));
            continue;
        };
        if path.text().split('.').nth(1) == Some("metadata") {
            faults.push(path.invalid("must not point to fields in metadata"));
        } else if !matches!(found["type"].as_str(), Some("string" | "boolean" | "integer")) {
            faults.push(path.invalid("must point to a field of type string, boolean or integer"));
        }
        valid.push((path.value.to_string(), path));
    }
    table::value(fields, &[AtMost(8)], faults);
    table::no_repeats(valid.into_iter(), faults);
}

const NO_WEBHOOK: Rule = Forbidden("should not be set when strategy is not set to Webhook");
const WITHOUT_WEBHOOK: Table = &[
    ("webhook.clientConfig", &[As("webhookClientConfig"), NO_WEBHOOK]),
    ("webhook.conversionReviewVersions", &[As("conversionReviewVersions"), Optional, NO_WEBHOOK]),
];
const WITH_WEBHOOK: Table = &[
    ("webhook.clientConfig", &[As("webhookClientConfig"), With(client)]),
    (
        "webhook.conversionReviewVersions",
        &[As("conversionReviewVersions"), Fields(&[("", REVIEW_VERSIONS)])],
    ),
];

fn conversion(at: &At<'_>, faults: &mut Faults) {
    let rules = if at.value["strategy"] == "Webhook" { WITH_WEBHOOK } else { WITHOUT_WEBHOOK };
    table::fields(at, rules, faults);
}

fn stored_versions(object: &Object, faults: &mut Faults) {
    let (list, versions) =
        (table::at(object, "status.storedVersions"), table::at(object, "spec.versions"));
    let mut stored = BTreeSet::from_iter(table::texts(&list));
    for version in versions.items() {
        let name = version.field("name").text();
        if !stored.remove(name) && version.value["storage"] == true {
            faults.push(list.invalid(format!("must have the storage version {name}")));
        }
    }
    for version in list.items().filter(|version| stored.contains(version.text())) {
        faults.push(version.invalid(format!("{:?} must appear in spec.versions", version.text())));
    }
}

fn approval(object: &Object, faults: &mut Faults) {
    let group = format!(".{}", table::at(object, "spec.group").text());
    if !group.ends_with(".k8s.io") && !group.ends_with(".kubernetes.io") {
        return;
    }
    let given = object.metadata.annotations.get(APPROVAL).map_or("", String::as_str);
    let is_url = given.split_once("://").is_some_and(|(a, b)| !a.is_empty() && !b.is_empty());
    if !is_url && !given.starts_with("unapproved") {
        let message = "protected groups must have an approval annotation: either a URL, or a \
            reason that starts with \"unapproved\"";
        faults.push(FieldError::required(field::child("metadata.annotations", APPROVAL), message));
    }
}
