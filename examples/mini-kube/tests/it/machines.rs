//! Servers and agents on machines that share one network, and have their default routes in another.

use super::harness::{TestDir, ok, succeeded, text};
use super::processes::{Program, Release};
use quorate::network::{ClusterRange, RangeOwner, RangeRegistry};
use quorate_test_support::netns::{self, run};
use quorate_test_support::{on_path, until};
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};

const ADDRESSES: &str = "get nodes -o jsonpath={.items[*].status.addresses[0].address}";
const JOIN: &str =
    "server --name b --join https://192.168.7.1:6443 --token-file DIR/1/server-token";

/// The machine N has 192.168.7.N, fd00:7::N and the data directory `N`. The test's thread is on the one that has
/// started a program last.
struct Network {
    machines: Vec<File>,
    dir: TestDir,
}

impl Network {
    fn new() -> Option<Self> {
        let dir = TestDir::isolated()?;
        run("ip link add name lan up type bridge");
        let mut machines = vec![netns::current()];
        for n in 1..=3 {
            let machine = netns::create();
            netns::link(&format!("to{n}"), &machine);
            netns::inside(&machine, || {
                run(&format!("ip address add 192.168.7.{n}/24 dev eth0"));
                run(&format!("ip address add fd00:7::{n}/64 dev eth0 nodad"));
                run("ip link add nat up type veth peer name far");
                run("ip link set far up");
                run("ip address add 10.0.2.15/24 dev nat");
                run("ip route add default via 10.0.2.2");
            });
            machines.push(machine);
            run(&format!("ip link set to{n} master lan up"));
        }
        Some(Self { machines, dir })
    }

    fn enter(&self, machine: usize) {
        netns::enter(&self.machines[machine]);
    }

    fn start(&self, machine: usize, line: &str) -> Program {
        let mut program = self.spawn(machine, line);
        program.ready();
        program
    }

    fn spawn(&self, machine: usize, line: &str) -> Program {
        self.enter(machine);
        let line = format!("{line} --data-dir DIR/{machine}")
            .replace("DIR", self.dir.path().to_str().unwrap());
        Program::start(&Release::current(), &line, self.dir.path().join(format!("{machine}.log")))
    }

    /// Runs a kubectl command, which has to succeed.
    fn kubectl(&self, line: &str, input: &str) {
        succeeded(line, &self.dir.run("1/kubeconfig", line, input));
    }

    fn shows(&self, line: &str, expected: &str) {
        until(expected, || text(&self.dir.run("1/kubeconfig", line, "").stdout).contains(expected));
    }
}

#[test]
fn machines_join_over_ipv6_keep_their_addresses_and_restart_without_tokens() {
    let Some(network) = Network::new() else { return };
    let _a = network.start(1, "server --name a --advertise fd00:7::1");
    let server = "server --name b --join https://[fd00:7::1]:6443 --token-file DIR";
    let agent = "agent --server https://192.168.7.1:6443 --token-file DIR";
    let b = network.start(2, &format!("{server}/1/server-token"));
    let c = network.start(3, &format!("{agent}/1/join-token --name c"));
    network.shows(ADDRESSES, "192.168.7.1 192.168.7.2 192.168.7.3");
    network.shows(
        "get nodes -l node-role.kubernetes.io/control-plane -o jsonpath=<{..metadata.name}>",
        "<a b>",
    );

    drop((b, c));
    run("ip address add 192.168.7.100/32 dev eth0");
    run("ip route add 192.168.7.1 dev eth0 src 192.168.7.100");
    let _b = network.start(2, &format!("{server}/gone"));
    let _c = network.start(3, &format!("{agent}/gone --kubelet-port 7000"));
    network.shows("get node c -o jsonpath={..kubeletEndpoint.Port}", "7000");
    network.shows(ADDRESSES, "192.168.7.1 192.168.7.2 192.168.7.3");
}

#[test]
fn the_first_server_learns_its_card_from_the_second() {
    let Some(()) = on_path(&["nft"]) else { return };
    let Some(network) = Network::new() else { return };
    // At its start, the host of the first one is none of its addresses.
    let _a = network.start(1, "server --name a --host 192.168.7.1 --advertise 192.168.7.100");
    network.shows(ADDRESSES, "10.0.2.15");
    network.enter(2);
    run(
        "nft add table nat { chain out { type nat hook output priority 0; ip daddr 192.168.7.100 dnat to 192.168.7.1; }; }",
    );
    let _b = network.start(2, JOIN);
    network.shows(ADDRESSES, "192.168.7.1 192.168.7.2");
    network.shows("get endpointslices -o jsonpath=<{..addresses[0]}>", "<192.168.7.1 192.168.7.2>");
}

#[test]
fn a_service_gets_a_port_of_the_machine_only_once_it_is_released() {
    let Some(network) = Network::new() else { return };
    network.enter(1);
    let addresses = ["0.0.0.0:22", "192.168.7.1:23"];
    let files =
        addresses.map(|at| network.dir.path().join(format!("1/nodes/a/machine-ports/tcp-{at}")));
    let programs = addresses.map(|at| TcpListener::bind(at).unwrap());
    let start = || network.start(1, "server --name a --advertise 192.168.7.1");
    let first = start();
    until("the ports are recorded", || files.iter().all(|file| file.exists()));
    drop((first, programs));

    let _second = start();
    for (port, file) in [22, 23].into_iter().zip(files) {
        network.kubectl(&format!("create service loadbalancer s{port} --tcp {port}"), "");
        // Without an endpoint, the Service would refuse connections anyway.
        let slice = format!(
            "apiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\naddressType: IPv4\n\
             metadata: {{name: s{port}, labels: {{kubernetes.io/service-name: s{port}}}}}\n\
             endpoints: [{{addresses: [192.168.7.1]}}]\nports: [{{name: '{port}', port: 8080}}]"
        );
        network.kubectl("create -f -", &slice);
        network.shows("get events", &format!("delete {}", file.display()));
        let is_served = || TcpStream::connect(("192.168.7.1", port)).is_ok();
        assert!(!is_served());
        fs::remove_file(file).unwrap();
        until("the Service has the port", is_served);
    }
}

#[test]
fn an_ingress_gets_a_port_of_the_machine_only_once_it_is_released() {
    let Some(network) = Network::new() else { return };
    network.enter(1);
    let file = network.dir.path().join("1/nodes/a/machine-ports/tcp-0.0.0.0:80");
    let program = TcpListener::bind("0.0.0.0:80").unwrap();
    let _a = network.start(1, "server --name a --advertise 192.168.7.1");
    until("the port is recorded", || file.exists());
    drop(program);
    network.kubectl("create ingress web --rule web.test/=web:80", "");
    network.shows("get events", &format!("delete {}", file.display()));
    let is_served = || TcpStream::connect("192.168.7.1:80").is_ok();
    assert!(!is_served());
    fs::remove_file(file).unwrap();
    until("the Ingress has the port", is_served);
}

#[test]
fn a_server_that_joins_says_which_card_the_first_has_to_advertise() {
    let Some(network) = Network::new() else { return };
    let a = network.start(1, "server --name a");
    let (b, remedy) = (network.spawn(2, JOIN), "--advertise 192.168.7.1:6443");
    until("the way out is named", || b.log().contains(remedy));
    assert!(b.log().contains("advertises 10.0.2.15:6445"), "{}", b.log());
    drop((a, b));
    let _a = network.start(1, &format!("server --name a {remedy}"));
    let _b = network.start(2, JOIN);
    network.shows(ADDRESSES, "192.168.7.1 192.168.7.2");
}

#[test]
fn a_backup_replaces_a_fresh_cluster_that_had_other_ranges() {
    let Some(network) = Network::new() else { return };
    let dir = network.dir.path().display();
    let lost =
        network.start(2, "server --name a --advertise 192.168.7.2 --cluster-cidr 172.28.0.0/16");
    ok(&format!("store backup {dir}/backup --data-dir {dir}/2"));
    drop(lost);
    let server = "server --name b --advertise 192.168.7.1";
    drop(network.start(1, server));
    let restore = format!("restore --in-place {dir}/backup {server} --data-dir {dir}/1");
    ok(&restore);
    let _restored = network.start(1, server);
    let range = fs::read_to_string(format!("{dir}/1/nodes/b/pod-addresses")).unwrap();
    assert!(range.starts_with("172.28."), "{range}");
    network.shows("get node b -o jsonpath={.spec.podCIDR}", &range);
}

#[test]
fn a_server_that_loses_its_agent_warns_of_the_pods_that_are_left() {
    let Some(network) = Network::new() else { return };
    let server = "server --name a --advertise 192.168.7.1";
    let first = network.start(1, server);
    let spec =
        r#"{"spec":{"containers":[{"name":"main","image":"file:///bin/sleep","args":["120"]}]}}"#;
    network.kubectl(&format!("run idle --image sleep --overrides {spec}"), "");
    network.shows("get pod idle", "Running");
    drop(first);
    let logs =
        ["", "--disable-agent"].map(|more| network.start(1, &format!("{server} {more}")).log());
    let remedy = format!("stop-pods --data-dir {}/1", network.dir.path().display());
    ok(&remedy);
    assert_eq!(logs.map(|log| log.contains(&remedy)), [false, true]);
}

#[test]
fn a_server_avoids_a_routed_range_and_the_doctor_names_it() {
    let Some(network) = Network::new() else { return };
    network.enter(1);
    run("ip route add 10.0.0.0/8 via 192.168.7.254");
    let doctor = format!("doctor --data-dir {}/1", network.dir.path().display());
    let report = text(&super::harness::mini_kube(&doctor).stdout);
    assert!(report.contains("already routes 10.0.0.0/8"), "{report}");
    let _a = network.start(1, "server --name a --advertise 192.168.7.1");
    // Which range is left depends on the number that the cluster has got.
    let range = fs::read_to_string(network.dir.path().join("1/nodes/a/pod-addresses")).unwrap();
    let first: Ipv4Addr = range.split('/').next().unwrap().parse().unwrap();
    assert!(first.octets()[0] != 10 && !first.is_loopback(), "{range}");
    let routes = run(&format!("ip route show {}", range.trim()));
    assert!(routes.contains("dev quorate-"), "{range}: {routes}");
}

#[test]
fn machines_behind_nat_report_their_public_addresses_and_their_pods_reach_the_api() {
    let Some(()) = on_path(&["nft"]) else { return };
    let Some(network) = Network::new() else { return };
    let _a =
        network.start(1, "server --name a --node-address 192.168.7.1 --advertise 192.168.7.101");
    network.enter(2);
    run(
        "nft add table cloud { chain private { type filter hook output priority -150; ip daddr 192.168.7.1 ct state new drop; }; }",
    );
    run(
        "nft add table cloud { chain public { type nat hook output priority 0; ip daddr 192.168.7.101 dnat to 192.168.7.1; }; }",
    );
    let _b = network.start(2, "agent --name b --address 192.168.7.102 --server https://192.168.7.101:6443 --token-file DIR/1/join-token");
    network.shows(
        "get nodes -o jsonpath={..addresses[*].address}",
        "192.168.7.1 192.168.7.101 a 192.168.7.2 192.168.7.102 b",
    );
    let service =
        network.dir.run("1/kubeconfig", "get service kubernetes -o jsonpath={.spec.clusterIP}", "");
    let service = format!("{}:443", text(&service.stdout));
    until("a server answers through the Service, if only with an alert", || {
        let mut stream = TcpStream::connect(&service)?;
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
        stream.read_exact(&mut [0])
    });
}

#[test]
fn a_server_that_joins_from_the_machine_of_another_cluster_renumbers_nothing() {
    let Some(network) = Network::new() else { return };
    let _a = network.start(1, "server --name a --advertise 192.168.7.1");
    network.shows(ADDRESSES, "192.168.7.1");
    let line = "get service kubernetes -o jsonpath={.spec.clusterIP}";
    let service = || text(&network.dir.run("1/kubeconfig", line, "").stdout);
    let before = service();
    let range = ClusterRange::containing(before.parse().unwrap()).unwrap();
    let other = tempfile::NamedTempFile::new().unwrap();
    RangeRegistry::shared()
        .enter(range, &RangeOwner { file: other.path().to_owned(), cluster: None });
    let b = network.start(2, JOIN);
    assert!(b.log().contains("taking over"), "{}", b.log());
    assert_eq!(service(), before);
}

#[test]
fn an_agent_beside_its_server_has_the_same_address() {
    let Some(network) = Network::new() else { return };
    let _a = network.start(1, "server --name a --advertise 192.168.7.1");
    let dir = network.dir.path().display();
    let join = format!("--server https://192.168.7.1:6443 --token-file {dir}/1/join-token");
    let line = format!("agent --name b {join} --data-dir {dir}/b");
    let _b = Program::start(&Release::current(), &line, network.dir.path().join("b.log"));
    network.shows(ADDRESSES, "192.168.7.1 192.168.7.1");
}

/// Restarts a program while its machine has no address, and adds the address once the program waits for it.
fn start_before_the_address(network: &Network, machine: usize, line: &str) -> Program {
    const WAITING: &str = "waiting for this machine's address";
    network.enter(machine);
    run("ip address flush dev eth0");
    let log = network.dir.path().join(format!("{machine}.log"));
    let before = fs::read_to_string(log).unwrap().matches(WAITING).count();
    let mut program = network.spawn(machine, line);
    until("the program waits", || program.log().matches(WAITING).count() > before);
    run(&format!("ip address add 192.168.7.{machine}/24 dev eth0"));
    program.ready();
    program
}

#[test]
fn a_restarted_server_waits_for_the_address_of_its_machine() {
    let Some(()) = on_path(&["ip"]) else { return };
    let Some(network) = Network::new() else { return };
    network.enter(1);
    run("ip address flush dev nat");
    drop(network.start(1, "server --name a"));
    for (boot, more) in ["", "--advertise 192.168.7.1"].into_iter().enumerate() {
        let line = format!("server --name a --node-label boot={boot} {more}");
        let _a = start_before_the_address(&network, 1, &line);
        network.shows(&format!("{ADDRESSES} -l boot={boot}"), "192.168.7.1");
        let kubeconfig = fs::read_to_string(network.dir.path().join("1/kubeconfig")).unwrap();
        assert!(kubeconfig.contains("https://192.168.7.1:6443"));
    }
}

#[test]
fn a_restarted_agent_waits_for_the_address_of_its_machine() {
    let Some(()) = on_path(&["ip"]) else { return };
    let Some(network) = Network::new() else { return };
    let _a = network.start(1, "server --name a --advertise 192.168.7.1");
    let agent = "agent --name b --server https://192.168.7.1:6443 --token-file DIR/1/join-token";
    drop(network.start(2, agent));
    run("ip address flush dev nat");
    let _b = start_before_the_address(&network, 2, &format!("{agent} --node-label boot=1"));
    network.shows(&format!("{ADDRESSES} -l boot=1"), "192.168.7.2");
}

#[test]
fn a_server_does_not_advertise_its_pod_bridge() {
    let Some(()) = on_path(&["ip"]) else { return };
    let Some(network) = Network::new() else { return };
    network.enter(1);
    run("ip address flush dev nat");
    // Without a default route, the lowest address comes first.
    run("ip link add name quorate-7 up type bridge");
    run("ip address add 10.23.0.1/24 dev quorate-7");
    let _a = network.start(1, "server --name a --disable-agent");
    let advertised = fs::read_to_string(network.dir.path().join("1/advertise-address")).unwrap();
    assert_eq!(advertised, "192.168.7.1\n");
}

#[test]
fn an_agent_joins_at_the_external_ip_of_a_server() {
    let Some(()) = on_path(&["ip", "nft"]) else { return };
    let Some(network) = Network::new() else { return };
    let _a = network
        .start(1, "server --name a --advertise 192.168.7.1 --node-external-ip 192.168.7.101");
    network.enter(2);
    run(
        "nft add table cloud { chain public { type nat hook output priority 0; ip daddr 192.168.7.101 dnat to 192.168.7.1; }; }",
    );
    let _b = network.spawn(
        2,
        "agent --name b --server https://192.168.7.101:6443 --token-file DIR/1/join-token",
    );
    network.shows(ADDRESSES, "192.168.7.1 192.168.7.2");
}

#[test]
fn a_load_balancer_is_pending_until_its_port_is_free() {
    let Some(network) = Network::new() else { return };
    let _a = network.start(1, "server --name a --advertise 192.168.7.1");
    let address =
        |name: &str| format!("get service {name} -o jsonpath=<{{.status.loadBalancer..ip}}>");
    network.kubectl("create service loadbalancer first --tcp 8000", "");
    network.shows(&address("first"), "<192.168.7.1>");
    network.kubectl("create service loadbalancer second --tcp 8000", "");
    network.shows("get events", "The Service default/first has the port 8000");
    network.shows(&address("second"), "<>");
    network.kubectl("delete service first", "");
    network.shows(&address("second"), "<192.168.7.1>");

    network.kubectl("create ingress web --rule web.test/=second:8000", "");
    until("the Ingress has its port", || TcpStream::connect("192.168.7.1:80").is_ok());
    network.kubectl("create service loadbalancer http --tcp 80", "");
    network.shows("get events", "Ingress controller has the port 80");
    network.shows(&address("http"), "<>");
    network.kubectl("delete ingress web", "");
    network.shows(&address("http"), "<192.168.7.1>");
}

#[test]
fn a_deleted_node_of_a_server_returns_with_its_role_labels_and_taints() {
    let Some(network) = Network::new() else { return };
    let options = "--node-label zone=a --node-taint edge:NoSchedule";
    let _a = network.start(1, &format!("server --name a --advertise 192.168.7.1 {options}"));
    let line = "get nodes -l node-role.kubernetes.io/control-plane,zone=a,!former -o jsonpath={..taints[*].key}";
    network.shows(line, "edge");
    network.kubectl("label node a former=true", "");
    network.kubectl("delete node a --wait=false", "");
    network.shows(line, "edge");
}

#[test]
fn a_running_server_follows_a_new_address() {
    let Some(()) = on_path(&["ip"]) else { return };
    let Some(network) = Network::new() else { return };
    network.enter(1);
    run("ip address flush dev nat");
    let _a = network.start(1, "server --name a");
    network.shows(ADDRESSES, "192.168.7.1");
    run("ip address del 192.168.7.1/24 dev eth0");
    run("ip address add 192.168.7.21/24 dev eth0");
    until("the kubeconfig has the new address", || {
        let kubeconfig = fs::read_to_string(network.dir.path().join("1/kubeconfig")).unwrap();
        kubeconfig.contains("https://192.168.7.21:6443")
    });
    network.shows(ADDRESSES, "192.168.7.21");
}

#[test]
fn a_running_agent_follows_a_new_address() {
    let Some(()) = on_path(&["ip"]) else { return };
    let Some(network) = Network::new() else { return };
    let _a = network.start(1, "server --name a --advertise 192.168.7.1 --disable-agent");
    let agent = "agent --name b --server https://192.168.7.1:6443 --token-file DIR/1/join-token";
    let _b = network.start(2, agent);
    network.shows(ADDRESSES, "192.168.7.2");
    run("ip address del 192.168.7.2/24 dev eth0");
    run("ip address add 192.168.7.32/24 dev eth0");
    network.shows(ADDRESSES, "192.168.7.32");
}

#[test]
fn an_agent_and_the_doctor_ask_for_a_name_that_the_certificate_lacks() {
    let Some(()) = on_path(&["ip", "nft"]) else { return };
    let Some(network) = Network::new() else { return };
    let _a = network.start(1, "server --name a --advertise 192.168.7.1 --disable-agent");
    network.enter(2);
    run(
        "nft add table balancer { chain out { type nat hook output priority 0; ip daddr 192.168.7.101 dnat to 192.168.7.1; }; }",
    );
    let doctor = |host: &str| {
        let dir = network.dir.path().display();
        let line = format!("doctor agent --data-dir {dir}/2 --server https://{host}:6443");
        text(&super::harness::mini_kube(&line).stdout)
    };
    assert!(doctor("192.168.7.101").contains("with --host 192.168.7.101"));
    assert!(!doctor("192.168.7.1").contains("--host "));
    let agent = "agent --name b --server https://192.168.7.101:6443 --token-file DIR/1/join-token";
    let b = network.spawn(2, agent);
    until("the agent names the option", || b.log().contains("with --host"));
}

#[test]
fn an_agent_says_what_to_do_after_its_server_was_reset() {
    let Some(network) = Network::new() else { return };
    let server = "server --name a --advertise 192.168.7.1 --disable-agent";
    let a = network.start(1, server);
    let agent = "agent --name b --server https://192.168.7.1:6443 --token-file DIR/1/join-token";
    let b = network.start(2, agent);
    network.shows(ADDRESSES, "192.168.7.2");
    drop(a);
    fs::remove_dir_all(network.dir.path().join("1")).unwrap();
    let _a = network.start(1, server);
    until("the agent names the remedy", || b.log().contains("or was reset"));
}
