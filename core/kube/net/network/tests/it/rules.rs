//! The kernel's rules for Services on their own.

use super::machine::{on_machine, run};
use super::pod::{Call, PORT, Pod, client, hear};
use super::world::{WEB, address, network};
use quorate_pod_network::{Endpoints, Error, PodNetwork, ServicePort, ServiceRules, Subnet};
use quorate_test_support::{Need, on_path, require};
use rustix::thread::{CapabilitySet, capabilities, set_capabilities};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

const RANGE: [u8; 4] = [10, 77, 0, 0];

fn open() -> Result<Option<ServiceRules>, Error> {
    ServiceRules::open(Subnet::new(RANGE.into(), 16))
}

#[test]
fn one_process_owns_the_rules_which_end_with_the_pod_network() {
    let Some(()) = on_path(&["nft"]) else { return };
    on_machine(|| {
        assert!(open().unwrap().is_none(), "pods have no network here");
        let pods = network(1);
        let first = open().unwrap().unwrap();
        let denied = |error: &Error| matches!(error, Error::Kernel { source, .. } if source.kind() == ErrorKind::PermissionDenied);
        assert!(open().is_err_and(|error| denied(&error)));
        let table = "quorate-10-77-services";
        assert!(run("nft list ruleset").contains(table));
        if require(Need::Platform("Linux 6.9, which protects nftables tables"), are_protected())
            .is_some()
        {
            // Reloading a firewall does this.
            run("nft flush ruleset");
            assert!(run("nft list ruleset").contains(table));
        }
        drop(first);
        assert!(run("nft list ruleset").contains(table));
        // The table disappears with the last of both, the process and the network.
        let next = open().unwrap().unwrap();
        pods.close().unwrap();
        drop(next);
        assert!(!run("nft list ruleset").contains(table));
        let pods = network(1);
        drop(open().unwrap().unwrap());
        pods.close().unwrap();
        assert!(!run("nft list ruleset").contains(table));
        // A table that the kernel does not protect still belongs to one process only.
        let _pods = network(1);
        run(&format!("nft add table ip {table}"));
        let _first = open().unwrap().unwrap();
        assert!(open().is_err_and(|error| denied(&error)));
        let removed = ServiceRules::remove_abandoned(Subnet::new(RANGE.into(), 16));
        assert!(removed.is_err_and(|error| denied(&error)));
    });
}

/// Whether the kernel protects tables that outlive their process from others, as since Linux 6.9.
fn are_protected() -> bool {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
    let mut numbers = release.split(['.', '-']).map_while(|number| number.parse::<u32>().ok());
    [numbers.next().unwrap(), numbers.next().unwrap()] >= [6, 9]
}

/// The Service `web` for a protocol, with these pods.
fn web(protocol: u8, pods: &[char]) -> BTreeMap<ServicePort, Endpoints> {
    let port = ServicePort { protocol, address: *WEB.ip(), port: WEB.port() };
    let pods = pods.iter().map(|name| SocketAddrV4::new(address(*name), PORT));
    [(port, Endpoints::new(pods.collect(), None))].into()
}

/// The pods `a` and `b` on a network that exists until it is dropped.
fn two_pods() -> ([Pod; 2], PodNetwork) {
    let network = network(1);
    let pods = [Pod::start("a"), Pod::start("b")];
    for (name, pod) in ['a', 'b'].into_iter().zip(&pods) {
        network.connect(pod.namespace(), address(name)).unwrap();
    }
    (pods, network)
}

#[test]
fn the_rules_of_a_process_serve_until_those_of_the_next_one_replace_them() {
    on_machine(|| {
        let _connected = two_pods();
        let lead_to = |name| {
            let mut rules = open().unwrap().unwrap();
            if rules.takes_over() {
                assert_eq!(Call::to(WEB).unwrap().name, if name == 'a' { 'b' } else { 'a' });
            }
            // One Service among many others.
            let mut all = services(500, 4);
            all.extend(web(6, &[name]));
            rules.update(&all, &BTreeSet::new()).unwrap();
            assert_eq!(Call::to(WEB).unwrap().name, name);
        };
        lead_to('a');
        // The one packet that is passing the rules while the kernel switches them may match neither the former nor the
        // new ones. It then goes to the proxy, which does not listen here. A gap between both would last for longer.
        let needs_retry = || match Call::to(WEB) {
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
                Call::to(WEB).map(|_| true)
            }
            call => call.map(|_| false),
        };
        let client =
            std::thread::spawn(move || (0..3000).filter(|_| needs_retry().unwrap()).count());
        let mut switches = 0;
        while !client.is_finished() {
            lead_to(['b', 'a'][switches % 2]);
            switches += 1;
        }
        let retries = client.join().expect("somebody always answers");
        // Few switches meet a packet, whereas a short gap would refuse a connection at most of them.
        assert!(retries <= 2 + switches / 4, "{retries} refusals in {switches} switches");
    });
}

#[test]
fn rules_that_cannot_be_updated_are_removed_or_reported() {
    let Some(()) = on_path(&["nft"]) else { return };
    on_machine(|| {
        let network = network(1);
        let (pod, none) = (Pod::start("a"), BTreeSet::new());
        network.connect(pod.namespace(), address('a')).unwrap();
        let (served, nobody) = (web(6, &['a']), web(6, &[]));
        let mut rules = open().unwrap().unwrap();
        rules.update(&served, &none).unwrap();
        let mut rights = capabilities(None).unwrap();
        rights.effective.remove(CapabilitySet::NET_ADMIN);
        set_capabilities(None, rights).unwrap();
        let error = rules.update(&nobody, &none).unwrap_err();
        rights.effective.insert(CapabilitySet::NET_ADMIN);
        set_capabilities(None, rights).unwrap();
        assert!(matches!(error, Error::Outdated { .. }), "{error}");
        assert_eq!(Call::to(WEB).unwrap().name, 'a', "they are in force");
        drop(rules);

        let mut rules = open().unwrap().unwrap();
        rules.update(&served, &none).unwrap();
        run("ip link delete quorate-10-77");
        let error = rules.update(&nobody, &none).unwrap_err();
        assert!(matches!(error, Error::Kernel { .. }), "{error}");
        assert!(!run("nft list ruleset").contains("quorate-10-77-services"));
    });
}

/// This many Services with three pods each, of which one depends on `taste`.
fn services(count: u16, taste: u8) -> BTreeMap<ServicePort, Endpoints> {
    let port = |number: u16| {
        let [high, low] = number.to_be_bytes();
        let address = Ipv4Addr::new(10, 77, 128 + high, 1 + low % 254);
        let port = ServicePort { protocol: 6, address, port: 80 + u16::from(low / 254) };
        let pods = [2, 3, taste].map(|pod| SocketAddrV4::new([10, 77, 1, pod].into(), 8080));
        let affinity = (number.is_multiple_of(10)).then_some(Duration::from_secs(60));
        (port, Endpoints::new(pods.into(), affinity))
    };
    (0..count).map(port).collect()
}

#[test]
fn thousands_of_services_are_installed_changed_and_removed() {
    on_machine(|| {
        network(1);
        let mut rules = open().unwrap().unwrap();
        let told = |rules: &ServiceRules| -> BTreeSet<ServicePort> {
            rules.connections().unwrap().into_keys().collect()
        };
        let none = BTreeSet::new();
        for (count, taste) in [(5000, 4), (5000, 5), (10, 6)] {
            rules.update(&services(count, taste), &none).unwrap();
            assert_eq!(told(&rules), services(5000, taste).into_keys().collect());
        }
        // A large Service, and many pods restricted by policies.
        let pod = |number: u32| Ipv4Addr::from(u32::from_be_bytes([10, 77, 1, 0]) + number);
        let pods = (0..3000).map(|number| SocketAddrV4::new(pod(number), 8080));
        let port = ServicePort { protocol: 17, address: [10, 77, 200, 1].into(), port: 53 };
        let large = BTreeMap::from([(port, Endpoints::new(pods.collect(), None))]);
        rules.update(&large, &(0..5000).map(pod).collect()).unwrap();
        assert_eq!(rules.ports(), 5001);
        let mut gone = services(5000, 0);
        gone.values_mut().for_each(|endpoints| *endpoints = Endpoints::default());
        rules.update(&gone, &none).unwrap();
        assert_eq!(told(&rules), BTreeSet::from([port]));
    });
}

#[test]
fn stale_udp_flows_are_cleared_after_a_takeover() {
    on_machine(|| {
        let _connected = two_pods();
        let lead_to = |name| {
            let mut rules = open().unwrap().unwrap();
            rules.update(&web(17, &[name]), &BTreeSet::new()).unwrap();
            rules
        };
        let client = client(WEB);
        let before = lead_to('a');
        hear(&client, 'a');
        drop(before);
        // The client continues from the same port.
        let _after = lead_to('b');
        hear(&client, 'b');
    });
}
