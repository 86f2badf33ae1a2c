//! The ports on which other programs of the machine have listened. A Service that took one while its program restarts
//! would lock that out, so the proxies of Services and Ingresses leave them alone.
//!
//! Each is an empty file such as `machine-ports/tcp-0.0.0.0:22`. Deleting it releases the port.

use crate::machine::{is_taken_everywhere, own_sockets, sockets};
use crate::proxy::{Shared, is_cluster_loopback};
use crate::table::{Frontend, Protocol};
use quorate_seams::disk::{self, Disk, OsDisk};
use quorate_seams::spawn_blocking;
use quorate_seams::sync::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;

const SCAN_INTERVAL: Duration = Duration::from_secs(10);
/// Ports from here on are recorded only when a Service asks for them: any user can listen there.
const FIRST_UNPRIVILEGED: u16 = 1024;

/// The record of these ports.
#[derive(Debug, Default)]
pub struct MachinePorts {
    dir: Option<PathBuf>,
    /// The names of files that could not be written.
    unsaved: Mutex<BTreeSet<String>>,
}

/// The same port of all addresses.
pub(crate) fn wildcard(mut frontend: Frontend) -> Frontend {
    frontend.address.set_ip(Ipv4Addr::UNSPECIFIED.into());
    frontend
}

fn file_name(Frontend { protocol, address }: Frontend) -> String {
    format!("{}-{address}", if protocol == Protocol::Tcp { "tcp" } else { "udp" })
}

impl MachinePorts {
    /// The record in a data directory; without one, it is in memory.
    #[must_use]
    pub fn new(data_dir: Option<&Path>) -> Self {
        Self { dir: data_dir.map(|dir| dir.join("machine-ports")), ..Self::default() }
    }

    /// Listens on an address, unless its port is the machine's.
    ///
    /// # Errors
    /// The kernel's, or one that says how to release the port.
    pub async fn bind(&self, address: SocketAddr, random: u64) -> io::Result<TcpListener> {
        let frontend = Frontend { protocol: Protocol::Tcp, address };
        let check = || {
            let Some(remedy) = self.remedy(frontend) else { return Ok(()) };
            let reason = format!(
                "the port is or was in use by another program of the machine: to hand it over, stop that and {remedy}"
            );
            Err(io::Error::new(ErrorKind::AddrInUse, reason))
        };
        check()?;
        let bound = TcpListener::bind(address).await;
        if bound.is_err() && is_taken_everywhere(Protocol::Tcp, address.port(), random) {
            self.record(wildcard(frontend));
            check()?;
        }
        bound
    }

    pub(crate) fn record(&self, frontend: Frontend) {
        let name = file_name(frontend);
        let save = |dir: &PathBuf| {
            OsDisk
                .create_dir_all(dir)
                .and_then(|()| disk::replace(&OsDisk, &dir.join(&name), &[]))
                .is_ok()
        };
        if self.remedy(frontend).is_none() && !self.dir.as_ref().is_some_and(save) {
            self.unsaved.lock().insert(name);
        }
    }

    /// How to release the port of a frontend; `None` unless it is the machine's.
    pub(crate) fn remedy(&self, frontend: Frontend) -> Option<String> {
        [wildcard(frontend), frontend].map(file_name).into_iter().find_map(|name| {
            match self.dir.as_ref().map(|dir| dir.join(&name)).filter(|file| file.exists()) {
                Some(file) => Some(format!("delete {}", file.display())),
                None => self.unsaved.lock().contains(&name).then(|| "restart the node".to_owned()),
            }
        })
    }
}

/// Records the ports of other programs, for as long as it is polled.
pub(crate) async fn follow(shared: Arc<Shared>) {
    let (mut occupied, mut seen) = (shared.listeners.occupied.subscribe(), BTreeSet::new());
    while shared.machine_ports.dir.is_some() {
        let (wanted, scanning) = (occupied.borrow_and_update().clone(), Arc::clone(&shared));
        seen = spawn_blocking(move || scan(&scanning, &wanted, &seen)).await.unwrap_or_default();
        tokio::select! {
            _ = occupied.changed() => {}
            () = shared.seams.clock.tick(SCAN_INTERVAL) => {}
        }
    }
}

/// Returns the inodes of the sockets that need no further look.
fn scan(shared: &Shared, wanted: &BTreeSet<Frontend>, seen: &BTreeSet<u64>) -> BTreeSet<u64> {
    let mut found = listening();
    found.retain(|_, at| {
        !is_cluster_loopback(at.address.ip())
            && (at.address.port() < FIRST_UNPRIVILEGED || wanted.contains(at))
    });
    let all = found.keys().copied().collect();
    found.retain(|inode, _| !seen.contains(inode));
    if !found.is_empty() {
        // In this order, so that a socket which this program has just closed does not pass for another's.
        let (own, open) = (own_sockets(), listening());
        found.retain(|inode, _| !own.contains(inode) && open.contains_key(inode));
    }
    for at in found.into_values() {
        let is_dual_stack = at.address.ip() == Ipv6Addr::UNSPECIFIED
            && is_taken_everywhere(at.protocol, at.address.port(), shared.seams.random.next_u64());
        shared.machine_ports.record(if is_dual_stack { wildcard(at) } else { at });
    }
    all
}

fn listening() -> BTreeMap<u64, Frontend> {
    let of = |protocol| {
        let all = sockets::listening(protocol).into_iter();
        all.map(move |(inode, address)| (inode, Frontend { protocol, address }))
    };
    of(Protocol::Tcp).chain(of(Protocol::Udp)).collect()
}
