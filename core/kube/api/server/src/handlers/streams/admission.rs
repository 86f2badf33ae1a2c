//! Admission of connections to pods, which are described with Kubernetes' option objects.

use crate::handlers::Call;
use crate::protocol::request::Target;
use crate::protocol::response::Failure;
use crate::served::Served;
use quorate_resources::{ObjectKey, PartRequest};
use serde_json::{Value, json};

/// Asks admission whether a connection may be opened.
pub(super) async fn admit(
    api: &Served,
    call: &Call,
    target: &Target<'_>,
    key: &ObjectKey,
) -> Result<(), Failure> {
    let part = target.subresource.clone().unwrap_or_default();
    let objects = call.writing(api, &part, false);
    let content = content(call, &part)?;
    let request = PartRequest::new(target.info.group_kind(), key.clone(), part, content);
    Ok(objects.admit_part(&request.connecting()).await?)
}

fn content(call: &Call, part: &str) -> Result<Value, Failure> {
    let kind = match part {
        "exec" => "PodExecOptions",
        "attach" => "PodAttachOptions",
        _ => {
            let ports = call.query.all("ports").filter_map(|port| port.parse::<u16>().ok());
            return Ok(json!({ "apiVersion": "v1", "kind": "PodPortForwardOptions",
                "ports": ports.collect::<Vec<_>>() }));
        }
    };
    let mut content = json!({ "apiVersion": "v1", "kind": kind });
    for flag in ["stdin", "stdout", "stderr", "tty"] {
        content[flag] = json!(call.query.flag(flag)?);
    }
    if let Some(container) = call.query.text("container") {
        content["container"] = json!(container);
    }
    if part == "exec" {
        content["command"] = json!(call.query.all("command").collect::<Vec<_>>());
    }
    Ok(content)
}
