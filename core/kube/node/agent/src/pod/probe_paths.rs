//! Tells an executor that answers requests which of them are probes.

use quorate_executor::TaskConfig;
use quorate_http::escape_url;
use quorate_kinds::k8s_openapi::api::core::v1::{Container, HTTPGetAction};

/// The value of [`TaskConfig::probe_paths`].
pub(super) fn probe_paths(container: &Container) -> Vec<String> {
    let probes = [&container.startup_probe, &container.readiness_probe, &container.liveness_probe];
    let requests = probes.into_iter().flatten().filter_map(|probe| probe.http_get.as_ref());
    requests
        .filter(|request| has_probe_agent(request))
        .map(|request| escape_url(request.path.as_deref().unwrap_or_default().as_bytes()))
        .collect()
}

fn has_probe_agent(request: &HTTPGetAction) -> bool {
    let mut headers = request.http_headers.iter().flatten();
    let agent = headers.find(|header| header.name.eq_ignore_ascii_case("user-agent"));
    agent.is_none_or(|agent| agent.value.starts_with(TaskConfig::PROBE_AGENT))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_probes_that_an_executor_can_recognize_are_listed() {
        for (name, value, expected) in [
            ("Accept", "text/plain", vec!["/is%20well"]),
            ("User-Agent", "kube-probe/1.34", vec!["/is%20well"]),
            ("user-agent", "monitor", vec![]),
            ("User-Agent", "", vec![]),
        ] {
            let headers = json!([{ "name": name, "value": value }]);
            let request = json!({ "path": "/is well", "port": 80, "httpHeaders": headers });
            let container = json!({ "name": "main", "livenessProbe": { "httpGet": request } });
            let container: Container = serde_json::from_value(container).unwrap();
            assert_eq!(probe_paths(&container), expected, "{name}: {value}");
        }
    }
}
