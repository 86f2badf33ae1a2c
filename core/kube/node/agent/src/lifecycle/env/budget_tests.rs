//! The budget of variables, commands and arguments.

use super::tests::resolve_first;
use super::*;
use serde_json::{Value, json};
use std::cell::Cell;

/// Every ConfigMap and Secret has one value of 1 MiB. There are 1,000 variables of Services.
#[derive(Default)]
struct Large {
    reads: Cell<usize>,
}

impl Sources for Large {
    fn config_map(&self, _: &str) -> Option<Data> {
        self.reads.set(self.reads.get() + 1);
        Some(Data::from([("key".to_owned(), vec![b'x'; 1 << 20])]))
    }

    fn secret(&self, name: &str) -> Option<Data> {
        self.config_map(name)
    }

    fn service_variables(&self, links: bool) -> Vec<(String, String)> {
        let count = if links { 1000 } else { 1 };
        (0..count).map(|at| (format!("S{at}_SERVICE_HOST"), "10.0.0.7".to_owned())).collect()
    }
}

/// Resolves a container in a pod of `count` containers.
fn resolved(mut container: Value, count: usize, sources: &Large) -> Result<Resolved, EnvError> {
    container["name"] = "main".into();
    let others = (1..count).map(|at| json!({"name": format!("c{at}")}));
    let containers: Vec<Value> = [container].into_iter().chain(others).collect();
    let metadata = json!({"annotations": {"long": "x".repeat(200_000)}});
    resolve_first(json!({"metadata": metadata, "spec": {"containers": containers}}), sources)
}

fn big() -> Value {
    json!({"name": "BIG", "valueFrom": {"secretKeyRef": {"name": "big", "key": "key"}}})
}

#[test]
fn every_way_to_grow_ends_at_the_budget() {
    let many = |item: &dyn Fn(usize) -> Value| (0..2000).map(item).collect::<Vec<_>>();
    let doubling = many(&|at| match at {
        0 => json!({"name": "V0", "value": "0123456789abcdef"}),
        _ => json!({"name": format!("V{at}"), "value": format!("$(V{})", at - 1).repeat(2)}),
    });
    let prefixes = many(&|at| json!({"prefix": format!("P{at}"), "configMapRef": {"name": "big"}}));
    let field = json!({"fieldRef": {"fieldPath": "metadata.annotations['long']"}});
    let repeated = "$(BIG)".repeat(100_000);
    for (container, wanted) in [
        (json!({"env": doubling}), "env \"V17\""),
        (json!({"envFrom": prefixes}), "envFrom[3]"),
        (json!({"env": many(&|_| big())}), "env \"BIG\""),
        (json!({"env": many(&|_| json!({"name": "A", "valueFrom": field}))}), "env \"A\""),
        (json!({"env": [big()], "command": [repeated]}), "command[0]"),
        (json!({"env": [big()], "args": many(&|_| json!("$(BIG)"))}), "args[2]"),
    ] {
        let sources = Large::default();
        let error = resolved(container, 1, &sources).unwrap_err();
        assert_eq!(error.field, wanted);
        assert!(error.reason.contains("more than 4194304 bytes"), "{error}");
        assert!(sources.reads.get() <= 4, "{wanted}: it stops at once");
    }
}

#[test]
fn the_containers_of_a_pod_share_its_budget() {
    let of = |count| resolved(json!({"env": [big()]}), count, &Large::default());
    assert_eq!(of(15).unwrap().env.last().unwrap().1.len(), 1 << 20);
    let error = of(16).unwrap_err();
    assert!(error.reason.contains("1048576 bytes, this container's share"), "{error}");
}

#[test]
fn variables_of_services_give_way_to_a_small_share() {
    let of = |count| resolved(json!({}), count, &Large::default()).unwrap().env.len();
    assert_eq!((of(1), of(256)), (1000, 1));
}

#[test]
fn references_that_are_never_closed_stay_as_they_are() {
    // A search for the end of each would read a terabyte.
    let text = format!("$(A){}", "$(".repeat(1 << 20));
    assert_eq!(expand(&text, |_| Some("")), text[4..]);
}
