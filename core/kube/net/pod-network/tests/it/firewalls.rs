//! Pods and ports behind real firewalls.

use crate::world::{World, nothing_is_left, rules, sh};
use quorate_pod_network::firewall::{Firewall, Port, Protocol, inspect};
use quorate_pod_network::{Monitor, PodNetwork};
use quorate_test_support::netns::on_machine;
use quorate_test_support::until;
use quorate_test_support::{Need, on_path, require};
use rustix::thread::UnshareFlags;
use std::env;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// What most handwritten rules of iptables begin with. `$t` is the program.
const USUAL: &str = "for c in INPUT FORWARD OUTPUT; do $t -A $c -m state --state RELATED,ESTABLISHED -j ACCEPT; done
    $t -A INPUT -i lo -j ACCEPT
    $t -A INPUT -p tcp ! --syn -j DROP
    $t -A INPUT -p tcp -m multiport --dports 22,6443:6445 -m comment --comment 'ssh and \"more\"' -j ACCEPT";

/// Turns on a firewall that admits the ports 6443 to 6445 while pods run, and repairs the network as an agent does.
fn pods_survive(world: &World, firewall: &Firewall, turn_on: impl FnOnce()) {
    let mut monitor = Monitor::open().unwrap();
    turn_on();
    world.pods[0].misses("10.77.1.1:80");
    world.pods[0].misses("192.168.7.2:80");
    until("the firewall is noticed", || monitor.has_changed());
    world.network.keep().unwrap();
    assert_eq!(world.network.missing_rules(), [], "{}", rules());
    world.pods_work();
    let settled = sh("nft --handle --stateless list ruleset") + &rules();
    world.network.keep().unwrap();
    assert_eq!(sh("nft --handle --stateless list ruleset") + &rules(), settled);

    let ports = [
        Port::new(Protocol::Tcp, 6443..=6445, "the API"),
        Port::tcp(10_250, "the kubelet API"),
        Port::new(Protocol::Tcp, 30_000..=32_767, "node ports"),
    ];
    let report = inspect(&ports).unwrap();
    assert_eq!(report.active, std::slice::from_ref(firewall));
    assert_eq!(report.missing.len(), 2, "{report:?}");
    for (missing, port) in report.missing.iter().zip(["192.168.7.1:10250", "192.168.7.1:30500"]) {
        world.neighbour.misses(port);
        sh(&missing.remedy);
        world.neighbour.reaches(port);
    }
    assert_eq!(inspect(&ports).unwrap().missing, []);
    world.neighbour.misses("192.168.7.1:80");
}

fn with_iptables(program: &'static str, firewall: Firewall, end: &'static str) {
    let Some(()) = on_path(&["nft", "iptables-nft", "iptables-legacy"]) else { return };
    on_machine(move || {
        let world = World::new();
        let script =
            format!("t={program}; {USUAL}; for c in INPUT FORWARD OUTPUT; do $t {end}; done");
        pods_survive(&world, &firewall, || drop(sh(&script)));
        // As netfilter-persistent does.
        sh(&format!("saved=$({program}-save); echo \"$saved\" | {program}-restore"));
        world.network.keep().unwrap();
        assert_eq!(sh(&format!("{program}-save")).matches("quorate-10-77:").count(), 5);
        world.close();
        nothing_is_left();
    });
}

#[test]
fn iptables_with_the_policy_drop() {
    with_iptables("iptables-nft", Firewall::Iptables, "-P $c DROP");
}

#[test]
fn iptables_with_a_final_reject() {
    with_iptables("iptables-nft", Firewall::Iptables, "-A $c -j REJECT");
}

#[test]
fn legacy_iptables_with_the_policy_drop() {
    with_iptables("iptables-legacy", Firewall::IptablesLegacy, "-P $c DROP");
}

#[test]
fn legacy_iptables_with_a_final_reject() {
    with_iptables("iptables-legacy", Firewall::IptablesLegacy, "-A $c -j REJECT");
}

#[test]
fn nftables_that_flushes_all_rules_when_it_is_loaded() {
    let Some(()) = on_path(&["nft", "iptables-legacy"]) else { return };
    const LOAD: &str = "nft 'flush ruleset; table inet filter {
        set api { type inet_service; flags interval; elements = { 22, 6443-6445 }; }
        chain lan { ip saddr 192.168.7.2 tcp dport @api counter accept; }
        chain input {
            type filter hook input priority 0; policy drop;
            ct state vmap { established : accept, related : accept, invalid : drop }
            iifname vmap { lo : accept, lan : jump lan }
        }
        chain forward { type filter hook forward priority 0; log; reject; }
    }'";
    on_machine(|| {
        let world = World::new();
        pods_survive(&world, &Firewall::Nftables("inet filter".to_owned()), || drop(sh(LOAD)));
        // People save their rules, and then ours with them.
        sh("saved=$(nft list ruleset); echo \"flush ruleset; $saved\" | nft -f -");
        world.network.keep().unwrap();
        world.pods_work();
        world.close();
        nothing_is_left();
    });
}

#[test]
fn rules_for_particular_addresses_stay_in_force_and_are_reported_if_they_block_all_pods() {
    let Some(()) = on_path(&["iptables-nft", "iptables-legacy"]) else { return };
    for program in ["iptables-nft", "iptables-legacy"] {
        on_machine(move || {
            let world = World::new();
            sh(&format!("{program} -P FORWARD DROP"));
            world.network.keep().unwrap();
            sh(&format!("{program} -A FORWARD -d 192.168.7.2 -p tcp --dport 80 -j REJECT"));
            sh(&format!("{program} -A INPUT -s 10.0.0.0/8 -j DROP"));
            world.network.keep().unwrap();
            world.pods[0].misses("192.168.7.2:80");
            world.pods[0].reaches("192.168.7.2:10250");
            world.pods[0].misses("10.77.1.1:80");
            let missing = world.network.missing_rules();
            assert!(missing[0].cause.ends_with("from pods to this machine"), "{missing:?}");
            missing.iter().for_each(|rule| drop(sh(&rule.remedy)));
            world.network.keep().unwrap();
            assert_eq!(world.network.missing_rules(), []);
            world.pods[0].reaches("10.77.1.1:80");
        });
    }
}

#[test]
fn a_table_that_cannot_be_changed_is_reported() {
    let Some(()) = on_path(&["nft", "iptables-legacy"]) else { return };
    on_machine(|| {
        let world = World::new();
        let mut owner = Daemon::start("exec nft --interactive");
        let table = "add table inet locked { flags owner; chain in { type filter hook input priority 0; policy drop; }; }";
        writeln!(owner.0.stdin.as_mut().unwrap(), "{table}").unwrap();
        until("the table is there", || rules().contains("locked"));
        world.network.keep().unwrap();
        let said = world.network.missing_rules()[0].to_string();
        assert!(
            said.contains("(table inet locked)") && said.contains("cannot be changed"),
            "{said}"
        );
        assert!(
            said.contains("nft insert rule inet locked in iifname quorate-10-77 accept"),
            "{said}"
        );
    });
}

#[test]
fn the_rules_of_an_earlier_release_are_replaced() {
    let Some(()) = on_path(&["nft", "iptables-nft", "iptables-legacy"]) else { return };
    on_machine(|| {
        sh("iptables-nft -P FORWARD DROP; for side in saddr daddr; do
            nft add rule ip filter FORWARD ip $side 10.77.0.0/16 accept comment quorate-10-77; done");
        let world = World::new();
        world.pods_work();
        assert!(!rules().contains("10.77.0.0/16"), "{}", rules());
    });
}

fn with_ufw(prepare: &'static str, turn_on: &'static str) {
    on_machine(move || {
        let Some(()) = install_firewalls() else { return };
        sh(
            "cp /usr/share/ufw/ufw.conf /usr/share/ufw/iptables/*.rules /etc/ufw
            sed -i -E 's/^(IPT_SYSCTL|IPT_MODULES)=.*/\\1=/; s/^IPV6=.*/IPV6=no/' /etc/default/ufw",
        );
        sh(prepare);
        let world = World::new();
        pods_survive(&world, &Firewall::Ufw, || drop(sh(turn_on)));
        sh(
            "ufw route deny to 192.168.7.2 port 10250; ufw deny from 10.0.0.0/8; ufw deny out to 10.0.0.0/8; ufw reload",
        );
        world.network.keep().unwrap();
        world.pods[0].misses("192.168.7.2:10250");
        world.pods[0].misses("10.77.1.1:80");
        world.network.missing_rules().iter().for_each(|rule| drop(sh(&rule.remedy)));
        world.pods_work();
        world.close();
        assert!(!rules().contains("quorate-10-77:"), "{}", rules());
    });
}

#[test]
fn ufw() {
    with_ufw("ufw allow 6443:6445/tcp", "ufw --force enable");
}

#[test]
fn ufw_that_rejects_with_legacy_iptables() {
    let legacy = "for it in '' -save -restore; do ln -sf /usr/sbin/iptables-legacy$it /etc/alternatives/iptables$it; done
        ufw allow 6443:6445/tcp; ufw default reject incoming; ufw default reject routed; ufw default deny outgoing";
    with_ufw(legacy, "ufw --force enable");
}

#[test]
fn firewalld() {
    const BUS: &str = "<busconfig><listen>unix:path=/run/dbus/system_bus_socket</listen><policy context='default'>
        <allow own='*'/><allow send_destination='*'/><allow receive_sender='*'/></policy></busconfig>";
    on_machine(|| {
        let Some(()) = install_firewalls() else { return };
        std::fs::write("/run/bus.conf", BUS).unwrap();
        sh("mkdir /run/dbus");
        let _bus = Daemon::start("exec dbus-daemon --nofork --config-file=/run/bus.conf");
        until("the bus is there", || Path::new("/run/dbus/system_bus_socket").exists());
        let (world, mut daemon) = (World::new(), None);
        pods_survive(&world, &Firewall::Firewalld, || {
            daemon = Some(Daemon::start("exec firewalld --nofork --nopid"));
            sh("for try in $(seq 100); do firewall-cmd --state && break; sleep 0.2; done
                firewall-cmd --add-port=6443-6445/tcp");
        });
        sh("firewall-cmd --reload; firewall-cmd --remove-forward");
        world.pods[0].misses("10.77.1.1:80");
        world.network.keep().unwrap();
        world.neighbour.misses("10.77.1.2:80");
        let missing = world.network.missing_rules();
        assert_eq!(missing.len(), 1, "{missing:?}");
        sh(&missing[0].remedy);
        world.pods_work();
        sh("firewall-cmd --panic-on");
        world.network.keep().unwrap();
        assert!(!sh("nft list table inet firewalld_policy_drop").contains("quorate"));
        sh("firewall-cmd --panic-off");
        world.close();
        nothing_is_left();
        assert!(!Path::new("/run/quorate-firewalld").exists());

        // A firewalld that is killed leaves its table behind.
        let network = PodNetwork::open(world.network.pods()).unwrap();
        drop(daemon);
        network.close().unwrap();
        assert!(!Path::new("/run/quorate-firewalld").exists());
    });
}

/// Gives the calling thread, and what it starts, mounts in which ufw and firewalld are installed.
#[expect(deprecated, reason = "its successor is unsafe for flags that are not used here")]
fn install_firewalls() -> Option<()> {
    on_path(&["nft", "iptables-nft", "iptables-legacy", "python3"])?;
    let home = || env::var_os("HOME").map(|home| Path::new(&home).join(".cache"));
    let cache = env::var_os("XDG_CACHE_HOME").map(PathBuf::from).or_else(home);
    let root =
        cache.map(|cache| cache.join("quorate/peers/firewalls")).filter(|root| root.is_dir());
    let root = require(Need::Peer("ufw and firewalld, which scripts/peers unpacks"), root)?;
    rustix::thread::unshare(UnshareFlags::NEWNS).unwrap();
    sh(&format!(
        "mount --make-rprivate /; mount -t tmpfs run /run; mount -t tmpfs log /var/log
        for it in usr etc; do
            mkdir /run/$it /run/$it.work
            mount -t overlay -o lowerdir={}/$it:/$it,upperdir=/run/$it,workdir=/run/$it.work overlay /$it
        done",
        root.display()
    ));
    Some(())
}

/// A process that ends when this is dropped.
struct Daemon(Child);

impl Daemon {
    fn start(script: &str) -> Self {
        Self(Command::new("sh").args(["-c", script]).stdin(Stdio::piped()).spawn().unwrap())
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
