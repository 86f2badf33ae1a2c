//! Looks up the names of peers, which are called again and again.
//!
//! With one name server down, each lookup takes five seconds, and so longer than most callers wait. Therefore a lookup
//! outlives its caller, and its answer stands in whenever a later one is slow or fails. An outdated address does no harm
//! to callers that check whom they have reached.

use quorate_seams::sync::Mutex;
use quorate_seams::{SystemClock, timeout};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::LazyLock;
use std::time::Duration;
use tokio::sync::watch;

/// How long a caller waits for a lookup if there is an earlier answer.
const PATIENCE: Duration = Duration::from_millis(500);
/// With more names than this, those that nobody is looking up are forgotten.
const MAX_NAMES: usize = 4096;

static NAMES: LazyLock<Mutex<BTreeMap<String, watch::Sender<Name>>>> =
    LazyLock::new(Mutex::default);

#[derive(Default)]
struct Name {
    is_pending: bool,
    /// The last answer that had any.
    addresses: Vec<SocketAddr>,
    /// Why the last lookup has failed.
    failure: Option<io::Error>,
}

/// The addresses of a peer's host, which is a name or an IP address. The caller sets the time limit.
///
/// # Errors
/// The name has never had an address.
#[doc(hidden)]
pub async fn look_up_peer(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let host = host.trim_matches(['[', ']']);
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let mut name = begin(host)?;
    let patience = if name.borrow().addresses.is_empty() { Duration::MAX } else { PATIENCE };
    drop(timeout(&*SystemClock::shared(), patience, name.wait_for(|it| !it.is_pending)).await);
    let name = name.borrow();
    if name.addresses.is_empty() {
        let kind = name.failure.as_ref().map_or(io::ErrorKind::NotFound, io::Error::kind);
        let cause = name
            .failure
            .as_ref()
            .map_or_else(|| "it has no address".to_owned(), ToString::to_string);
        return Err(io::Error::new(kind, format!("cannot look up {host}: {cause}")));
    }
    let mut addresses = name.addresses.clone();
    for address in &mut addresses {
        address.set_port(port);
    }
    Ok(addresses)
}

/// Whether [`look_up_peer`] is still waiting for the first answer about this host.
#[doc(hidden)]
#[must_use]
pub fn awaits_lookup(host: &str) -> bool {
    let is_waiting = |name: &Name| name.is_pending && name.addresses.is_empty();
    NAMES.lock().get(host).is_some_and(|name| is_waiting(&name.borrow()))
}

/// Begins a lookup, unless one is under way.
fn begin(host: &str) -> io::Result<watch::Receiver<Name>> {
    let mut names = NAMES.lock();
    if names.len() > MAX_NAMES {
        names.retain(|_, name| name.borrow().is_pending);
    }
    let name = names.entry(host.to_owned()).or_default();
    if !name.borrow().is_pending {
        name.send_modify(|name| name.is_pending = true);
        let host = host.to_owned();
        let answers = name.clone();
        // Not a task of the caller's runtime: that may end first, or would wait for the lookup to end.
        let thread = std::thread::Builder::new().name("lookup".to_owned());
        if let Err(error) = thread.spawn(move || resolve(&host, &answers)) {
            name.send_modify(|name| name.is_pending = false);
            return Err(error);
        }
    }
    Ok(name.subscribe())
}

fn resolve(host: &str, name: &watch::Sender<Name>) {
    let found = (host, 0).to_socket_addrs().map(Vec::from_iter);
    name.send_modify(|name| {
        name.is_pending = false;
        match found {
            Ok(addresses) if addresses.is_empty() => name.failure = None,
            Ok(addresses) => name.addresses = addresses,
            Err(error) => name.failure = Some(error),
        }
    });
}
