//! `/etc/resolv.conf` of a pod according to its `dnsPolicy` and `dnsConfig`, as a kubelet writes
//! it. Pure.

use crate::dns::{DOMAIN, ResolvConf};
use quorate_kinds::k8s_openapi::api::core::v1::{Pod, PodDNSConfig, PodDNSConfigOption};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

/// Maximum number of servers that resolvers use.
const MAX_SERVERS: usize = 3;
/// Maximum number of search domains that Kubernetes allows.
const MAX_SEARCHES: usize = 32;

/// Where a pod's DNS settings come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    Cluster(IpAddr),
    Machine,
    Nothing,
}

/// The settings of a pod on a node with this DNS server; `None` if the machine's own file is
/// sufficient.
pub(super) fn of_pod(
    pod: &Pod,
    server: Option<IpAddr>,
    has_own_network: bool,
    machine: impl FnOnce() -> ResolvConf,
) -> Option<ResolvConf> {
    let spec = pod.spec.as_ref()?;
    let policy = spec.dns_policy.as_deref().unwrap_or("ClusterFirst");
    let source = match (policy, server) {
        ("None", _) => Source::Nothing,
        ("ClusterFirst", Some(server)) if spec.host_network != Some(true) => {
            Source::Cluster(server)
        }
        ("ClusterFirstWithHostNet", Some(server)) => Source::Cluster(server),
        _ => Source::Machine,
    };
    let more = spec.dns_config.as_ref();
    let relay = server.filter(|_| has_own_network && spec.host_network != Some(true));
    let mut settings = match source {
        Source::Nothing => ResolvConf::default(),
        Source::Machine => match (within_reach(machine(), relay), more) {
            ((_, false), None) => return None,
            ((settings, _), _) => settings,
        },
        Source::Cluster(server) => {
            let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
            let services = format!("svc.{DOMAIN}");
            let mut searches = vec![format!("{namespace}.{services}"), services, DOMAIN.to_owned()];
            add(&mut searches, machine().searches);
            let (nameservers, options) = (vec![server.to_string()], vec!["ndots:5".to_owned()]);
            ResolvConf { nameservers, searches, options }
        }
    };
    if let Some(more) = more {
        extend(&mut settings, more.clone());
    }
    settings.nameservers.truncate(MAX_SERVERS);
    settings.searches.truncate(MAX_SEARCHES);
    Some(settings)
}

/// Adapts the machine's settings for a pod that can reach neither the machine's loopback addresses
/// nor IPv6: the node's DNS server forwards the queries instead. Also returns whether this changes anything.
fn within_reach(mut machine: ResolvConf, relay: Option<IpAddr>) -> (ResolvConf, bool) {
    let Some(relay) = relay else { return (machine, false) };
    let is_near =
        |server: &String| server.parse::<Ipv4Addr>().ok().is_none_or(|ip| ip.is_loopback());
    let before = machine.nameservers.len();
    machine.nameservers.retain(|server| !is_near(server));
    let differs = machine.nameservers.len() != before;
    if differs {
        machine.nameservers.insert(0, relay.to_string());
    }
    (machine, differs)
}

fn extend(settings: &mut ResolvConf, more: PodDNSConfig) {
    add(&mut settings.nameservers, more.nameservers.unwrap_or_default());
    add(&mut settings.searches, more.searches.unwrap_or_default());
    for PodDNSConfigOption { name, value } in more.options.into_iter().flatten() {
        let name = name.unwrap_or_default();
        settings.options.push(match value {
            Some(value) => format!("{name}:{value}"),
            None => name,
        });
    }
    // The last option of a name counts, and none may begin a line of its own.
    let mut names = BTreeSet::new();
    settings.options.reverse();
    settings.options.retain(|option| {
        !option.contains('\n') && names.insert(option.split(':').next().map(str::to_owned))
    });
    settings.options.reverse();
}

/// Appends the entries that are missing.
fn add(list: &mut Vec<String>, more: Vec<String>) {
    for one in more.into_iter().take(MAX_SEARCHES) {
        if !list.contains(&one) {
            list.push(one);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn text(server: bool, mut spec: Value) -> Option<String> {
        spec["containers"] = json!([]);
        let pod = json!({"metadata": {"namespace": "shop"}, "spec": spec});
        let pod = serde_json::from_value(pod).unwrap();
        let server = server.then_some(IpAddr::from([10, 20, 1, 1]));
        let machine = "nameserver 192.0.2.53\nsearch office.test\noptions edns0\n";
        of_pod(&pod, server, true, || ResolvConf::parse(machine)).map(|it| it.to_string())
    }

    #[test]
    fn a_loopback_resolver_is_relayed_by_the_nodes_server() {
        let machine = || {
            ResolvConf::parse(
                "nameserver 127.0.0.53\nnameserver fe80::1%eth0\nsearch office.test .\n",
            )
        };
        let server = Some(IpAddr::from([10, 20, 1, 1]));
        let of = |spec: Value, has_own_network| {
            let pod = serde_json::from_value(json!({ "spec": spec })).unwrap();
            of_pod(&pod, server, has_own_network, machine).map(|it| it.to_string())
        };
        let spec = json!({ "dnsPolicy": "Default", "containers": [] });
        let reached = "nameserver 10.20.1.1\nsearch office.test\n";
        assert_eq!(of(spec.clone(), true).as_deref(), Some(reached));
        assert_eq!(of(spec, false), None);
        assert_eq!(of(json!({ "hostNetwork": true, "containers": [] }), true), None);
    }

    const CLUSTER: &str = "nameserver 10.20.1.1\nsearch shop.svc.cluster.local svc.cluster.local cluster.local \
                           office.test\noptions ndots:5\n";

    #[test]
    fn dns_policy_selects_the_nameservers() {
        let policy = |name: &str| json!({"dnsPolicy": name});
        let cluster = Some(CLUSTER.to_owned());
        assert_eq!(text(true, json!({})), cluster);
        assert_eq!(text(true, policy("ClusterFirst")), cluster);
        assert_eq!(text(true, policy("ClusterFirstWithHostNet")), cluster);
        assert_eq!(text(true, json!({"hostNetwork": true})), None);
        assert_eq!(text(true, policy("Default")), None);
        assert_eq!(text(false, json!({})), None, "the node has no server");
        assert_eq!(text(true, policy("None")), Some(String::new()));
    }

    #[test]
    fn dns_config_is_merged_and_takes_precedence() {
        let options =
            json!([{"name": "ndots", "value": "2"}, {"name": "rotate"}, {"name": "x\nsearch y"}]);
        let own = json!({"nameservers": ["192.0.2.9"], "searches": ["a.test", "office.test"], "options": options});
        let with =
            |policy: &str| text(true, json!({"dnsPolicy": policy, "dnsConfig": own})).unwrap();
        assert_eq!(
            with("None"),
            "nameserver 192.0.2.9\nsearch a.test office.test\noptions ndots:2 rotate\n"
        );
        let cluster = with("ClusterFirst");
        assert!(cluster.starts_with("nameserver 10.20.1.1\nnameserver 192.0.2.9\n"), "{cluster}");
        assert!(cluster.ends_with(" office.test a.test\noptions ndots:2 rotate\n"), "{cluster}");
        let machine = with("Default");
        assert!(machine.ends_with("options edns0 ndots:2 rotate\n"), "{machine}");
    }
}
