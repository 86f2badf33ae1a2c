//! Scale to zero: what a Deployment, the idling controller and the proxies agree on.
//!
//! A Deployment asks for it with the annotation [`AFTER_SECONDS`]. The controller then gives its
//! Services an [`Idling`]. Proxies that have connections for such a Service create the event
//! [`need_pods`], and the controller deletes it when it has taken note.

use quorate_resources::{FieldError, Metadata, Object};
use quorate_types::ObjectKey;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::time::Duration;

/// The annotation of a Deployment with the time without connections after which it is scaled to zero.
pub const AFTER_SECONDS: &str = "quorate.dev/idle-after-seconds";
/// The annotation of an idle Deployment with the replicas that it gets back. No pod is created while it is set.
pub const PREVIOUS_REPLICAS: &str = "quorate.dev/previous-replicas";
/// The annotation of a Service with its [`Idling`], as JSON.
pub const ANNOTATION: &str = "quorate.dev/idling";

const EVENT_SUFFIX: &str = ".need-pods";
const MIN_SECONDS: u32 = 3;

/// The state of a Service whose pods are scaled to zero when they are idle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Idling {
    /// The name of the Deployment.
    pub deployment: String,
    /// Whether its pods are gone or about to go, so that new connections have to wait.
    pub idle: bool,
    after_seconds: u32,
    /// How long its pods may take to stop. New ones start only after that.
    #[serde(default)]
    pub stop_seconds: u32,
    /// How long its pods may take for a start.
    #[serde(default)]
    pub start_seconds: u32,
}

impl Idling {
    /// What a Deployment asks for.
    #[must_use]
    pub fn of_deployment(deployment: &Metadata) -> Option<Self> {
        let seconds = deployment.annotations.get(AFTER_SECONDS)?.parse().ok();
        let after_seconds = seconds.filter(|seconds| *seconds >= MIN_SECONDS)?;
        let deployment = deployment.name.clone();
        Some(Self { deployment, idle: false, after_seconds, stop_seconds: 0, start_seconds: 0 })
    }

    /// What the controller has written into a Service.
    #[must_use]
    pub fn of_service(service: &Metadata) -> Option<Self> {
        let idling: Self = serde_json::from_str(service.annotations.get(ANNOTATION)?).ok()?;
        (idling.after_seconds >= MIN_SECONDS).then_some(idling)
    }

    /// The time without connections after which the Deployment is idle.
    #[must_use]
    pub fn after(&self) -> Duration {
        Duration::from_secs(self.after_seconds.into())
    }
}

/// The event that says that a Service has connections. Its name is the same for all proxies.
#[must_use]
pub fn need_pods(service: &ObjectKey) -> Object {
    let ObjectKey { namespace, name } = need_pods_key(service);
    let involved = json!({ "apiVersion": "v1", "kind": "Service", "namespace": namespace, "name": service.name });
    let body = [
        ("involvedObject", involved),
        ("type", json!("Normal")),
        ("reason", json!("NeedPods")),
        ("message", json!("The Service has connections")),
        ("source", json!({ "component": "service-proxy" })),
    ];
    Object {
        api_version: "v1".into(),
        kind: "Event".into(),
        metadata: Metadata { name, namespace, ..Metadata::default() },
        body: body.into_iter().map(|(field, value)| (field.to_owned(), value)).collect(),
    }
}

/// The key of [`need_pods`].
#[must_use]
pub fn need_pods_key(service: &ObjectKey) -> ObjectKey {
    ObjectKey { namespace: service.namespace.clone(), name: service.name.clone() + EVENT_SUFFIX }
}

/// The inverse of [`need_pods_key`].
#[must_use]
pub fn service_key(event: &ObjectKey) -> Option<ObjectKey> {
    let name = event.name.strip_suffix(EVENT_SUFFIX)?.to_owned();
    Some(ObjectKey { namespace: event.namespace.clone(), name })
}

/// Validates the annotation of a Deployment, unless it is unchanged.
pub(crate) fn validate(deployment: &Object, old: Option<&Object>) -> Option<FieldError> {
    let value = deployment.metadata.annotations.get(AFTER_SECONDS)?;
    let is_new = old.is_none_or(|old| old.metadata.annotations.get(AFTER_SECONDS) != Some(value));
    (is_new && Idling::of_deployment(&deployment.metadata).is_none()).then(|| {
        let message = format!("must be a whole number of seconds, at least {MIN_SECONDS}");
        FieldError::invalid(format!("metadata.annotations[{AFTER_SECONDS}]"), message)
    })
}
