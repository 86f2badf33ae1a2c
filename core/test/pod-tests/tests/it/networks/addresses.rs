//! Machines with several addresses, and networks that pass only the machines' own.

use super::backends::forbid_plain;
use super::cluster::{ASK, PYTHON, SERVE, answers, ask, pod, service, web_server};
use super::machine::with_machine;
use super::two_machines::{FAR, TwoMachines, with_two_machines};
use crate::key;
use quorate::kinds::{Ingress, Service};
use quorate_test_support::netns::run;
use quorate_test_support::{on_path, until};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener, TcpStream};

const FLOATING: Ipv4Addr = Ipv4Addr::new(192, 168, 77, 100);

const EXPOSED: &str = "
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 81, nodePort: 30080, targetPort: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec: {defaultBackend: {service: {name: web, port: {number: 81}}}}
";

/// Lets clients reach nothing but the second machine.
const EGRESS: &str = "
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: clients}
spec:
  podSelector: {matchLabels: {app: client}}
  policyTypes: [Egress]
  egress: [{to: [{ipBlock: {cidr: 192.168.77.2/32}}]}]
";

#[test]
fn a_node_answers_at_all_addresses_unless_it_is_narrowed_or_upgraded() {
    with_two_machines(&[PYTHON], |machines, cluster| {
        let serves_only = |open: &[Ipv4Addr]| {
            for address in [FAR, FLOATING, Ipv4Addr::LOCALHOST] {
                for port in [30_080, 81, 80] {
                    let is_open =
                        || machines.on_far(|| TcpStream::connect((address, port)).is_ok());
                    until(&format!("{address}:{port} follows {open:?}"), || {
                        is_open() == open.contains(&address)
                    });
                }
            }
        };
        cluster.apply(&(web_server("a", "far") + EXPOSED));
        answers((FAR, 30_080).into(), &["a"]);
        machines.on_far(|| run(&format!("ip address add {FLOATING}/24 dev eth0")));
        serves_only(&[FAR, FLOATING, Ipv4Addr::LOCALHOST]);
        answers((FLOATING, 30_080).into(), &["a"]);
        assert!(!run("ip link").contains("qtun-"), "neighbours need no tunnel");

        machines.stop_worker();
        let narrowed = machines
            .worker("far")
            .node(|node| node.node_port_addresses(FLOATING.to_string().parse().unwrap()));
        machines.join(narrowed.node(|node| node.external_ip(FLOATING.into())), None).unwrap();
        serves_only(&[FLOATING]);
        cluster.wait_for("the external address is listed", |snapshot| {
            let service = snapshot.get::<Service>(&key("web"))?;
            let ingress = snapshot.get::<Ingress>(&key("web"))?;
            let of_service = service.object.pointer("/status/loadBalancer/ingress")?.as_array()?;
            let of_ingress = ingress.object.pointer("/status/loadBalancer/ingress")?.as_array()?;
            let is_listed = [of_service, of_ingress]
                .iter()
                .all(|all| all.iter().any(|it| it["ip"] == "192.168.77.100"));
            (is_listed && of_service.len() == 1).then_some(())
        });

        // The directory of an earlier release lacks this file.
        machines.stop_worker();
        std::fs::remove_file(machines.near.dir.path().join("far/nodeports-on-all-addresses"))
            .unwrap();
        machines.join(machines.worker("far"), None).unwrap();
        serves_only(&[FAR]);
    });
}

#[test]
fn where_plain_routes_fail_a_tunnel_leads_to_pods_and_to_no_other_program() {
    let Some(()) = on_path(&["nft"]) else { return };
    with_machine(&[PYTHON], |near| {
        let machines = TwoMachines::unjoined(near, near.builder());
        let cluster = &machines.cluster;
        forbid_plain("far");
        run("nft add rule ip plain postrouting oifname far tcp dport 8080 drop");
        let _private = machines.on_far(|| TcpListener::bind("0.0.0.0:2222").unwrap());
        machines.join(machines.worker("far"), None).unwrap();
        let exporter =
            pod("host", "far", "host", &SERVE.replace("0.0.0.0", &FAR.to_string()), &[] as &[&str]);
        let exporter = exporter.replace("nodeName:", "hostNetwork: true\n  nodeName:");
        cluster.apply(
            &[web_server("a", "far"), exporter, service("host"), EGRESS.to_owned()].concat(),
        );
        let far_pod = cluster.pod_ip("a");
        answers((far_pod, 8080).into(), &["a"]);

        let host = cluster.cluster_ip("host");
        until("the pod with the machine's network answers", || {
            ask((host, 80).into()).is_ok_and(|it| !it.is_empty())
        });
        cluster.run(&pod("client", "node-1", "client", ASK, &[format!("{host}:80")]));
        let [a, b, c, _] = far_pod.octets();
        for last in [0, 1] {
            let error = TcpStream::connect((Ipv4Addr::new(a, b, c, last), 2222)).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::ConnectionRefused);
        }
        machines.stop();
    });
}
