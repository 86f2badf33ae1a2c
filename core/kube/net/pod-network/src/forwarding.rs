//! IP forwarding, which the kernel enables for each interface on which packets arrive.
//!
//! Responses to pods may arrive on any interface, so all of them forward. That must not turn the machine into a router
//! between its networks: on an interface that did not forward before, a table lets only the connections of pods pass.
//!
//! Any number but 0 enables the setting. Those that this crate has enabled have a number of their own, by which any
//! process finds them again. Whoever else enables forwarding overwrites it, and the restriction ends.

use crate::link::Link;
use crate::network::BRIDGE;
use crate::nftables::{
    ESTABLISHED_OR_RELATED, FORWARD, INPUT_NAME, IPS_DST_NAT, Is, OUTPUT_NAME, STATE, STATUS,
    Verdict, compare_meta, is_named, tracked, verdict,
};
use crate::own_table::{self, OwnTable};
use crate::route::Route;
use crate::{sysctl, uplink};
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};

/// The table, which all clusters on the machine share.
const TABLE: &str = "quorate-forwarding";
/// The values of the setting. The last is also the protocol of this crate's routes.
const OFF: &str = "0";
const ON: &str = "1";
const FOR_PODS: &str = "81";

/// Enables forwarding on the interfaces that have a route, which includes those with an address.
pub(crate) fn enable(links: &[Link], routes: &[Route]) -> io::Result<()> {
    let routed: BTreeSet<u32> = routes.iter().filter_map(|route| route.device).collect();
    let routed = links.iter().filter(|link| routed.contains(&link.index) && !link.is_loopback());
    let (own, others): (Vec<&Link>, Vec<&Link>) = routed.partition(|link| link.is_own());
    own.iter().try_for_each(|link| set(link, ON))?;
    let is_wanted = |link: &&Link| others.contains(link) && is(link, OFF);
    let mut ours: Vec<&Link> = links.iter().filter(|it| is_wanted(it) || is_for_pods(it)).collect();
    if restrict(&ours).is_err() {
        // Without nftables, only those that lead to other nodes.
        let needed = uplink::all(routes);
        ours.retain(|link| needed.contains(&link.index));
    }
    ours.iter().try_for_each(|link| set(link, FOR_PODS))
}

/// Undoes [`enable`].
pub(crate) fn restore(links: &[Link]) -> io::Result<()> {
    links.iter().filter(|link| is_for_pods(link)).try_for_each(|link| set(link, OFF))?;
    restrict(&[])
}

fn restrict(links: &[&Link]) -> io::Result<()> {
    if links.is_empty() {
        return own_table::remove(|table| table == TABLE);
    }
    let mut table = OwnTable::new(TABLE);
    table.chain("forward", "filter", FORWARD, 0);
    // Known connections, and those whose destination was translated, as for a Service.
    for (key, bits) in [(STATE, ESTABLISHED_OR_RELATED), (STATUS, IPS_DST_NAT)] {
        table.rule(|of| {
            tracked(of, key, bits);
            verdict(of, Verdict::Accept);
        });
    }
    table.rule(|of| {
        compare_meta(of, OUTPUT_NAME, Is::Equal, BRIDGE.as_bytes());
        verdict(of, Verdict::Accept);
    });
    for link in links {
        table.rule(|of| {
            is_named(of, INPUT_NAME, Is::Equal, &link.name);
            // With `br_netfilter`, the packets between the ports of a bridge come here, too.
            is_named(of, OUTPUT_NAME, Is::Other, &link.name);
            verdict(of, Verdict::Drop);
        });
    }
    table.set()
}

fn setting(interface: &str) -> String {
    format!("conf/{interface}/forwarding")
}

fn is(link: &Link, wanted: &str) -> bool {
    sysctl::get(&setting(&link.name)).is_ok_and(|value| value == wanted)
}

fn is_for_pods(link: &Link) -> bool {
    !link.is_own() && is(link, FOR_PODS)
}

fn set(link: &Link, value: &str) -> io::Result<()> {
    match sysctl::set(&setting(&link.name), value) {
        // The interface is gone.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        outcome => outcome,
    }
}
