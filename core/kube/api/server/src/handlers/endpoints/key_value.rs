//! `pods/NAME/keyvalue`: a request on the buckets of the pod's namespace, which its node makes for it.

use crate::handlers::Call;
use crate::protocol::request::Target;
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use hyper::Method;
use quorate_keyvalue::{Buckets, Request};
use quorate_resources::{Error, GroupKind, ObjectKey};
use serde_json::json;

const MIRROR: &str = "kubernetes.io/config.mirror";

/// Whether a request is for this endpoint.
pub(crate) fn is_target(target: &Target<'_>) -> bool {
    target.subresource.as_deref() == Some("keyvalue")
        && target.info.group.is_empty()
        && target.info.kind == "Pod"
}

/// The body of the reply is the outcome for the workload, which may be an error.
pub(crate) async fn answer(
    served: &Served,
    call: &Call,
    target: &Target<'_>,
) -> Result<Reply, Failure> {
    if call.method != Method::POST {
        return Err(Failure::NoSuchVerb);
    }
    let (Some(namespace), Some(name)) = (target.namespace.as_deref(), target.name.as_deref())
    else {
        return Err(Failure::NoSuchPath);
    };
    let request: Request = serde_json::from_value(call.object()?)
        .map_err(|error| Failure::BadRequest(error.to_string()))?;
    let objects = served.objects(false);
    let pod =
        objects.get(&GroupKind::new("", "Pod"), &ObjectKey::namespaced(namespace, name)).await?;
    // A node can create a mirror pod in any namespace.
    if pod.metadata.annotations.contains_key(MIRROR) {
        return Err(Error::denied(&pod, "a static pod has no buckets").into());
    }
    let namespace =
        objects.get(&GroupKind::new("", "Namespace"), &ObjectKey::cluster(namespace)).await?;
    let uid = namespace.metadata.uid.as_ref().ok_or(Failure::NoSuchPath)?;
    let buckets = Buckets::of_namespace(objects.store().clone(), uid, &namespace.metadata.labels);
    let outcome = buckets.execute(&request).await;
    Ok(reply::value(200, &json!(outcome), call.accepted.encoding))
}
