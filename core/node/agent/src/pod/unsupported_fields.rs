//! Detects fields that require files in the container, for executors that cannot provide such
//! files. Pure.
//!
//! Host aliases and DNS settings still take effect if the executor resolves names on behalf of its
//! tasks.

use quorate_executor::Capabilities;
use quorate_kinds::k8s_openapi::api::core::v1::{Container, PodSpec};

/// The default `terminationMessagePath`.
const TERMINATION_LOG: &str = "/dev/termination-log";

/// A message about fields that have no effect on this container. Default values are not reported.
pub(super) fn unsupported_fields(
    spec: &PodSpec,
    container: &Container,
    capabilities: Capabilities,
) -> Option<String> {
    let path = container.termination_message_path.as_deref().unwrap_or_default();
    let aliases = spec.host_aliases.as_ref().is_some_and(|aliases| !aliases.is_empty());
    let files = capabilities.file_mounts;
    let known = files || capabilities.names;
    let asked = [
        ("hostAliases", aliases && !known),
        ("dnsConfig", spec.dns_config.is_some() && !known),
        ("terminationMessagePath", !matches!(path, "" | TERMINATION_LOG) && !files),
    ];
    let names: Vec<&str> =
        asked.iter().filter(|(_, missed)| *missed).map(|(name, _)| *name).collect();
    (!names.is_empty()).then(|| {
        format!(
            "This node cannot mount files into container {}: {} has no effect",
            container.name,
            names.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn only_fields_that_are_set_and_unsupported_are_reported() {
        let told_by = |spec: Value, file_mounts: bool, names: bool| {
            let spec: PodSpec = serde_json::from_value(spec).unwrap();
            let mut capabilities = Capabilities::default();
            (capabilities.file_mounts, capabilities.names) = (file_mounts, names);
            unsupported_fields(&spec, &spec.containers[0], capabilities)
        };
        let told = |spec: Value, file_mounts: bool| told_by(spec, file_mounts, false);
        let plain = json!({"name": "main", "terminationMessagePath": TERMINATION_LOG});
        assert_eq!(told(json!({"containers": [plain]}), false), None);
        let own = json!({"name": "main", "terminationMessagePath": "/srv/last"});
        let aliases = json!([{"ip": "10.0.0.1", "hostnames": ["old"]}]);
        let asks = json!({"containers": [own], "hostAliases": aliases});
        let message = told(asks.clone(), false).unwrap();
        assert!(
            message.ends_with("hostAliases, terminationMessagePath has no effect"),
            "{message}"
        );
        assert_eq!(told(asks.clone(), true), None);
        let message = told_by(asks, false, true).unwrap();
        assert!(message.ends_with(": terminationMessagePath has no effect"), "{message}");
    }
}
