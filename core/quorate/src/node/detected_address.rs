//! Notices that the address which a server or an agent has chosen for itself was replaced, as by DHCP.
//!
//! A member and a node keep the address with which they start, so they follow by starting again. Only the same interface
//! counts: a link that is down must not move them to another network.

use super::last_address::LastAddress;
use quorate_network::own_address::SavedAddress;
use quorate_network::{HostAddress, is_local};
use quorate_seams::{SharedClock, spawn_blocking};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// An address that was not given, with its interface.
#[derive(Clone)]
pub(crate) struct DetectedAddress {
    own: HostAddress,
    data_dir: PathBuf,
    clock: SharedClock,
}

impl DetectedAddress {
    /// `None` for IPv6, and for an address of a pod network.
    pub(crate) fn new(address: IpAddr, data_dir: &Path, clock: &SharedClock) -> Option<Self> {
        let own = HostAddress::all().ok()?.into_iter().find(|it| address == it.address)?;
        Some(Self { own, data_dir: data_dir.to_owned(), clock: clock.clone() })
    }

    /// Waits until another address has replaced it, and saves that for the next start. Never returns for `None`.
    pub(crate) async fn replaced(detected: Option<Self>) -> IpAddr {
        let Some(detected) = detected else { return std::future::pending().await };
        let mut before = None;
        loop {
            detected.clock.sleep(POLL_INTERVAL).await;
            let found = detected.successor().await;
            // An interface passes through other states while it is being configured.
            if let Some(new) = found
                && found == before
            {
                let old = detected.own.address;
                tracing::warn!(%old, %new, "this machine has a new address: stopping to start again with it, while pods keep running");
                detected.save(new);
                return new;
            }
            before = found;
        }
    }

    async fn successor(&self) -> Option<IpAddr> {
        let own = self.own;
        if is_local(own.address.into()) {
            return None;
        }
        let found = spawn_blocking(move || own.successor(&HostAddress::all().ok()?));
        found.await.flatten().map(IpAddr::V4)
    }

    /// Otherwise the next start would wait for the old address, or take that of the default route.
    fn save(&self, address: IpAddr) {
        let dir = &self.data_dir;
        for saved in [SavedAddress::of_server(dir), SavedAddress::of_nodes(dir)] {
            if saved.exists() {
                saved.save(address);
            }
        }
        LastAddress::of(dir).save(address);
    }
}
