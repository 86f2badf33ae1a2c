//! Detects fields that have no effect on this node, for example those that require files in the
//! container if its executor cannot provide such files. Pure.
//!
//! Host aliases and DNS settings still take effect if the executor resolves names on behalf of its
//! tasks.

use super::isolation::propagation_of;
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
    let (name, fields) = (&container.name, missed(&asked)?);
    Some(format!("This node cannot mount files into container {name}: {fields} has no effect"))
}

/// A message about namespaces and mounts that this container's executor cannot share.
pub(super) fn unsupported_sharing(
    spec: &PodSpec,
    container: &Container,
    capabilities: Capabilities,
) -> Option<String> {
    let lacks = |field: Option<bool>| field == Some(true) && !capabilities.namespaces;
    let propagates =
        container.volume_mounts.iter().flatten().any(|it| propagation_of(it).is_some());
    let asked = [
        ("hostPID", lacks(spec.host_pid)),
        ("hostIPC", lacks(spec.host_ipc)),
        ("shareProcessNamespace", lacks(spec.share_process_namespace)),
        ("mountPropagation", propagates && !capabilities.mount_propagation),
    ];
    let (name, fields) = (&container.name, missed(&asked)?);
    Some(format!("The executor of container {name} does not support {fields}"))
}

/// Lists the fields that are marked, if any is.
fn missed(fields: &[(&str, bool)]) -> Option<String> {
    let names: Vec<_> =
        fields.iter().filter_map(|&(name, missed)| missed.then_some(name)).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

/// A message about a host port that does not lead to this container. Without a network of its own,
/// the container is reached only at the port on which it listens.
pub(super) fn unforwarded_ports(
    spec: &PodSpec,
    container: &Container,
    has_own_network: bool,
) -> Option<String> {
    let mut ports = container.ports.iter().flatten().filter(|_| spec.host_network != Some(true));
    ports.find_map(|port| {
        let number = port.host_port.filter(|number| *number > 0)?;
        let reason = match has_own_network {
            true if port.protocol.as_deref() == Some("SCTP") => "SCTP is not supported",
            false if number != port.container_port => "the pod shares its node's network",
            _ => return None,
        };
        Some(format!(
            "hostPort {number} is not forwarded to port {}: {reason}",
            port.container_port
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn namespaces_and_ports_that_are_not_shared_are_reported() {
        let ports =
            json!([{"containerPort": 53, "hostPort": 53}, {"containerPort": 8080, "hostPort": 80}]);
        let spec = json!({"containers": [{"name": "main", "ports": ports}], "hostPID": true});
        let spec: PodSpec = serde_json::from_value(spec).unwrap();
        let (main, mut capabilities) = (&spec.containers[0], Capabilities::default());
        let told = |spec: &PodSpec, capabilities| unsupported_sharing(spec, main, capabilities);
        assert!(told(&spec, capabilities).unwrap().ends_with("support hostPID"));
        capabilities.namespaces = true;
        assert_eq!(told(&spec, capabilities), None);
        assert!(unforwarded_ports(&spec, main, false).unwrap().starts_with("hostPort 80 is not"));
        assert_eq!(unforwarded_ports(&spec, main, true), None);
    }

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
