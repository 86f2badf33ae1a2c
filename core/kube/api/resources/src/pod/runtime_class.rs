//! The runtime class of a pod.

use super::view;
use crate::Object;

/// The annotation that holds the default class of a pod without a controller, in place of `runtimeClassName`. Tools
/// that manage such pods take a field that they have not set for drift, and so any annotation outside `kubernetes.io`.
pub const RUNTIME_CLASS_ANNOTATION: &str = "quorate.node.kubernetes.io/runtime-class";

/// The class that a pod names, or has got by default.
#[must_use]
pub fn runtime_class(pod: &Object) -> Option<&str> {
    let named = view::spec(pod).runtime_class_name().filter(|name| !name.is_empty());
    named.or_else(|| pod.metadata.annotations.get(RUNTIME_CLASS_ANNOTATION).map(String::as_str))
}
