//! The network of a container that has one of its own: pasta forwards its traffic through sockets of the machine.

use quorate_executor::TaskConfig;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::{env, fs};

/// Link-local, so that they hide no address of the machine's networks.
const ADDRESS: &str = "169.254.2.1";
const GATEWAY: &str = "169.254.2.2";
/// Stands for a name server on the machine's loopback interface.
const NAME_SERVER: &str = "169.254.2.3";
const ADDRESS_V6: &str = "fd71:756f:7261::1";
const GATEWAY_V6: &str = "fe80::1";
const GATEWAY_MAC: &str = "9a:55:9a:55:9a:55";

/// The program, if this machine can run it.
pub(crate) fn find_pasta() -> Option<PathBuf> {
    fs::OpenOptions::new().read(true).write(true).open("/dev/net/tun").ok()?;
    let path = env::var_os("PATH").unwrap_or_default();
    let dirs = env::split_paths(&path).chain(["/usr/local/bin", "/usr/bin"].map(PathBuf::from));
    dirs.map(|dir| dir.join("pasta")).find(|file| file.is_absolute() && file.is_file())
}

/// The command that connects a task, and publishes its ports. Blocks.
pub(crate) fn command(pasta: &Path, spec: &TaskConfig) -> Vec<String> {
    // By default, pasta would lead the gateway's address and all of the container's loopback ports to the machine's.
    let mut options =
        "--config-net --quiet --no-map-gw --tcp-ns none --udp-ns none --ns-ifname eth0".to_owned();
    let of_ipv4 = format!(
        " --address {ADDRESS} --netmask 24 --gateway {GATEWAY} --dns-forward {NAME_SERVER}"
    );
    let of_ipv6 = format!(" --address {ADDRESS_V6} --gateway {GATEWAY_V6}");
    let has_ipv4 = has_default_route("/proc/thread-self/net/route", 1, "00000000");
    let has_ipv6 = has_default_route("/proc/thread-self/net/ipv6_route", 1, "00");
    let needs_ipv6 = spec.serves.iter().any(SocketAddr::is_ipv6);
    let has_route = match spec.serves.first() {
        Some(_) if needs_ipv6 => has_ipv6,
        Some(_) => has_ipv4,
        None => has_ipv4 || has_ipv6,
    };
    if has_route {
        options.extend(has_ipv4.then_some(of_ipv4));
        options.extend(has_ipv6.then_some(of_ipv6));
    } else {
        // pasta takes what it lacks from an interface, and would look for one with a default route.
        options.push_str(&format!(" --interface lo --mac-addr {GATEWAY_MAC}"));
        options.extend(if needs_ipv6 {
            [" --ipv6-only", &of_ipv6]
        } else {
            [" --ipv4-only", &of_ipv4]
        });
    }
    let mut command = vec![pasta.to_string_lossy().into_owned()];
    command.extend(options.split(' ').map(str::to_owned));
    let mut ports: Vec<_> =
        spec.serves.iter().map(|it| format!("{}/{}", it.ip(), it.port())).collect();
    ports.extend(ports.is_empty().then(|| "none".to_owned()));
    for option in ["--tcp-ports", "--udp-ports"] {
        command.extend(ports.iter().flat_map(|port| [option.to_owned(), port.clone()]));
    }
    command
}

/// Whether a table of the kernel has a route with this value in a column, other than one of the loopback interface.
fn has_default_route(table: &str, column: usize, value: &str) -> bool {
    let routes = fs::read_to_string(table).unwrap_or_default();
    let is_default = |route: &str| route.split_whitespace().nth(column) == Some(value);
    routes
        .lines()
        .any(|route| is_default(route) && route.split_whitespace().all(|word| word != "lo"))
}

/// The machine's `resolv.conf` for a container, which cannot reach name servers on the machine's loopback interface.
pub(crate) fn resolv_conf(of_machine: &[u8]) -> Vec<u8> {
    let text = String::from_utf8_lossy(of_machine);
    let lines = text.lines().map(|line| {
        let server =
            line.strip_prefix("nameserver").and_then(|it| it.trim().parse::<IpAddr>().ok());
        match server {
            Some(server) if server.is_loopback() => format!("nameserver {NAME_SERVER}\n"),
            _ => format!("{line}\n"),
        }
    });
    lines.collect::<String>().into_bytes()
}
