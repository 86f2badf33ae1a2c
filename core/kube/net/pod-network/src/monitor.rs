//! Notices when others change the machine's interfaces, routes or firewalls.

use crate::kernel::{
    NFNL_SUBSYS_NFTABLES, NLM_F_ACK, RTM_DELLINK, RTM_DELROUTE, RTM_NEWLINK, RTM_NEWROUTE,
};
use crate::link::{self, Link};
use crate::message::{Batch, attributes, part};
use crate::nftables::head;
use crate::socket::Socket;
use crate::{Error, firewall, route};
use std::collections::BTreeMap;

/// The groups of notifications about interfaces, routes and settings such as forwarding.
const GROUPS: u32 = 0x1 | 0x40 | (1 << 23);
const RTM_NEWNETCONF: u16 = 80;
/// The request for the number that nftables raises with each change.
const GET_GENERATION: u16 = (NFNL_SUBSYS_NFTABLES << 8) | 16;
/// iptables-legacy tells nobody of changes, and reading its rules takes a process: only every so many calls do that.
const LEGACY_EVERY: u32 = 10;

/// Tells when [`PodNetwork::keep`](crate::PodNetwork::keep) has work to do. Pods that come and go do not count.
#[derive(Debug)]
pub struct Monitor {
    notifications: Socket,
    /// The interfaces by their indexes: the kernel also reports changes that do not matter.
    links: BTreeMap<u32, Link>,
    generation: Option<Vec<u8>>,
    nftables: u64,
    legacy: u64,
    calls: u32,
}

impl Monitor {
    /// Begins to watch. Blocks briefly.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn open() -> Result<Self, Error> {
        let open =
            Socket::subscribed(GROUPS).and_then(|it| Ok((it, link::all(&Socket::route()?)?)));
        let (notifications, links) =
            open.map_err(Error::doing("watching the machine's interfaces"))?;
        let links = links.into_iter().filter(|link| link.pod().is_none());
        Ok(Self {
            notifications,
            links: links.map(|link| (link.index, link)).collect(),
            generation: generation(),
            nftables: firewall::nftables_fingerprint(),
            legacy: firewall::legacy_fingerprint(),
            calls: 0,
        })
    }

    /// Whether anything has changed since the last call; only every tenth one looks at iptables-legacy. It is cheap
    /// enough to be called every second, and blocks briefly.
    pub fn has_changed(&mut self) -> bool {
        let mut changed = false;
        let heard = self
            .notifications
            .receive(|kind, body| changed |= matters(kind, body, &mut self.links));
        // Notifications were lost.
        changed |= heard.is_err();
        if differs(&mut self.generation, generation()) {
            changed |= differs(&mut self.nftables, firewall::nftables_fingerprint());
        }
        self.calls = (self.calls + 1) % LEGACY_EVERY;
        if self.calls == 0 {
            changed |= differs(&mut self.legacy, firewall::legacy_fingerprint());
        }
        changed
    }
}

fn differs<T: PartialEq>(known: &mut T, now: T) -> bool {
    std::mem::replace(known, now) != *known
}

fn matters(kind: u16, body: &[u8], links: &mut BTreeMap<u32, Link>) -> bool {
    match kind {
        // Messages of another family than 0 are about the ports of bridges.
        RTM_NEWLINK | RTM_DELLINK if body.first() == Some(&0) => {
            match link::read(body).filter(|link| link.pod().is_none()) {
                Some(link) if kind == RTM_DELLINK => links.remove(&link.index).is_some(),
                Some(link) => links.insert(link.index, link.clone()) != Some(link),
                None => false,
            }
        }
        RTM_NEWROUTE => route::read(body).is_some_and(|route| !route.ours),
        RTM_DELROUTE => route::read(body).is_some_and(|it| !it.ours || it.to.prefix() < 32),
        // The interface and one setting that has changed, unlike all settings of a new interface.
        RTM_NEWNETCONF => attributes(body.get(4..).unwrap_or_default()).count() == 2,
        _ => false,
    }
}

fn generation() -> Option<Vec<u8>> {
    let mut found = None;
    let wanted = Batch::default().add(GET_GENERATION, NLM_F_ACK, &head(0, 0), |_| {});
    let on_message =
        |_, body: &[u8]| found = body.get(4..).and_then(|it| part(it, 1)).map(<[u8]>::to_vec);
    Socket::filter().ok()?.query(&wanted, on_message).ok()?;
    found
}
