//! `/etc/hosts` of a pod, as a kubelet writes it. Pure.

use crate::base::pod_spec::host_subdomain;
use crate::dns::DOMAIN;
use quorate_kinds::k8s_openapi::api::core::v1::{HostAlias, Pod};
use std::net::IpAddr;

/// The standard entries of every host.
const LOCAL: &str = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\nfe00::0\tip6-localnet\n\
                     fe00::0\tip6-mcastprefix\nfe00::1\tip6-allnodes\nfe00::2\tip6-allrouters\n";

/// The hosts file for a pod with this address and host name. A pod without its own host name gets
/// the machine's file; `None` if nothing has to be added to that.
pub(super) fn hosts(
    pod: &Pod,
    host: Option<(IpAddr, &str)>,
    machine: impl FnOnce() -> String,
) -> Option<String> {
    let spec = pod.spec.as_ref()?;
    let aliases = aliases(spec.host_aliases.as_deref().unwrap_or_default());
    let Some((ip, name)) = host else {
        let text =
            || format!("# Kubernetes-managed hosts file (host network).\n{}{aliases}", machine());
        return (!aliases.is_empty()).then(text);
    };
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let names = match host_subdomain(spec) {
        Some(subdomain) => format!("{name}.{subdomain}.{namespace}.svc.{DOMAIN}\t{name}"),
        None => name.to_owned(),
    };
    Some(format!("# Kubernetes-managed hosts file.\n{LOCAL}{ip}\t{names}\n{aliases}"))
}

fn aliases(aliases: &[HostAlias]) -> String {
    if aliases.is_empty() {
        return String::new();
    }
    let line = |alias: &HostAlias| {
        let names = alias.hostnames.as_deref().unwrap_or_default();
        format!("{}\t{}\n", alias.ip, names.join("\t"))
    };
    let lines: String = aliases.iter().map(line).collect();
    format!("\n# Entries added by HostAliases.\n{lines}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn text(mut spec: Value, named: bool) -> Option<String> {
        spec["containers"] = json!([]);
        let metadata = json!({"name": "db-0", "namespace": "shop"});
        let pod = serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap();
        let host = named.then_some((IpAddr::from([10, 20, 1, 7]), "db-0"));
        hosts(&pod, host, || "192.0.2.1 machine\n".to_owned())
    }

    #[test]
    fn hosts_has_the_pod_and_then_its_aliases() {
        let plain = text(json!({}), true).unwrap();
        assert!(plain.contains("127.0.0.1\tlocalhost\n") && !plain.contains("machine"), "{plain}");
        assert!(plain.ends_with("\n10.20.1.7\tdb-0\n"), "{plain}");
        let aliases = json!([{"ip": "10.1.2.3", "hostnames": ["legacy.example.test", "legacy"]}]);
        let whole = text(json!({"subdomain": "db", "hostAliases": aliases}), true).unwrap();
        let added = "10.20.1.7\tdb-0.db.shop.svc.cluster.local\tdb-0\n\n# Entries added by HostAliases.\n\
                     10.1.2.3\tlegacy.example.test\tlegacy\n";
        assert!(whole.ends_with(added), "{whole}");
        let own = text(json!({"subdomain": "db", "hostnameOverride": "db-0"}), true);
        assert_eq!(own, Some(plain), "no domain follows an overridden name");
        assert_eq!(text(json!({}), false), None, "the machine's own will do");
        let host = text(json!({"hostAliases": aliases}), false).unwrap();
        assert!(host.contains("192.0.2.1 machine\n\n# Entries"), "{host}");
    }
}
