//! Columns of services and endpoint slices.

use super::text::{at, field, items, labels, or_none};
use super::{AGE, NAME};
use quorate_resources::{Column, Object};
use serde_json::{Value, json};

pub(crate) const COLUMNS: &[Column] = &[
    NAME,
    Column::new("Type", |service, _| json!(at(service, "/spec/type"))),
    Column::new("Cluster-IP", |service, _| json!(or_none(at(service, "/spec/clusterIP")))),
    Column::new("External-IP", |service, _| json!(external(service))),
    Column::new("Port(s)", |service, _| json!(ports(service))),
    AGE,
    Column::new("Selector", |service, _| json!(labels(service, "/spec/selector"))).wide(),
];

pub(crate) const ENDPOINTS: &[Column] =
    &[NAME, Column::new("Endpoints", |object, _| json!(behind(object))), AGE];

/// The ready addresses, combined with each port.
fn behind(endpoints: &Object) -> String {
    let mut texts = Vec::new();
    for subset in items(endpoints, "/subsets") {
        let list = |name: &str| subset[name].as_array().map(Vec::as_slice).unwrap_or_default();
        let ips = || list("addresses").iter().map(|address| field(address, "ip"));
        if list("ports").is_empty() {
            texts.extend(ips().map(str::to_owned));
        }
        for port in list("ports") {
            let whole = |ip: &str| match ip.contains(':') {
                true => format!("[{ip}]:{}", port["port"]),
                false => format!("{ip}:{}", port["port"]),
            };
            texts.extend(ips().map(whole));
        }
    }
    brief(&texts, "<none>")
}

pub(crate) const SLICES: &[Column] = &[
    NAME,
    Column::new("AddressType", |slice, _| json!(at(slice, "/addressType"))),
    Column::new("Ports", |slice, _| {
        let ports = items(slice, "/ports").map(|port| match &port["port"] {
            Value::Number(number) => number.to_string(),
            _ if !field(port, "name").is_empty() => field(port, "name").to_owned(),
            _ => "*".to_owned(),
        });
        json!(brief(&ports.collect::<Vec<_>>(), "<unset>"))
    }),
    Column::new("Endpoints", |slice, _| {
        let addresses = items(slice, "/endpoints").flat_map(|endpoint| {
            endpoint["addresses"].as_array().into_iter().flatten().filter_map(Value::as_str)
        });
        json!(brief(&addresses.map(str::to_owned).collect::<Vec<_>>(), "<unset>"))
    }),
    AGE,
];

/// The first three texts, and how many more there are.
fn brief(texts: &[String], nothing: &str) -> String {
    match texts.len() {
        0 => nothing.to_owned(),
        count if count > 3 => format!("{} + {} more...", texts[..3].join(","), count - 3),
        _ => texts.join(","),
    }
}

fn external(service: &Object) -> String {
    let given: Vec<&str> = items(service, "/spec/externalIPs").filter_map(Value::as_str).collect();
    let balanced = items(service, "/status/loadBalancer/ingress")
        .map(|ingress| (field(ingress, "ip"), field(ingress, "hostname")))
        .map(|(ip, host)| if ip.is_empty() { host } else { ip });
    match at(service, "/spec/type") {
        "ExternalName" => at(service, "/spec/externalName").to_owned(),
        "LoadBalancer" => {
            let all: Vec<&str> = balanced.chain(given).collect();
            if all.is_empty() { "<pending>".to_owned() } else { all.join(",") }
        }
        _ => or_none(&given.join(",")).to_owned(),
    }
}

fn ports(service: &Object) -> String {
    let ports = items(service, "/spec/ports").map(|port| {
        let protocol = field(port, "protocol");
        match &port["nodePort"] {
            Value::Number(node) if node.as_i64() != Some(0) => {
                format!("{}:{node}/{protocol}", port["port"])
            }
            _ => format!("{}/{protocol}", port["port"]),
        }
    });
    or_none(&ports.collect::<Vec<_>>().join(",")).to_owned()
}
