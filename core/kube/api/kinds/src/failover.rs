//! Automatic failover: what a pod, its node and the node controller agree on.
//!
//! A pod asks for failover with the annotation [`AFTER_SECONDS`]. Its executor then kills it that
//! long after the node last renewed its lease, and the node controller deletes it by force once that
//! time and a [`margin`] have passed, so that a successor can start.
//!
//! The node counts the time *T* from before it sent a renewal, the controller from after it saw that renewal stored, so
//! delays only make the successor later. A time daemon may slew each clock by up to a twelfth, chrony's default limit:
//! the node's *T* then lasts at most 13/11 *T* by the controller's clock, which the margin covers.

use crate::json::At;
use quorate_resources::{FieldError, Metadata, Object};
use std::time::Duration;

/// The annotation of a pod that asks for failover. Its value is a number of seconds.
pub const AFTER_SECONDS: &str = "quorate.dev/failover-after-seconds";
/// The condition of such a pod that says whether its executor enforces the deadline.
pub const CONDITION: &str = "quorate.dev/Failover";
/// The annotation of the lease of a node that starts such a pod only with a deadline, or after the
/// pod's [`CONDITION`] has become false.
pub const SUPPORTED: &str = "quorate.dev/failover-supported";

const MIN_SECONDS: u32 = 10;

/// How long a pod may run after its node last renewed its lease; `None` if there is no limit. Static
/// pods have none, because no other node can run them.
#[must_use]
pub fn after(pod: &Metadata) -> Option<Duration> {
    let after = parse(pod.annotations.get(AFTER_SECONDS)?)?;
    (!pod.annotations.contains_key("kubernetes.io/config.source")).then_some(after)
}

/// How much longer the node controller waits. A fifth covers two clocks that are slewed by up to a
/// twelfth in opposite directions, and five seconds are for the processes to die.
#[must_use]
pub fn margin(after: Duration) -> Duration {
    after / 5 + Duration::from_secs(5)
}

fn parse(seconds: &str) -> Option<Duration> {
    let seconds = seconds.parse::<u32>().ok().filter(|seconds| *seconds >= MIN_SECONDS)?;
    Some(Duration::from_secs(seconds.into()))
}

fn requirement() -> String {
    format!("must be a whole number of seconds, at least {MIN_SECONDS}")
}

/// Validates the annotation of a pod. It cannot change, because the node and the node controller must
/// count with the same time.
pub(crate) fn validate(pod: &Object, old: Option<&Object>) -> Option<FieldError> {
    let value = pod.metadata.annotations.get(AFTER_SECONDS);
    let message = match old {
        Some(old) if old.metadata.annotations.get(AFTER_SECONDS) == value => return None,
        Some(_) => "cannot be changed: replace the pod".to_owned(),
        None if parse(value?).is_some() => return None,
        None => requirement(),
    };
    Some(FieldError::invalid(format!("metadata.annotations[{AFTER_SECONDS}]"), message))
}

/// Validates the annotation in a pod template.
pub(crate) fn validate_template(template: &At<'_>) -> Option<FieldError> {
    let value = template.field("metadata").field("annotations").field(AFTER_SECONDS);
    (value.is_set() && parse(value.text()).is_none()).then(|| value.invalid(requirement()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn object(kind: &str, seconds: Option<&str>) -> Object {
        let annotations = seconds.map_or(json!({}), |seconds| json!({ AFTER_SECONDS: seconds }));
        let labels = json!({ "app": "db" });
        let metadata = json!({ "name": "db", "labels": labels, "annotations": annotations });
        let mut spec: Value = json!({ "containers": [{ "name": "db", "image": "db:1" }] });
        if kind != "Pod" {
            let template = json!({ "metadata": metadata, "spec": spec });
            spec = json!({ "selector": { "matchLabels": labels }, "template": template });
        }
        let version = if kind == "Pod" { "v1" } else { "apps/v1" };
        let all =
            json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec });
        Object::from_value(all).unwrap()
    }

    fn errors(mut object: Object, old: Option<&Object>) -> Vec<String> {
        let registry = crate::registry();
        let info = registry.resolve(&object.api_version, &object.kind).unwrap();
        (info.default)(&mut object);
        let mut old = old.cloned();
        old.iter_mut().for_each(info.default);
        (info.validate)(&object, old.as_ref()).into_iter().map(|error| error.message).collect()
    }

    #[test]
    fn the_annotation_is_a_number_of_seconds_in_pods_and_templates() {
        for kind in ["Pod", "StatefulSet"] {
            assert_eq!(errors(object(kind, Some("10")), None), [""; 0], "{kind}");
            for wrong in ["9", "", "30s", "-30", "1.5", "99999999999"] {
                assert_eq!(
                    errors(object(kind, Some(wrong)), None),
                    [requirement()],
                    "{kind} {wrong}"
                );
            }
        }
        assert_eq!(after(&object("Pod", Some("30")).metadata), Some(Duration::from_secs(30)));
    }

    #[test]
    fn the_annotation_of_a_pod_cannot_change() {
        for (old, new) in [(None, Some("30")), (Some("30"), None), (Some("30"), Some("10"))] {
            let found = errors(object("Pod", new), Some(&object("Pod", old)));
            assert_eq!(found, ["cannot be changed: replace the pod"], "{old:?} to {new:?}");
        }
        let stored = object("Pod", Some("soon"));
        assert_eq!(errors(stored.clone(), Some(&stored)), [""; 0]);
    }

    #[test]
    fn the_margin_covers_clocks_that_are_slewed_apart() {
        for seconds in [10, 60, 86_400] {
            let after = Duration::from_secs(seconds);
            let (node, controller) = (after * 12 / 11, (after + margin(after)) * 12 / 13);
            assert!(controller >= node + Duration::from_secs(4), "{seconds}");
        }
    }
}
