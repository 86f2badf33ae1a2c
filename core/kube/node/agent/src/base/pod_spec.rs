//! What several parts of the agent read from a pod's specification.

use quorate_kinds::k8s_openapi::api::core::v1::{Pod, PodSpec};
use quorate_types::ContextError;

/// The grace period that Kubernetes gives a pod by default.
pub(crate) const DEFAULT_GRACE_SECONDS: u64 = 30;

/// Pods of this priority and above are critical: a node neither evicts them nor rejects them for
/// lack of resources.
pub(crate) const CRITICAL: i32 = 2_000_000_000;

/// How many containers and init containers a new pod may have, and how many ephemeral ones are
/// started. The change of one container takes time in proportion to all.
pub(crate) const MAX_CONTAINERS: usize = 256;

/// The pod's grace period.
pub(crate) fn grace_seconds(pod: &Pod) -> u64 {
    let given = pod.spec.as_ref().and_then(|spec| spec.termination_grace_period_seconds);
    given.map_or(DEFAULT_GRACE_SECONDS, |seconds| u64::try_from(seconds).unwrap_or(0))
}

pub(crate) fn on_host_network(pod: &Pod) -> bool {
    pod.spec.as_ref().is_some_and(|spec| spec.host_network == Some(true))
}

/// The host name of a pod, truncated to the length that the kernel accepts; `None` for pods on the
/// node's network, which use the node's.
pub(crate) fn host_name(pod: &Pod) -> Result<Option<String>, ContextError> {
    const MAX_LENGTH: usize = 63;
    let Some(spec) = pod.spec.as_ref().filter(|_| !on_host_network(pod)) else { return Ok(None) };
    let names = [&spec.hostname_override, &spec.hostname, &pod.metadata.name];
    let Some(given) = names.into_iter().flatten().find(|name| !name.is_empty()) else {
        return Ok(None);
    };
    let name: String = given.chars().take(MAX_LENGTH).collect();
    let name = name.trim_end_matches(['-', '.']).to_owned();
    let domain = host_subdomain(spec);
    let Some(domain) = domain.filter(|_| spec.set_hostname_as_fqdn == Some(true)) else {
        return Ok(Some(name));
    };
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let full = format!("{name}.{domain}.{namespace}.svc.cluster.local");
    if full.len() > MAX_LENGTH + 1 {
        return Err(format!(
            "setHostnameAsFQDN: {full} is longer than the {} characters of a host name",
            MAX_LENGTH + 1
        )
        .into());
    }
    Ok(Some(full))
}

/// The subdomain that a pod sees after its host name. With `hostnameOverride`, only the cluster's DNS has it.
pub(crate) fn host_subdomain(spec: &PodSpec) -> Option<&str> {
    if spec.hostname_override.as_ref().is_some_and(|name| !name.is_empty()) {
        return None;
    }
    spec.subdomain.as_deref().filter(|domain| !domain.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn named(mut spec: Value) -> Result<Option<String>, ContextError> {
        spec["containers"] = json!([]);
        let metadata = json!({ "name": "web-0", "namespace": "shop" });
        host_name(&serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).unwrap())
    }

    #[test]
    fn the_hostname_follows_the_spec_and_defaults_to_the_pod_name() {
        let name = |text: &str| Ok(Some(text.to_owned()));
        assert_eq!(named(json!({})), name("web-0"));
        assert_eq!(named(json!({ "hostname": "db", "subdomain": "pair" })), name("db"));
        let own = json!({ "hostnameOverride": "kdc.example.test", "hostname": "db", "subdomain": "pair" });
        assert_eq!(named(own), name("kdc.example.test"));
        assert_eq!(named(json!({ "hostNetwork": true })), Ok(None));
        let full = |domain: &str| json!({ "subdomain": domain, "setHostnameAsFQDN": true });
        assert_eq!(named(full("pair")), name("web-0.pair.shop.svc.cluster.local"));
        assert!(named(full(&"x".repeat(40))).unwrap_err().message().contains("longer than the 64"));
    }
}
