//! Validates the kinds of dynamic resource allocation.

use super::common::{CONDITIONS, DNS_LABEL, LABELS, NODE_SELECTOR, SUBDOMAIN};
use super::table::Rule::{
    AtLeast, AtMost, Distinct, Fields, Forbidden, If, Keys, OneOf, Optional, Required, Text,
    Unique, With,
};
use super::table::{self, Rule, Table};
use super::{Faults, fixed, formats, same_spec};
use crate::json::{At, same};
use quorate_resources::Object;
use quorate_types::name::{NameError, check_dns_subdomain};
use std::collections::BTreeSet;

/// The most bytes of an expression, and of a driver's parameters.
const MAX_BYTES: usize = 10 * 1024;

const DRIVER: &[Rule] = &[Required, Text(formats::driver)];
const POOL: &[Rule] = &[Required, AtMost(253), Text(pool_name)];
const SELECTORS: &[Rule] = &[AtMost(32), Fields(&[("[]", &[With(selector)])])];
const CONFIGURATIONS: &[Rule] = &[AtMost(32), Fields(&[("[]", &[With(configuration)])])];

pub(crate) fn device_class(object: &Object, _old: Option<&Object>) -> Faults {
    table::check(object, &[("spec.selectors", SELECTORS), ("spec.config", CONFIGURATIONS)])
}

fn selector(selector: &At<'_>, faults: &mut Faults) {
    let cel = selector.field("cel");
    let expression = cel.field("expression");
    if !cel.is_set() {
        faults.push(cel.required("must be set"));
    } else if expression.is_empty() || expression.text().len() > MAX_BYTES {
        table::value(&expression, &[Required, AtMost(MAX_BYTES)], faults);
    } else if let Some(reason) = quorate_resources::policy::device_selector_fault(expression.text())
    {
        faults.push(expression.invalid(reason));
    }
}

fn configuration(configuration: &At<'_>, faults: &mut Faults) {
    let opaque = configuration.field("opaque");
    if !opaque.is_set() {
        return faults.push(opaque.required("must be set"));
    }
    table::value(&opaque.field("driver"), DRIVER, faults);
    let parameters = opaque.field("parameters");
    if !parameters.value.is_object() || parameters.value.to_string().len() > MAX_BYTES {
        faults.push(
            parameters.invalid(format!("must be a JSON object of at most {MAX_BYTES} bytes")),
        );
    }
}

fn pool_name(name: &str) -> Result<(), NameError> {
    name.split('/').try_for_each(check_dns_subdomain)
}

/// The name of an attribute or a capacity, which may have a domain.
fn attribute_name(name: &str) -> Result<(), NameError> {
    let (domain, id) = name.split_once('/').map_or((None, name), |(domain, id)| (Some(domain), id));
    domain.map_or(Ok(()), formats::driver)?;
    formats::identifier(id)?;
    formats::follows(id.len() <= 32, name, "must have at most 32 characters after the domain")
}

fn full_attribute_name(name: &str) -> Result<(), NameError> {
    attribute_name(name)?;
    formats::follows(name.contains('/'), name, "must include a domain")
}

const EXACT_REQUEST: Rule = Fields(&[
    ("deviceClassName", &[Required, SUBDOMAIN]),
    ("selectors", SELECTORS),
    ("allocationMode", &[OneOf(&["All", "ExactCount"])]),
    ("", &[If("allocationMode", &["ExactCount"]), Fields(&[("count", &[AtLeast(1)])])]),
    (
        "",
        &[
            If("allocationMode", &["All"]),
            Fields(&[(
                "count",
                &[Optional, Forbidden("must not be set when allocationMode is 'All'")],
            )]),
        ],
    ),
]);

const ALTERNATIVES: Table =
    &[("", &[AtMost(8), Unique("name")]), ("[].name", &[DNS_LABEL]), ("[]", &[EXACT_REQUEST])];

const DEVICES: Rule = Fields(&[
    ("requests", &[AtMost(32), Unique("name")]),
    ("requests[].name", &[DNS_LABEL]),
    ("requests[]", &[With(request)]),
    ("constraints", &[AtMost(32)]),
    ("constraints[]", &[With(constraint)]),
    ("config", CONFIGURATIONS),
    ("", &[With(references)]),
]);

fn request(request: &At<'_>, faults: &mut Faults) {
    let (exactly, alternatives) = (request.field("exactly"), request.field("firstAvailable"));
    match (exactly.is_set(), alternatives.is_empty()) {
        (true, true) => table::value(&exactly, &[EXACT_REQUEST], faults),
        (false, false) => table::fields(&alternatives, ALTERNATIVES, faults),
        _ => faults
            .push(request.required("exactly one of `exactly` or `firstAvailable` is required")),
    }
}

fn constraint(constraint: &At<'_>, faults: &mut Faults) {
    let matching = constraint.field("matchAttribute");
    let distinct = constraint.field("distinctAttribute");
    if matching.is_set() && distinct.is_set() {
        let rule = "exactly one of `matchAttribute` or `distinctAttribute` is required";
        faults.push(constraint.invalid(rule));
    }
    let given = if distinct.is_set() { distinct } else { matching };
    table::value(&given, &[Required, Text(full_attribute_name)], faults);
}

/// The names of a claim's requests, and of their alternatives.
fn request_names(devices: &At<'_>) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for request in devices.field("requests").items() {
        let name = request.field("name").text();
        let alternatives = request.field("firstAvailable").items();
        names.extend(alternatives.map(|one| format!("{name}/{}", one.field("name").text())));
        names.insert(name.to_owned());
    }
    names
}

fn reference(at: &At<'_>, names: &BTreeSet<String>, faults: &mut Faults) {
    let is_name =
        at.text().split('/').all(|part| quorate_types::name::check_dns_label(part).is_ok());
    if !is_name || !names.contains(at.text()) {
        faults.push(
            at.invalid(format!("{:?} must be the name of a request in the claim", at.text())),
        );
    }
}

fn references(devices: &At<'_>, faults: &mut Faults) {
    let names = request_names(devices);
    for item in ["constraints", "config"].iter().flat_map(|list| devices.field(list).items()) {
        let requests = item.field("requests");
        table::value(&requests, &[AtMost(32), Distinct(&[])], faults);
        requests.items().for_each(|request| reference(&request, &names, faults));
    }
}

const DEVICE_ID: Rule = Fields(&[("driver", DRIVER), ("pool", POOL), ("device", &[DNS_LABEL])]);

const CLAIM: Table = &[
    ("spec.devices", &[DEVICES]),
    ("status.allocation.devices.results", &[AtMost(32)]),
    ("status.allocation.devices.results[]", &[DEVICE_ID]),
    ("status.allocation.devices.config[].source", &[Required, OneOf(&["FromClaim", "FromClass"])]),
    ("status.allocation.devices.config[]", &[With(configuration)]),
    ("status.allocation.nodeSelector?", &[NODE_SELECTOR]),
    ("status.reservedFor", &[AtMost(256), Unique("uid")]),
    ("status.reservedFor[].resource", &[Required]),
    ("status.reservedFor[].name", &[Required]),
    ("status.reservedFor[].uid", &[Required]),
    ("status.devices[]", &[DEVICE_ID]),
    ("status.devices[].conditions", &[AtMost(8), CONDITIONS]),
];

pub(crate) fn resource_claim(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, CLAIM);
    let (allocation, reserved) =
        (table::at(object, "status.allocation"), table::at(object, "status.reservedFor"));
    let (names, results) = (
        request_names(&table::at(object, "spec.devices")),
        allocation.field("devices").field("results"),
    );
    results.items().for_each(|result| reference(&result.field("request"), &names, &mut faults));
    if !allocation.is_set() && !reserved.is_empty() {
        faults.push(reserved.forbidden("may not be specified when `allocation` is not set"));
    }
    let id =
        |at: &At<'_>| ["driver", "pool", "device"].map(|name| at.field(name).text().to_owned());
    let allocated: BTreeSet<_> = results.items().map(|result| id(&result)).collect();
    for device in
        table::at(object, "status.devices").items().filter(|it| !allocated.contains(&id(it)))
    {
        faults.push(device.invalid("must be an allocated device in the claim"));
    }
    let devices = table::at(object, "status.devices").items();
    table::no_repeats(devices.map(|it| (id(&it).join("/"), it.field("deviceID"))), &mut faults);
    same_spec(object, old, &mut faults);
    if let Some(old) = old {
        let before = table::at(old, "status.allocation");
        if before.is_set() && allocation.is_set() && !same(allocation.value, before.value) {
            faults.push(fixed(&allocation));
        }
    }
    faults
}

const CLAIM_TEMPLATE: Table = &[
    ("spec.metadata.labels", &[LABELS]),
    ("spec.metadata.annotations", &[Keys(formats::qualified_any_case)]),
    ("spec.spec.devices", &[DEVICES]),
];

pub(crate) fn claim_template(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, CLAIM_TEMPLATE);
    same_spec(object, old, &mut faults);
    faults
}

const SLICE: Table = &[
    ("spec.driver", DRIVER),
    ("spec.pool.name", POOL),
    ("spec.pool.generation", &[AtLeast(0)]),
    ("spec.pool.resourceSliceCount", &[AtLeast(1)]),
    ("spec.nodeName?", &[Required, SUBDOMAIN]),
    ("spec.nodeSelector?", &[NODE_SELECTOR]),
    ("spec.nodeSelector.nodeSelectorTerms", &[AtMost(1)]),
    ("spec.allNodes?", &[Required]),
    ("spec", &[With(one_node_selection)]),
    ("spec.devices", &[AtMost(128), Unique("name")]),
    ("spec.devices[].name", &[DNS_LABEL]),
    ("spec.devices[]", &[With(device)]),
];

pub(crate) fn resource_slice(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, SLICE);
    table::unchanged(object, old, &["spec.driver", "spec.pool.name", "spec.nodeName"], &mut faults);
    faults
}

/// Either the slice says which nodes have its devices, or each device does.
fn one_node_selection(spec: &At<'_>, faults: &mut Faults) {
    let per_device = usize::from(spec.field("perDeviceNodeSelection").is_true());
    if node_selections(spec) + per_device != 1 {
        faults.push(spec.required(
            "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required",
        ));
    }
    for device in spec.field("devices").items().filter(|it| node_selections(it) != per_device) {
        faults.push(device.invalid(
            "must have one of `nodeName`, `nodeSelector` or `allNodes` if `perDeviceNodeSelection` is true, and none otherwise",
        ));
    }
}

fn node_selections(at: &At<'_>) -> usize {
    usize::from(!at.field("nodeName").is_empty())
        + usize::from(at.field("nodeSelector").is_set())
        + usize::from(at.field("allNodes").is_true())
}

fn device(device: &At<'_>, faults: &mut Faults) {
    let (attributes, capacity) = (device.field("attributes"), device.field("capacity"));
    let mut count = 0;
    for (name, at) in table::entries(&attributes).chain(table::entries(&capacity)) {
        table::format(&at, name, attribute_name, faults);
        count += 1;
    }
    if count > 32 {
        faults.push(
            device.invalid(format!("must have at most 32 attributes and capacities, has {count}")),
        );
    }
    for (_, attribute) in table::entries(&attributes) {
        if table::entries(&attribute).count() != 1 {
            faults.push(attribute.required("exactly one value must be specified"));
        }
        table::fields(
            &attribute,
            &[("string", &[AtMost(64)]), ("version?", &[AtMost(64), Text(semver)])],
            faults,
        );
    }
}

fn semver(text: &str) -> Result<(), NameError> {
    let numbers: Vec<&str> = text.split(['-', '+']).next().unwrap_or_default().split('.').collect();
    let is_number =
        |digits: &&str| digits.parse::<u64>().is_ok_and(|number| number.to_string() == *digits);
    let ok = numbers.len() == 3
        && numbers.iter().all(is_number)
        && text.split(['.', '+']).all(|part| {
            !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
        });
    formats::follows(ok, text, "must be a semantic version such as 1.2.3")
}
