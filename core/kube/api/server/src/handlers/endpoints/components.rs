//! `componentstatuses`, which `kubectl get cs` shows: the components of the control plane. They run in one program
//! here, so all of them are as healthy as its store.

use crate::handlers::Call;
use crate::handlers::endpoints::health::is_ready;
use crate::protocol::media::Form;
use crate::protocol::request::targets::COMPONENT_KIND;
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use hyper::Method;
use quorate_resources::{Error, GroupKind, ObjectKey};
use serde_json::{Value, json};

const NAMES: [&str; 3] = ["scheduler", "controller-manager", "etcd-0"];
const COLUMNS: [&str; 4] = ["Name", "Status", "Message", "Error"];

/// Responds with all components, or with one.
pub(crate) async fn answer(
    served: &Served,
    call: &Call,
    name: Option<&str>,
) -> Result<Reply, Failure> {
    if call.method != Method::GET || call.query.flag("watch")? {
        return Err(Failure::NoSuchVerb);
    }
    let chosen = NAMES.iter().filter(|own| name.is_none_or(|name| name == **own));
    let chosen: Vec<&str> = chosen.copied().collect();
    if let (Some(name), []) = (name, &chosen[..]) {
        let (kind, key) = (GroupKind::new("", COMPONENT_KIND), ObjectKey::cluster(name));
        return Err(Error::NotFound { kind, key }.into());
    }
    let is_well = is_ready(served, call).await;
    let answer = match call.accepted.form {
        Form::Table(version) => table(&chosen, is_well, version),
        _ if name.is_some() => object(chosen[0], is_well),
        _ => {
            let items: Vec<Value> = chosen.iter().map(|name| object(name, is_well)).collect();
            json!({ "kind": format!("{COMPONENT_KIND}List"), "apiVersion": "v1", "metadata": {}, "items": items })
        }
    };
    let reply = reply::value(200, &answer, call.accepted.encoding);
    Ok(reply::warn(reply, &[format!("v1 {COMPONENT_KIND} is deprecated in v1.19+")]))
}

/// Status, message and error.
fn words(is_well: bool) -> [&'static str; 3] {
    if is_well { ["Healthy", "ok", ""] } else { ["Unhealthy", "", "the store does not respond"] }
}

fn object(name: &str, is_well: bool) -> Value {
    let [_, message, error] = words(is_well);
    json!({ "kind": COMPONENT_KIND, "apiVersion": "v1", "metadata": { "name": name }, "conditions": [{
        "type": "Healthy", "status": if is_well { "True" } else { "False" },
        "message": message, "error": error }] })
}

fn table(names: &[&str], is_well: bool, version: &str) -> Value {
    let [status, message, error] = words(is_well);
    let version = format!("meta.k8s.io/{version}");
    let column = |name: &&str| {
        json!({ "name": name, "type": "string", "format": if *name == "Name" { "name" } else { "" },
            "description": "", "priority": 0 })
    };
    let row = |name: &&str| {
        json!({ "cells": [name, status, message, error], "object": {
            "kind": "PartialObjectMetadata", "apiVersion": version, "metadata": { "name": name } } })
    };
    json!({ "kind": "Table", "apiVersion": version, "metadata": {},
        "columnDefinitions": COLUMNS.iter().map(column).collect::<Vec<_>>(),
        "rows": names.iter().map(row).collect::<Vec<_>>() })
}
