//! Requests to webhooks and their responses: `AdmissionReview`. Pure.

use super::rule::Subject;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_resources::{GroupKind, Object, Request};
use quorate_types::{ContextError, ErrorContext};
use serde_json::{Value, json};

/// The user for writes that do not come from a client.
const SYSTEM: &str = "system:kube-controller-manager";

/// Describes a change, for webhooks and for the variable `request` of policies.
pub(super) fn request(
    subject: &Subject<'_>,
    request: Option<&Request>,
    version: &str,
    uid: &str,
) -> Value {
    let (info, metadata) = (subject.info, &subject.object.metadata);
    let is_part = subject.object.kind != info.kind;
    let kind = match is_part {
        false => json!({ "group": info.group, "version": version, "kind": info.kind }),
        true => {
            let GroupKind { group, kind } = subject.object.group_kind();
            json!({ "group": group, "version": "v1", "kind": kind })
        }
    };
    let resource = json!({ "group": info.group, "version": version, "resource": info.plural });
    let system = json!({ "username": SYSTEM, "groups": ["system:authenticated"] });
    let user = request.map(|request| request.user.clone()).filter(|user| !user.is_null());
    let shown = |object: &Object| {
        let mut object = json!(object);
        // Options have no metadata.
        if is_part && subject.object.kind.ends_with("Options") {
            object.as_object_mut().and_then(|fields| fields.remove("metadata"));
        }
        if let Some((group, _)) = subject.object.api_version.split_once('/').filter(|_| !is_part) {
            object["apiVersion"] = json!(format!("{group}/{version}"));
        }
        object
    };
    let options = match subject.operation {
        "CREATE" => "CreateOptions",
        "UPDATE" => "UpdateOptions",
        "DELETE" => "DeleteOptions",
        _ => "",
    };
    let options = match options {
        "" => Value::Null,
        options => json!({ "kind": options, "apiVersion": "meta.k8s.io/v1" }),
    };
    let is_deletion = subject.operation == "DELETE";
    let mut value = json!({
        "uid": uid, "kind": kind, "resource": resource, "requestKind": kind,
        "requestResource": resource, "name": metadata.name, "operation": subject.operation,
        "userInfo": user.unwrap_or(system),
        "dryRun": request.is_some_and(|request| request.dry_run),
        "options": options,
    });
    // `json!` would copy them.
    value["object"] = if is_deletion { Value::Null } else { shown(subject.object) };
    value["oldObject"] = subject.old.map_or(Value::Null, shown);
    if info.is_defined() {
        value["requestResource"]["version"] = json!(subject.version);
        if !is_part {
            value["requestKind"]["version"] = json!(subject.version);
        }
    }
    if let Some(namespace) = &metadata.namespace {
        value["namespace"] = json!(namespace);
    }
    if !subject.subresource.is_empty() {
        value["subResource"] = json!(subject.subresource);
        value["requestSubResource"] = json!(subject.subresource);
    }
    value
}

/// The response of a webhook.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Answer {
    /// The status code and message of a refusal; `None` if the change is allowed.
    pub(super) refusal: Option<(u16, String)>,
    /// The `Status` of a refusal, as the webhook has sent it.
    pub(super) status: Value,
    /// Changes of the object, as a JSON patch.
    pub(super) patch: Option<Value>,
    pub(super) warnings: Vec<String>,
}

/// Reads a webhook's response to the review with this identifier, in this version of
/// `AdmissionReview`.
///
/// # Errors
/// It is not a valid response to the review.
pub(super) fn read(
    name: &str,
    answer: &Value,
    uid: &str,
    version: &str,
) -> Result<Answer, ContextError> {
    let response = &answer["response"];
    if !response.is_object() {
        return Err("webhook response was absent".into());
    }
    if version == "v1"
        && (answer["kind"] != "AdmissionReview" || answer["apiVersion"] != "admission.k8s.io/v1")
    {
        let (version, kind) = (&answer["apiVersion"], &answer["kind"]);
        return Err(format!(
            "expected webhook response of admission.k8s.io/v1, Kind=AdmissionReview, got {version}, Kind={kind}"
        ).into());
    }
    if version == "v1" && response["uid"] != uid {
        return Err(format!("expected response.uid={uid:?}, got {}", response["uid"]).into());
    }
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let warnings = response["warnings"].as_array().into_iter().flatten().map(text).collect();
    if response["allowed"] != true {
        return Ok(Answer {
            refusal: Some(refusal(name, &response["status"])),
            status: response["status"].clone(),
            warnings,
            patch: None,
        });
    }
    let patch = match response["patch"].as_str().filter(|patch| !patch.is_empty()) {
        None => None,
        Some(_) if version == "v1" && response["patchType"] != "JSONPatch" => {
            return Err(format!("invalid response.patchType {}", response["patchType"]).into());
        }
        Some(patch) => {
            let patch = STANDARD.decode(patch).context("response.patch")?;
            let patch = serde_json::from_slice(&patch);
            Some(patch.context("response.patch")?)
        }
    };
    Ok(Answer { patch, warnings, ..Answer::default() })
}

fn refusal(name: &str, status: &Value) -> (u16, String) {
    let by = format!("admission webhook {name:?} denied the request");
    let mut said = ["message", "reason"].iter().filter_map(|field| status[*field].as_str());
    let message = match said.find(|text| !text.is_empty()) {
        Some(text) => format!("{by}: {text}"),
        None => format!("{by} without explanation"),
    };
    let code = status["code"].as_u64().and_then(|code| u16::try_from(code).ok());
    (code.filter(|code| (400..600).contains(code)).unwrap_or(400), message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_review_response_must_match_its_request() {
        let answer = |response: Value| {
            let review = json!({ "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
                "response": response });
            read("a.example.com", &review, "7", "v1")
        };
        let patch = json!([{ "op": "remove", "path": "/spec" }]);
        let patched = json!({ "uid": "7", "allowed": true, "patchType": "JSONPatch",
            "patch": STANDARD.encode(patch.to_string()), "warnings": ["old"] });
        let expected =
            Answer { patch: Some(patch), warnings: vec!["old".to_owned()], ..Answer::default() };
        assert_eq!(answer(patched.clone()), Ok(expected));
        let by = "admission webhook \"a.example.com\" denied the request";
        for (status, code, words) in [
            (Value::Null, 400, format!("{by} without explanation")),
            (json!({ "message": "no", "code": 403 }), 403, format!("{by}: no")),
            (json!({ "reason": "Never", "code": 200 }), 400, format!("{by}: Never")),
        ] {
            let refused =
                answer(json!({ "uid": "7", "allowed": false, "status": status })).unwrap();
            assert_eq!(refused.refusal, Some((code, words)));
        }
        let mut other = patched.clone();
        other["uid"] = json!("8");
        let mut odd = patched;
        odd["patchType"] = json!("Merge");
        assert!(answer(other).is_err() && answer(odd).is_err());
        assert!(read("a", &json!({}), "7", "v1").is_err());
    }
}
