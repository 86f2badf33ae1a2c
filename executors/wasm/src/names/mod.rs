//! Resolves host names like a process in the task's pod.
//!
//! `lookup` uses this for `wasi:sockets/ip-name-lookup`, and `outbound` for the hosts of HTTP
//! requests. The agent keeps the pod's `/etc/hosts` and `/etc/resolv.conf` in the pod's directory.
//! Guests do not see these files; this module reads them like the resolver of a C library. If one
//! is missing, the machine's is used.
//!
//! Invariant: the result is only for the guest. Which addresses it may connect to is decided in
//! `network`.

use quorate_executor::TaskConfig;
use quorate_http::resolver::{Error, Name, Settings, addresses, in_hosts};
use quorate_seams::{Seams, spawn_blocking};
use std::fs::read_to_string;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use tokio::net::lookup_host;
use tokio::sync::Semaphore;

/// For pods without a hosts file.
const MACHINE_HOSTS: &str = "/etc/hosts";

/// Maximum number of concurrent lookups per task; others wait. Each uses a few sockets.
const MAX_CONCURRENT_LOOKUPS: usize = 16;

/// Maximum number of addresses per name. A DNS server can return thousands.
const MAX_ADDRESSES: usize = 512;

/// Why a name has no address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unresolved {
    /// A guest without outbound network access may not look up names.
    Denied,
    /// The name is malformed.
    Malformed,
    /// The name does not exist.
    Unknown,
    /// No server that might know the name responds.
    Unanswered,
}

/// The name resolution of one task.
#[derive(Debug)]
pub(crate) struct Resolver {
    pod_dir: PathBuf,
    seams: Seams,
    turns: Semaphore,
}

impl Resolver {
    /// For the pod with this directory.
    pub(crate) fn of(pod_dir: &Path, seams: Seams) -> Self {
        Self { pod_dir: pod_dir.to_owned(), seams, turns: Semaphore::new(MAX_CONCURRENT_LOOKUPS) }
    }

    /// The addresses of a host, in the order in which to try them.
    pub(crate) async fn look_up(&self, host: &str) -> Result<Vec<IpAddr>, Unresolved> {
        let mut found = self.find(host).await?;
        found.truncate(MAX_ADDRESSES);
        found.shrink_to_fit();
        Ok(found)
    }

    async fn find(&self, host: &str) -> Result<Vec<IpAddr>, Unresolved> {
        if let Ok(address) = host.parse() {
            return Ok(vec![address]);
        }
        let name = Name::from_str_relaxed(host).map_err(|_| Unresolved::Malformed)?;
        // This cannot fail, because the semaphore is never closed.
        let _turn = self.turns.acquire().await;
        let (pod_dir, host) = (self.pod_dir.clone(), host.to_owned());
        let read = spawn_blocking(move || read(&pod_dir, &host)).await;
        let (known, settings) = read.unwrap_or_default();
        if !known.is_empty() {
            return Ok(known);
        }
        match settings {
            Some(settings) => match addresses(&name, &settings, &self.seams).await {
                Ok(found) => Ok(found),
                Err(Error::Unknown) => Err(Unresolved::Unknown),
                Err(_) => Err(Unresolved::Unanswered),
            },
            None => of_machine(&name).await,
        }
    }
}

/// Looks up a host in the pod's hosts file. Also returns the settings for DNS queries; `None` for
/// the machine's resolver. Blocks.
fn read(pod_dir: &Path, host: &str) -> (Vec<IpAddr>, Option<Settings>) {
    let hosts = read_to_string(pod_dir.join(TaskConfig::HOSTS));
    let hosts = hosts.or_else(|_| read_to_string(MACHINE_HOSTS));
    let settings = read_to_string(pod_dir.join(TaskConfig::RESOLV_CONF));
    let known = in_hosts(&hosts.unwrap_or_default(), host);
    (known, settings.ok().map(|text| Settings::parse(&text)))
}

async fn of_machine(name: &Name) -> Result<Vec<IpAddr>, Unresolved> {
    let name = name.to_ascii();
    let found = lookup_host((name.as_str(), 0)).await.map_err(|_| Unresolved::Unknown)?;
    Ok(found.map(|address| address.ip().to_canonical()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn addresses_per_name_are_limited() {
        let pod = tempfile::tempdir().unwrap();
        let hosts: String =
            (0..2000).map(|at| format!("10.0.{}.{} web\n", at / 250, at % 250)).collect();
        std::fs::write(pod.path().join(TaskConfig::HOSTS), hosts).unwrap();
        let found = Resolver::of(pod.path(), Seams::system()).look_up("web").await.unwrap();
        assert_eq!(found.len(), MAX_ADDRESSES);
        assert!(found.capacity() < 2 * MAX_ADDRESSES, "the rest is not kept either");
        assert_eq!(found[0].to_string(), "10.0.0.0");
    }
}
