//! NetworkPolicies, tested by pods that try to connect to each other.

use super::cluster::{PYTHON, SERVE, answers, cluster_ip, delete_workloads, pod, runtime};
use super::programs::ends_well;
use super::shim::with_shim;
use crate::{TIMEOUT, key};
use quorate::Cluster;
use quorate::kinds::Pod;
use quorate::types::GroupKind;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// Succeeds as soon as exactly the expected addresses answer.
pub(crate) const TRY: &str = r#"import socket, sys
def answers(ip, port):
    try: return bool(socket.create_connection((ip, port), 0.5).recv(64))
    except OSError: return False
for _ in range(60):
    if all(answers(ip, port) == (wanted == "yes") for ip, port, wanted in (it.split(":") for it in sys.argv[1:])): sys.exit()
sys.exit("never so")"#;

/// Succeeds as soon as the pod's name server accepts a connection, or does not, as expected.
const TRY_DNS: &str = r#"import socket, sys
server = open("/etc/resolv.conf").read().split("nameserver")[1].split()[0]
def answers():
    try: return bool(socket.create_connection((server, 53), 0.5))
    except TimeoutError: return False
sys.exit(not any(answers() == (sys.argv[1] == "yes") for _ in range(60)))"#;

const WEB: &str = "apiVersion: v1\nkind: Service\nmetadata: {name: web}\n\
                   spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}\n---\n";
/// Only friends may connect to `web`, and `closed` may connect to nobody.
pub(crate) const POLICIES: &str = "
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web}
spec:
  podSelector: {matchLabels: {app: web}}
  ingress: [{from: [{podSelector: {matchLabels: {app: friend}}}], ports: [{port: 8080}]}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: closed}
spec: {podSelector: {matchLabels: {app: closed}}, policyTypes: [Egress]}
";

#[test]
fn pods_connect_as_policies_say_directly_and_through_services() {
    with_shim(&[PYTHON], |shim| {
        let (dir, runtime) = (tempfile::tempdir().unwrap(), runtime());
        let cluster = Cluster::builder().data_dir(dir.path()).agents(2).shim(&shim);
        let cluster = runtime.block_on(cluster.pod_networks(true).start()).unwrap();
        let apply =
            |manifest: &str| runtime.block_on(cluster.apply("pods.yaml", manifest)).unwrap();
        let none = &[] as &[&str];
        apply(&format!(
            "{WEB}{}{}",
            pod("web", "node-1", "web", SERVE, none),
            pod("open", "node-2", "open", SERVE, none)
        ));
        let address = |name: &str| {
            let found = cluster.until(TIMEOUT, |snapshot| {
                let status = snapshot.get::<Pod>(&key(name))?.status.clone()?;
                let runs = status.container_statuses?.first()?.ready;
                status.pod_ip.filter(|_| runs)?.parse::<Ipv4Addr>().ok()
            });
            runtime.block_on(found).unwrap_or_else(|| panic!("{name} runs"))
        };
        let (web, open) = (address("web"), address("open"));
        let service = cluster_ip(&cluster, "web");
        answers((service, 80).into(), &BTreeSet::from(["web"]));

        let sees = |direct: &str, by_service: &str, other: &str| {
            [
                format!("{web}:8080:{direct}"),
                format!("{service}:80:{by_service}"),
                format!("{open}:8080:{other}"),
            ]
        };
        // The pod runs already, and gets its rules a moment later.
        apply(POLICIES);
        for port in [53, 8080] {
            apply(&format!(
                "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {{name: to-{port}}}\nspec:\n  \
                 podSelector: {{matchLabels: {{app: to-{port}}}}}\n  \
                 egress: [{{to: [{{podSelector: {{}}}}], ports: [{{port: {port}}}]}}]"
            ));
        }
        let clients = [
            pod("friend", "node-2", "friend", TRY, &sees("yes", "yes", "yes")),
            pod("stranger", "node-1", "stranger", TRY, &sees("no", "no", "yes")),
            pod("closed", "node-1", "closed", TRY, &sees("no", "no", "no")),
            pod("dns-closed", "node-1", "closed", TRY_DNS, &["no"]),
            pod("dns-other-port", "node-1", "to-8080", TRY_DNS, &["no"]),
            pod("dns-allowed", "node-1", "to-53", TRY_DNS, &["yes"]),
        ];
        apply(&clients.concat());
        for name in ["friend", "stranger", "closed", "dns-closed", "dns-other-port", "dns-allowed"]
        {
            ends_well(&runtime, &cluster, name);
        }
        // The node itself may always connect.
        answers((web, 8080).into(), &BTreeSet::from(["web"]));
        answers((service, 80).into(), &BTreeSet::from(["web"]));

        let kind = GroupKind::new("networking.k8s.io", "NetworkPolicy");
        for name in ["web", "closed"] {
            runtime
                .block_on(cluster.objects().delete(&kind, &key(name), Default::default()))
                .unwrap();
        }
        apply(&pod("later", "node-1", "stranger", TRY, &sees("yes", "yes", "yes")));
        ends_well(&runtime, &cluster, "later");

        delete_workloads(&runtime, &cluster);
        runtime.block_on(cluster.shutdown()).unwrap();
    });
}
