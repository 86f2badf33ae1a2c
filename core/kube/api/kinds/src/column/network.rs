//! Columns of ingresses, their classes, and network policies.

use super::text::{at, class_name, field, items, or_none, selector};
use super::{AGE, NAME};
use quorate_resources::{Column, Object};
use serde_json::{Value, json};

const DEFAULT_CLASS: &str = "ingressclass.kubernetes.io/is-default-class";
/// How many hosts a row shows.
const SHOWN: usize = 3;

pub(crate) const INGRESSES: &[Column] = &[
    NAME,
    Column::new("Class", |ingress, _| json!(or_none(at(ingress, "/spec/ingressClassName")))),
    Column::new("Hosts", |ingress, _| json!(hosts(ingress))),
    Column::new("Address", |ingress, _| json!(addresses(ingress))),
    Column::new("Ports", |ingress, _| {
        let secured = items(ingress, "/spec/tls").next().is_some();
        json!(if secured { "80, 443" } else { "80" })
    }),
    AGE,
];

pub(crate) const CLASSES: &[Column] = &[
    Column { cell: |class, _| class_name(class, DEFAULT_CLASS), ..NAME },
    Column::new("Controller", |class, _| json!(at(class, "/spec/controller"))),
    Column::new("Parameters", |class, _| json!(parameters(class))),
    AGE,
];

pub(crate) const POLICIES: &[Column] = &[
    NAME,
    Column::new("Pod-Selector", |policy, _| json!(selector(policy, "/spec/podSelector"))),
    AGE,
];

fn hosts(ingress: &Object) -> String {
    let mut rules = items(ingress, "/spec/rules").map(|rule| field(rule, "host"));
    let hosts: Vec<&str> = rules.by_ref().filter(|host| !host.is_empty()).take(SHOWN).collect();
    let has_more = hosts.len() == SHOWN && rules.next().is_some();
    let all = items(ingress, "/spec/rules").count();
    match hosts.join(",") {
        hosts if hosts.is_empty() => "*".to_owned(),
        hosts if has_more => format!("{hosts} + {} more...", all - SHOWN),
        hosts => hosts,
    }
}

fn addresses(ingress: &Object) -> String {
    let known = items(ingress, "/status/loadBalancer/ingress");
    let names = known.map(|it| [field(it, "ip"), field(it, "hostname")]);
    let names = names.filter_map(|names| names.into_iter().find(|name| !name.is_empty()));
    names.collect::<Vec<_>>().join(",")
}

fn parameters(class: &Object) -> String {
    let Some(reference) = class.pointer("/spec/parameters").filter(|it| it.is_object()) else {
        return "<none>".to_owned();
    };
    let group = match &reference["apiGroup"] {
        Value::String(group) => format!(".{group}"),
        _ => String::new(),
    };
    format!("{}{group}/{}", field(reference, "kind"), field(reference, "name"))
}
