//! NetworkPolicies, tested by pods that try to connect to each other.

use super::cluster::{PYTHON, SERVE, answers, pod, service, web_server};
use super::machine::with_machine;
use crate::key;
use quorate::types::GroupKind;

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
    with_machine(&[PYTHON], |machine| {
        let cluster = machine
            .start(machine.builder().agents(2).network(|network| network.pod_networks(true)));
        let open = pod("open", "node-2", "open", SERVE, &[] as &[&str]);
        cluster.apply(&[service("web"), web_server("web", "node-1"), open].concat());
        let (web, open) = (cluster.pod_ip("web"), cluster.pod_ip("open"));
        let service = cluster.cluster_ip("web");
        answers((service, 80).into(), &["web"]);

        let sees = |direct: &str, by_service: &str, other: &str| {
            [
                format!("{web}:8080:{direct}"),
                format!("{service}:80:{by_service}"),
                format!("{open}:8080:{other}"),
            ]
        };
        // The pod runs already, and gets its rules a moment later.
        cluster.apply(POLICIES);
        for port in [53, 8080] {
            cluster.apply(&format!(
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
        cluster.run(&clients.concat());
        // The node itself may always connect.
        answers((web, 8080).into(), &["web"]);
        answers((service, 80).into(), &["web"]);

        let kind = GroupKind::new("networking.k8s.io", "NetworkPolicy");
        for name in ["web", "closed"] {
            cluster.delete(&kind, &key(name));
        }
        cluster.run(&pod("later", "node-1", "stranger", TRY, &sees("yes", "yes", "yes")));

        cluster.delete_workloads();
        cluster.shutdown();
    });
}
