//! Whether the ports are free, and who has those that are not.

use crate::doctor::{Check, Finding};
use quorate_agent::Ports;
use quorate_agent::backend::Backend;
use quorate_network::{listening, table};
use quorate_pod_network::firewall::{Port, Protocol};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The ports of the Ingress proxy, without which everything else works.
const INGRESS: [u16; 2] = [80, 443];

/// Whether this is a default port that was not set, which a node does not insist on.
fn may_move(port: &Port, of_node: Ports) -> bool {
    let number = *port.numbers.start();
    let is_set = [of_node.kubelet(number), of_node.backend(number)].contains(&of_node);
    !is_set && of_node.of_node(&Backend::Auto).contains(port)
}

pub(crate) fn check(ports: &[Port], of_node: Ports) -> Vec<Finding> {
    let mut purposes = BTreeMap::new();
    let (mut problems, mut free, mut ours) = (Vec::new(), Vec::new(), Vec::new());
    for (port, number) in ports.iter().flat_map(|it| it.numbers.clone().map(move |n| (it, n))) {
        let protocol = if port.protocol == Protocol::Udp { "udp" } else { "tcp" };
        let (name, purpose) = (format!("{number}/{protocol}"), port.purpose);
        if number != 0
            && !may_move(port, of_node)
            && let Some(other) = purposes.insert((protocol, number), purpose)
        {
            let cause = format!("{name} is given to both {other} and {purpose}");
            problems.push(Check::Ports.failure(cause, "choose another port for one of them"));
            continue;
        }
        let Err(error) = bind(protocol, number) else {
            free.push(name);
            continue;
        };
        if error.kind() != ErrorKind::AddrInUse {
            let cause = format!("cannot listen on {name} ({purpose}): {error}");
            let remedy = "choose a port above 1023, or run with CAP_NET_BIND_SERVICE";
            problems.push(Check::Ports.failure(cause, remedy));
        } else if let Some(holder) = other_holder(protocol, number) {
            let cause = format!("{name} ({purpose}) is in use by {holder}");
            problems.push(match may_move(port, of_node) {
                true => Check::Ports.warning(
                    format!("{cause}, so the node would take another"),
                    "stop that program, or set a port and open it in the firewalls",
                ),
                false => Check::Ports.failure(cause, "stop that program, or choose another port"),
            });
        } else {
            ours.push(name);
        }
    }
    problems.extend(INGRESS.into_iter().filter_map(ingress));
    let lists = [("free", free), ("in use by a running server or node", ours)].into_iter();
    let lists = lists.filter(|(_, names)| !names.is_empty());
    let fine =
        lists.map(|(state, names)| Check::Ports.ok(format!("{state}: {}", names.join(", "))));
    fine.chain(problems).collect()
}

/// The process of a server or node of another user that seems to have these ports. Only that user can see its sockets,
/// so this goes by its name and its network namespace.
pub(crate) fn instance_of_other_user(ports: &[Port]) -> Option<u32> {
    let mut numbers = ports.iter().flat_map(|port| port.numbers.clone());
    if numbers.all(|number| sockets("tcp", number).is_empty()) {
        return None;
    }
    let identity = |process: &str| {
        let name = fs::read_to_string(format!("/proc/{process}/comm")).ok()?;
        // Each network namespace has this file once.
        Some((name, fs::metadata(format!("/proc/{process}/net/tcp")).ok()?.ino()))
    };
    let own = identity("self")?;
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let mut ids = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    ids.find(|id| {
        identity(&id.to_string()).as_ref() == Some(&own)
            && fs::read_dir(format!("/proc/{id}/fd")).is_err()
    })
}

fn ingress(number: u16) -> Option<Finding> {
    sockets("tcp", number).first()?;
    let holder = other_holder("tcp", number)?;
    Some(Check::Ports.warning(
        format!("{number}/tcp is in use by {holder}, so this node may not serve Ingresses there"),
        "stop that program if you need them",
    ))
}

fn bind(protocol: &str, number: u16) -> io::Result<()> {
    match protocol {
        "udp" => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, number)).map(drop),
        _ => TcpListener::bind((Ipv4Addr::UNSPECIFIED, number)).map(drop),
    }
}

/// Who listens on a port, unless that is this program: a server or node that is running already.
fn other_holder(protocol: &str, number: u16) -> Option<String> {
    let sockets = sockets(protocol, number);
    let has_socket = |process: &PathBuf| {
        let files = fs::read_dir(process.join("fd")).into_iter().flatten().flatten();
        files.filter_map(|file| fs::read_link(file.path()).ok()).any(|it| sockets.contains(&it))
    };
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let ids = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let name = |process: &Path| fs::read_to_string(process.join("comm")).unwrap_or_default();
    let interfaces = || fs::read_to_string("/proc/thread-self/net/dev").unwrap_or_default();
    match ids.map(|id| (id, PathBuf::from(format!("/proc/{id}")))).find(|(_, it)| has_socket(it)) {
        Some((_, process)) if name(&process) == name(Path::new("/proc/self")) => None,
        Some((id, process)) => Some(format!("{} (process {id})", name(&process).trim())),
        // The socket of a WireGuard interface belongs to the kernel.
        None if protocol == "udp" && interfaces().contains("qwg-") => None,
        None => Some("the kernel, or a process that this user cannot see".to_owned()),
    }
}

/// The sockets that listen on a port, as the links in `/proc/<pid>/fd` name them.
fn sockets(protocol: &str, number: u16) -> Vec<PathBuf> {
    let protocol = if protocol == "udp" { table::Protocol::Udp } else { table::Protocol::Tcp };
    let on_port = listening(protocol).into_iter().filter(|(_, address)| address.port() == number);
    on_port.map(|(inode, _)| format!("socket:[{inode}]").into()).collect()
}
