//! Fields whose feature gate is off in Kubernetes 1.36, which drops them before it validates.
//!
//! Those that have an effect here are dropped only if they are invalid. So the same objects are
//! accepted as in Kubernetes, and these features can be used. Whatever is dropped draws a warning.

use super::pod::CONTAINERS;
use crate::json::{Fields, child_mut, items_mut};
use serde_json::Value;

pub(super) fn drop_from_pod(spec: &mut Fields) {
    for projected in items_mut(spec, "volumes").filter_map(|it| child_mut(it, "projected")) {
        for source in items_mut(projected, "sources") {
            source.remove("clusterTrustBundle");
            source.remove("podCertificate");
        }
    }
    for list in CONTAINERS {
        items_mut(spec, list).for_each(stop_signal);
    }
}

fn stop_signal(container: &mut Fields) {
    let Some(lifecycle) = child_mut(container, "lifecycle") else { return };
    if lifecycle.get("stopSignal").is_some_and(drops_stop_signal) {
        lifecycle.remove("stopSignal");
        if lifecycle.is_empty() {
            container.remove("lifecycle");
        }
    }
}

/// For the rolling update of a stateful set.
pub(super) fn drop_from_rolling_update(rolling: &mut Fields) {
    if rolling.get("maxUnavailable").is_some_and(drops_max_unavailable) {
        rolling.remove("maxUnavailable");
    }
}

/// Whether this `stopSignal` of a container is dropped.
pub(crate) fn drops_stop_signal(signal: &Value) -> bool {
    signal.as_str().is_some_and(|signal| !signal.starts_with("SIG"))
}

/// Whether this `maxUnavailable` of a stateful set is dropped.
pub(crate) fn drops_max_unavailable(most: &Value) -> bool {
    let percent = most.as_str().and_then(|text| text.strip_suffix('%')?.parse::<u8>().ok());
    most.as_i64() < Some(1) && !matches!(percent, Some(1..=100))
}
