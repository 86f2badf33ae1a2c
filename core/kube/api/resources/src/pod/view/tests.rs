use super::edit::{self, AmountPlace, Condition};
use super::{
    CommonSecurityContext, ContainerList, Field, PodSpec, PodStatus, PodTemplateSpec, ResourceList,
    spec, status,
};
use crate::Object;
use crate::tests::object;
use k8s_openapi::api::core::v1;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// The sample of a view, from the method, the name and the sample of each of its fields.
pub(super) fn sample_of(fields: &[(&str, &str, Value)]) -> Value {
    for (method, name, _) in fields {
        assert_eq!(method.replace('_', ""), name.to_lowercase(), "{method} reads another field");
    }
    fields.iter().map(|(_, name, sample)| (*name, sample.clone())).collect()
}

/// Decodes a sample as a type of `k8s-openapi`, which refuses a field of another type and drops an unknown one, and
/// encodes it again. Returns what was refused or dropped.
fn mismatches<T: DeserializeOwned + Serialize>(sample: &Value) -> Vec<String> {
    match T::deserialize(sample) {
        Ok(decoded) => lost("", sample, &serde_json::to_value(decoded).unwrap()),
        Err(error) => vec![error.to_string()],
    }
}

/// The paths of what a sample has, and `kept` has not.
fn lost(path: &str, sample: &Value, kept: &Value) -> Vec<String> {
    match (sample, kept) {
        (Value::Object(fields), Value::Object(_)) => fields
            .iter()
            .flat_map(|(name, field)| lost(&format!("{path}/{name}"), field, &kept[name]))
            .collect(),
        (Value::Array(items), Value::Array(_)) => lost(path, &items[0], &kept[0]),
        _ if sample == kept => Vec::new(),
        _ => vec![path.to_owned()],
    }
}

fn pod(body: Value) -> Object {
    object("v1", "Pod", body)
}

#[test]
fn every_declared_field_has_its_name_and_type_in_kubernetes() {
    let common = CommonSecurityContext::sample();
    let found = [
        mismatches::<v1::PodTemplateSpec>(&PodTemplateSpec::sample()),
        mismatches::<v1::PodStatus>(&PodStatus::sample()),
        mismatches::<v1::PodSecurityContext>(&common),
        mismatches::<v1::SecurityContext>(&common),
    ];
    assert_eq!(found.concat(), Vec::<String>::new());
}

#[test]
fn a_slip_in_a_declaration_is_found() {
    let found = |spec: Value| mismatches::<v1::PodTemplateSpec>(&json!({ "spec": spec }));
    assert_eq!(found(json!({ "hostPid": true })), ["/spec/hostPid"]);
    assert_eq!(found(json!({ "volumes": [{ "hostpath": {} }] })), ["/spec/volumes/hostpath"]);
    assert_eq!(
        found(json!({ "securityContext": { "privileged": true } })),
        ["/spec/securityContext/privileged"]
    );
    assert_eq!(found(json!({ "hostPID": 1 })).len(), 1);
    assert_eq!(found(json!({ "volumes": {} })).len(), 1);
}

#[test]
#[should_panic(expected = "host_pid reads another field")]
fn a_method_must_have_the_name_of_its_field() {
    sample_of(&[("host_pid", "hostIPC", json!(true))]);
}

#[test]
fn a_field_that_is_missing_or_has_another_type_is_empty() {
    for body in [json!({}), json!({ "spec": { "containers": 1, "os": [], "hostPID": "true" } })] {
        let pod = pod(body);
        assert_eq!(spec(&pod).all_containers().count(), 0);
        assert!(!spec(&pod).os().is_set());
        assert_eq!(spec(&pod).os().name(), None);
        assert_eq!(spec(&pod).host_pid(), None);
    }
}

#[test]
fn only_succeeded_and_failed_pods_have_ended() {
    let has_ended = |phase: &str| PodStatus::new(&json!({ "phase": phase })).has_ended();
    let phases = ["", "Pending", "Running", "Unknown", "Succeeded", "Failed"];
    assert_eq!(phases.map(has_ended), [false, false, false, false, true, true]);
}

#[test]
fn binding_a_pod_changes_only_its_node() {
    let pending = pod(json!({ "spec": { "hostPID": true } }));
    let mut bound = pending.clone();
    edit::set_node_name(&mut bound, "n1");
    assert_eq!(spec(&bound).bound_node(), Some("n1"));
    assert!(spec(&bound).equals_but_for_node(spec(&pending)));
    assert!(!spec(&bound).equals_but_for_node(PodSpec::new(&json!({ "nodeName": "n1" }))));
}

#[test]
fn a_written_status_is_read_back() {
    let known = json!([{ "type": "PodScheduled", "status": "True" }, { "type": "Ready" }]);
    let mut pod = pod(json!({ "status": { "conditions": known } }));
    edit::set_phase(&mut pod, "Pending");
    edit::set_nominated_node_name(&mut pod, Some("n1"));
    let condition = Condition {
        type_: "PodScheduled",
        status: "False",
        reason: "why",
        message: "words",
        last_transition_time: "when",
    };
    edit::set_condition(&mut pod, condition);
    assert_eq!(status(&pod).phase(), Some("Pending"));
    assert_eq!(status(&pod).nominated_node_name(), Some("n1"));
    assert_eq!(status(&pod).conditions().count(), 2);
    let read = status(&pod).condition("PodScheduled").unwrap();
    assert_eq!(
        [read.status(), read.reason(), read.message(), read.last_transition_time()],
        ["False", "why", "words", "when"].map(Some)
    );
    edit::set_nominated_node_name(&mut pod, None);
    assert_eq!(status(&pod).nominated_node_name(), None);
}

#[test]
fn a_written_amount_is_read_back_at_its_place() {
    for containers in ContainerList::ALL {
        for list in ResourceList::ALL {
            let mut written = PodSpec::sample();
            let place = AmountPlace { containers, index: 0, list, resource: "any key" };
            edit::replace_amount(&mut written, place, &json!("7"));
            let container = PodSpec::new(&written).containers_of(containers).next().unwrap();
            let amounts = container.resources().list(list);
            assert_eq!(*amounts.get("any key"), "7", "{place:?}");

            let mut replaced = PodSpec::sample();
            edit::replace_resources(&mut replaced, containers, 0, amounts);
            let container = PodSpec::new(&replaced).containers_of(containers).next().unwrap();
            assert_eq!(container.resources().requests(), amounts);
            assert!(!container.resources().limits().is_set());
        }
    }
}
