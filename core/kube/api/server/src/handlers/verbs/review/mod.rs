//! Reviews: requests about authentication and authorization.

mod access;
mod identity;

use crate::handlers::Call;
use crate::protocol::request::ReviewTarget;
use crate::protocol::request::targets::{REVIEWS, Review};
use crate::protocol::response::{Failure, Reply, reply};
use hyper::Method;
use quorate_resources::canonical::canonicalize_value;
use quorate_resources::{FieldError, GroupKind};
use serde_json::{Value, json};

/// Handles a review.
pub(crate) async fn review(call: &Call, target: &ReviewTarget) -> Result<Reply, Failure> {
    let known = REVIEWS.iter().find(|review| {
        let scope = review.namespaced == target.namespace.is_some();
        review.group == target.group && review.plural == target.plural && scope
    });
    let known = known.ok_or(Failure::NoSuchPath)?;
    if call.method != Method::POST {
        return Err(Failure::NoSuchVerb);
    }
    if call.accepted.needs_table {
        return Err(Failure::NotAcceptable);
    }
    let mut review = call.object()?;
    if !review.is_object() {
        return Err(Failure::bad("the body must be an object"));
    }
    let spec = review.get("spec").cloned().unwrap_or(Value::Null);
    let status = match known.kind {
        "SelfSubjectReview" => json!({ "userInfo": call.caller.user.info() }),
        "TokenReview" => identity::token(call, &spec).await?,
        "SelfSubjectAccessReview" => access::own(call, known, &spec).await?,
        "SelfSubjectRulesReview" => access::rules(call, &spec).await?,
        _ => access::of_user(call, known, &spec, target.namespace.as_deref()).await?,
    };
    review["kind"] = json!(known.kind);
    review["apiVersion"] = json!(format!("{}/v1", known.group));
    review["status"] = status;
    if !review["metadata"].is_object() {
        review["metadata"] = json!({});
    }
    canonicalize_value(&mut review);
    super::encoded(call, reply::value(201, &review, call.accepted.encoding)).await
}

/// An invalid review, and the field that is wrong.
fn invalid(review: &Review, path: &str, message: &str) -> Failure {
    let kind = GroupKind::new(review.group, review.kind);
    Failure::invalid(kind, "", FieldError::invalid(path, message))
}

/// The text in a field; empty if it is missing.
pub(super) fn text(value: &Value, field: &str) -> String {
    value.get(field).and_then(Value::as_str).unwrap_or_default().to_owned()
}

/// The texts in a field.
pub(super) fn texts(value: &Value, field: &str) -> Vec<String> {
    let list = value.get(field).and_then(Value::as_array).into_iter().flatten();
    list.filter_map(Value::as_str).map(str::to_owned).collect()
}
