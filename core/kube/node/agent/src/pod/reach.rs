//! What the node would connect to in order to run a container, for the [gate](crate::base::gate). Pure.

use quorate_executor::TaskConfig;
use quorate_kinds::gate::{Gate, Tenant};
use quorate_kinds::k8s_openapi::api::core::v1::PodSpec;
use std::net::IpAddr;

/// Why only a pod that is entitled to the machine may have this task. `resolves_names` says whether
/// the node sends the task's DNS queries, and `own_server` is its DNS server for pods.
pub(super) fn objection(
    spec: &PodSpec,
    task: &TaskConfig,
    executor: &str,
    resolves_names: bool,
    own_server: impl Fn() -> Option<IpAddr>,
) -> Option<String> {
    // For WebAssembly, the command is an image too.
    for image in task.command.first().into_iter().chain([&task.image]) {
        if image.starts_with("http://") {
            return Some("the image is at a URL without TLS".to_owned());
        }
        let is_artifact = image.starts_with("oci://") || matches!(executor, "process" | "wasm");
        if is_artifact && is_on_loopback(image) {
            return Some("the image is in a registry on the machine's loopback".to_owned());
        }
    }
    // A file server trusts the machine, and would give the pod the files of every team.
    if let Some(volume) = spec.volumes.iter().flatten().find(|volume| volume.nfs.is_some()) {
        return Some(format!(
            "the volume {:?} names an NFS server instead of a claim",
            volume.name
        ));
    }
    let servers = spec.dns_config.iter().flat_map(|config| &config.nameservers).flatten();
    let mut servers = servers.filter(|_| resolves_names).filter_map(|it| Gate::parse(it));
    servers.find_map(|server| {
        let tenant = Tenant::confined(&task.namespace);
        let refusal = Gate::default().connect(tenant, server, &|_| false).err()?;
        (own_server() != Some(server)).then(|| format!("the name server {server} {refusal}"))
    })
}

/// Whether an image is in one of the registries that are asked without TLS. Any other server gets a
/// request only if it has a certificate for its name.
fn is_on_loopback(image: &str) -> bool {
    let Some((registry, _)) = image.strip_prefix("oci://").unwrap_or(image).split_once('/') else {
        return false;
    };
    let hosts = [Some(registry), registry.rsplit_once(':').map(|(host, _)| host)];
    let mut hosts = hosts.into_iter().flatten().map(|host| host.trim_matches(['[', ']']));
    hosts.any(|host| host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_executor::TaskId;
    use quorate_types::Uid;
    use serde_json::json;

    fn task(image: &str) -> TaskConfig {
        let id = TaskId { pod: Uid::from_random(1), name: "main".to_owned(), attempt: 0 };
        TaskConfig::new(id, image, "/node/pods/1")
    }

    #[test]
    fn a_registry_on_loopback_is_only_for_pods_that_are_entitled_to_the_machine() {
        let objects = |task: TaskConfig| {
            objection(&PodSpec::default(), &task, "wasm", true, || None).is_some()
        };
        for (registry, expected) in [
            ("localhost", true),
            ("localhost:5000", true),
            ("127.9.9.9:80", true),
            ("[::1]:5000", true),
            ("registry.test:5000", false),
        ] {
            let image = format!("oci://{registry}/web@sha256:0");
            assert_eq!(objects(task(&image)), expected, "{image}");
            assert_eq!(objects(task(&format!("{registry}/web:1"))), expected, "{registry}");
            assert!(objects(task(&format!("http://{registry}/web"))));
            assert!(!objects(task(&format!("https://{registry}/web"))));
            let mut by_command = task("");
            by_command.command = vec![image];
            assert_eq!(objects(by_command), expected);
        }
    }

    #[test]
    fn so_are_name_servers_of_the_machine_if_the_node_asks_them() {
        let objects = |server: &str, resolves_names: bool| {
            let spec = json!({"containers": [], "dnsConfig": {"nameservers": [server]}});
            let spec: PodSpec = serde_json::from_value(spec).unwrap();
            let own = || Some(IpAddr::from([127, 10, 1, 1]));
            objection(&spec, &task("web"), "wasm", resolves_names, own).is_some()
        };
        for server in ["127.0.0.53", "::1", "0.0.0.0", "169.254.0.1"] {
            assert!(objects(server, true) && !objects(server, false), "{server}");
        }
        assert!(!objects("127.10.1.1", true) && !objects("192.0.2.53", true));
    }
}
