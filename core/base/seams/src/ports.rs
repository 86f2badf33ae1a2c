//! Unused loopback addresses, for tests, benches and examples that must know the addresses of
//! several servers before they start.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU16, Ordering};

/// The ports to choose from. Linux takes the ephemeral ports of clients from a range above
/// (`net.ipv4.ip_local_port_range`).
const PORTS: std::ops::Range<u16> = 20_000..32_000;

/// Number of addresses returned so far in this process.
static HANDED_OUT: AtomicU16 = AtomicU16::new(0);

/// Returns `count` loopback addresses on which no process listens.
///
/// The addresses are in 127.64.0.0/10 at a host part derived from the process id. So no other
/// process on the machine gets the same ones, even while their servers are down. Within a process,
/// an address is returned again only after 12,000 others.
///
/// macOS has only 127.0.0.1. There the first port is derived from the process id, which makes a
/// clash with another process unlikely.
///
/// # Errors
/// All ports are in use.
pub fn unused_loopback(count: usize) -> io::Result<Vec<SocketAddr>> {
    (0..count).map(|_| next()).collect()
}

/// The address that this process tries at its `turn`.
fn candidate(turn: u16) -> SocketAddr {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let port = |offset: u16| PORTS.start + offset % (PORTS.end - PORTS.start);
    if cfg!(target_os = "linux") {
        return (Ipv4Addr::new(127, 64 | high, middle, low), port(turn)).into();
    }
    // With the bytes swapped, consecutive processes start 256 ports apart.
    let first = u16::from_be_bytes([low, middle]);
    (Ipv4Addr::LOCALHOST, port(first.wrapping_add(turn))).into()
}

fn next() -> io::Result<SocketAddr> {
    let mut refusal = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for _ in PORTS {
        let address = candidate(HANDED_OUT.fetch_add(1, Ordering::Relaxed));
        match TcpListener::bind(address) {
            Ok(_) => return Ok(address),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => refusal = error,
            Err(error) => return Err(error),
        }
    }
    Err(refusal)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn addresses_differ_and_can_be_listened_on() {
        let mut all = unused_loopback(20).unwrap();
        all.extend(unused_loopback(20).unwrap());
        assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), 40);
        let listening: Vec<_> = all.iter().map(|at| TcpListener::bind(at).unwrap()).collect();
        // An address with a listener is skipped when its turn comes again.
        HANDED_OUT.store(0, Ordering::Relaxed);
        let more = unused_loopback(40).unwrap();
        assert!(more.iter().all(|address| !all.contains(address)), "{more:?}");
        drop(listening);
    }
}
