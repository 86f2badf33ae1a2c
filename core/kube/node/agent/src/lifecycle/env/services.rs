//! Environment variables with the addresses of Services, in the formats of Kubernetes and of
//! Docker's links.

use quorate_kinds::{Service, ServicePort, ServiceSpec};
use quorate_reconcile::Snapshot;
use quorate_resources::Typed;
use quorate_types::ObjectKey;
use std::collections::BTreeMap;

/// The Service of the API. Every pod gets its variables.
const API: (&str, &str) = ("default", "kubernetes");
/// Maximum size of all variables of a namespace. Linux limits the environment of a program to
/// little more.
const MAX_BYTES: usize = 512 << 10;

/// The variables of the API's Service and, with `links`, of all Services in a namespace. If these
/// are too large, the pod gets only those of the API, as with `enableServiceLinks: false`.
pub(crate) fn service_variables(
    snapshot: &Snapshot,
    namespace: &str,
    links: bool,
) -> Vec<(String, String)> {
    let api = snapshot.get::<Service>(&ObjectKey::namespaced(API.0, API.1));
    let mut services = BTreeMap::from_iter(api.map(|api| (API.1.to_owned(), api)));
    let of_api = variables_of(&services).unwrap_or_default();
    if !links {
        return of_api;
    }
    let own = snapshot.list_in::<Service>(namespace);
    services.extend(own.map(|service| (service.metadata().name.clone(), service)));
    variables_of(&services).unwrap_or_else(|| {
        tracing::warn!(
            namespace,
            "too many Services for environment variables, pods get only those of the API"
        );
        of_api
    })
}

/// The variables of Services by their names; `None` as soon as they are too large.
fn variables_of(services: &BTreeMap<String, Typed<Service>>) -> Option<Vec<(String, String)>> {
    let specs = services.iter().filter_map(|(name, service)| Some((name, service.spec.as_ref()?)));
    let mut left = MAX_BYTES;
    let charged = specs.flat_map(|(name, spec)| variables(name, spec)).map(|(name, value)| {
        left = left.checked_sub(name.len() + value.len() + 2)?;
        Some((name, value))
    });
    charged.collect()
}

/// The variables of one Service; none if it has no cluster IP.
fn variables(name: &str, spec: &ServiceSpec) -> Vec<(String, String)> {
    let address = spec.cluster_ip.as_deref().filter(|ip| !ip.is_empty() && *ip != "None");
    let ports = spec.ports.as_deref().unwrap_or_default();
    let (Some(address), Some(first)) = (address, ports.first()) else { return Vec::new() };
    let prefix = variable_name(name);
    let mut variables = vec![
        (format!("{prefix}_SERVICE_HOST"), address.to_owned()),
        (format!("{prefix}_SERVICE_PORT"), first.port.to_string()),
    ];
    for port in ports {
        if let Some(name) = port.name.as_deref().filter(|name| !name.is_empty()) {
            let name = format!("{prefix}_SERVICE_PORT_{}", variable_name(name));
            variables.push((name, port.port.to_string()));
        }
    }
    variables.push((format!("{prefix}_PORT"), url(address, first)));
    variables.extend(ports.iter().flat_map(|port| link(&prefix, address, port)));
    variables
}

/// The variables for one port as Docker's `--link` sets them.
fn link(prefix: &str, address: &str, port: &ServicePort) -> [(String, String); 4] {
    let protocol = protocol(port);
    let prefix = format!("{prefix}_PORT_{}_{protocol}", port.port);
    [
        (format!("{prefix}_PROTO"), protocol.to_lowercase()),
        (format!("{prefix}_PORT"), port.port.to_string()),
        (format!("{prefix}_ADDR"), address.to_owned()),
        (prefix, url(address, port)),
    ]
}

fn url(address: &str, port: &ServicePort) -> String {
    let protocol = protocol(port).to_lowercase();
    match address.contains(':') {
        true => format!("{protocol}://[{address}]:{}", port.port),
        false => format!("{protocol}://{address}:{}", port.port),
    }
}

fn protocol(port: &ServicePort) -> &str {
    port.protocol.as_deref().filter(|name| !name.is_empty()).unwrap_or("TCP")
}

fn variable_name(name: &str) -> String {
    name.to_uppercase().replace('-', "_")
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_reconcile::Cache;
    use quorate_resources::Object;
    use serde_json::{Value, json};

    /// The variables that pods in a namespace get in a cluster with these Services.
    fn seen(services: &[(&str, &str, Value)], links: bool) -> BTreeMap<String, String> {
        let (_cache, feeder) = Cache::builder().synced(quorate_kinds::registry().into(), []);
        for (namespace, name, spec) in services {
            let metadata = json!({"name": name, "namespace": namespace, "resourceVersion": "1"});
            let service =
                json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec});
            feeder.put(Object::from_value(service).unwrap());
        }
        service_variables(&feeder.snapshot(), "shop", links).into_iter().collect()
    }

    fn api() -> (&'static str, &'static str, Value) {
        let spec = json!({"clusterIP": "10.0.0.1", "ports": [{"name": "https", "port": 443}]});
        (API.0, API.1, spec)
    }

    #[test]
    fn a_service_has_the_variables_of_kubernetes_and_of_links() {
        let ports =
            json!([{"name": "web", "port": 80}, {"name": "m-1", "port": 53, "protocol": "UDP"}]);
        let spec = json!({"clusterIP": "10.0.0.7", "ports": ports});
        let seen = seen(&[("shop", "back-end", spec)], true);
        let wanted = [
            ("BACK_END_PORT", "tcp://10.0.0.7:80"),
            ("BACK_END_PORT_53_UDP", "udp://10.0.0.7:53"),
            ("BACK_END_PORT_53_UDP_ADDR", "10.0.0.7"),
            ("BACK_END_PORT_53_UDP_PORT", "53"),
            ("BACK_END_PORT_53_UDP_PROTO", "udp"),
            ("BACK_END_PORT_80_TCP", "tcp://10.0.0.7:80"),
            ("BACK_END_PORT_80_TCP_ADDR", "10.0.0.7"),
            ("BACK_END_PORT_80_TCP_PORT", "80"),
            ("BACK_END_PORT_80_TCP_PROTO", "tcp"),
            ("BACK_END_SERVICE_HOST", "10.0.0.7"),
            ("BACK_END_SERVICE_PORT", "80"),
            ("BACK_END_SERVICE_PORT_M_1", "53"),
            ("BACK_END_SERVICE_PORT_WEB", "80"),
        ];
        let wanted = wanted.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(seen, BTreeMap::from(wanted));
    }

    #[test]
    fn the_api_is_found_without_links_and_everything_else_in_its_own_namespace() {
        let spec = || json!({"clusterIP": "10.0.0.7", "ports": [{"port": 80}]});
        let headless = json!({"clusterIP": "None", "ports": [{"port": 80}]});
        let far = json!({"type": "ExternalName", "externalName": "example.test"});
        let services = [
            api(),
            ("shop", "web", spec()),
            ("bank", "vault", spec()),
            ("shop", "db", headless),
            ("shop", "far", far),
        ];
        let hosts = |links| {
            let seen = seen(&services, links).into_keys();
            seen.filter(|name| name.ends_with("_SERVICE_HOST")).collect::<Vec<_>>()
        };
        assert_eq!(hosts(true), ["KUBERNETES_SERVICE_HOST", "WEB_SERVICE_HOST"]);
        assert_eq!(hosts(false), ["KUBERNETES_SERVICE_HOST"]);
    }

    #[test]
    fn too_many_services_leave_room_for_the_program() {
        let spec = json!({"clusterIP": "10.0.0.7", "ports": [{"port": 80}]});
        let names: Vec<String> = (0..3000).map(|number| format!("service-{number}")).collect();
        let many = names.iter().map(|name| ("shop", &**name, spec.clone()));
        let all: Vec<_> = many.chain([api()]).collect();
        let seen = seen(&all, true);
        assert!(seen.contains_key("KUBERNETES_SERVICE_HOST") && seen.len() < 10, "{}", seen.len());
    }
}
