//! Has the kernel drop the first packet of clients that the proxy would turn away, by classic BPF on the listening
//! socket. That needs no privileges.
//!
//! Invariant: the filter grants nothing. The proxy checks every connection that it accepts.

use crate::policy::Ranges;
use crate::proxy::listeners::Port;
use crate::proxy::{Shared, origin};
use crate::table::{Backing, Protocol};
use socket2::{SockFilter, SockRef};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use tokio::net::TcpListener;

/// Instructions of `linux/filter.h`.
const LOAD_WORD: u16 = 0x20;
const JUMP_IF_GREATER: u16 = 0x25;
const JUMP_IF_AT_LEAST: u16 = 0x35;
const RETURN: u16 = 0x06;
/// `SKF_NET_OFF`, and the offset of the source address in an IPv4 header.
const SOURCE: u32 = (-0x10_0000_i32 + 12).cast_unsigned();
/// Each range takes four of the 4,096 instructions that a program may have.
const MAX_RANGES: usize = 1000;
const LOOPBACK: (u32, u32) = (0x7f00_0000, 0x7fff_ffff);

/// The filter of the socket for one address.
#[derive(Debug)]
pub(super) struct SocketFilter {
    address: SocketAddr,
    denied: Ranges,
}

impl SocketFilter {
    pub(super) fn new(address: SocketAddr) -> Self {
        Self { address, denied: Ranges::default() }
    }

    /// Brings the filter in line with the Service and the policies.
    pub(super) fn update(&mut self, listener: &TcpListener, backing: Backing, shared: &Shared) {
        let IpAddr::V4(own) = self.address.ip() else { return };
        let denied = denied(own, &backing, shared);
        if denied == self.denied {
            return;
        }
        let socket = SockRef::from(listener);
        if let Err(error) = socket.attach_filter(&program(&denied)) {
            tracing::debug!(address = %self.address, %error, "cannot filter the clients of a Service before their handshake");
            // This fails only if there is none.
            let _ = socket.detach_filter();
        }
        self.denied = denied;
    }
}

/// The clients that would reach no endpoint of the Service at an address.
fn denied(own: Ipv4Addr, backing: &Backing, shared: &Shared) -> Ranges {
    let all = Ranges::of([(0, u32::MAX)]);
    let machine = [LOOPBACK, (own.to_bits(), own.to_bits())];
    let outside =
        backing.sources.as_ref().map(|it| all.without(&Ranges::of(it.bits().chain(machine))));
    let outside = outside.unwrap_or_default();

    let (dialer, policies) = (&shared.dialer, shared.dialer.policies());
    let is_in_kernel = || {
        *shared.listeners.services.borrow() == Some(Port::Redirected)
            && !backing.needs_proxy()
            && backing.pods.iter().all(|pod| policies.is_pod(pod.ip()))
    };
    // The pods of a sleeping Service are not known until a client has woken them.
    if !policies.has_policies() || backing.pods.is_empty() || is_in_kernel() {
        return outside;
    }
    let endpoints = backing.pods.iter().filter_map(|pod| match pod {
        SocketAddr::V4(pod) => Some(*pod.ip()),
        SocketAddr::V6(_) => None,
    });
    let ranges = policies.client_ranges(&dialer.machine(), &Vec::from_iter(endpoints));
    let bounds =
        ranges.into_iter().chain(machine).flat_map(|(first, last)| [first, last.wrapping_add(1)]);
    let firsts: BTreeSet<u32> = bounds.chain([0]).collect();
    let lasts = firsts.iter().skip(1).map(|next| next - 1).chain([u32::MAX]);
    let forbidden = firsts.iter().copied().zip(lasts).filter(|(first, _)| {
        let client = origin((Ipv4Addr::from(*first), 0).into(), Ok((own, 0).into()));
        let is_allowed =
            |pod: &SocketAddr| dialer.allows(client, *pod, Protocol::Tcp, backing.is_api);
        policies.is_unknown(client) || !backing.pods.iter().any(is_allowed)
    });
    Ranges::of(forbidden.chain(outside.bits()))
}

fn program(denied: &Ranges) -> Vec<SockFilter> {
    let pass = || SockFilter::new(RETURN, 0, 0, u32::MAX);
    let checks = denied.bits().take(MAX_RANGES).flat_map(|(first, last)| {
        [
            SockFilter::new(JUMP_IF_GREATER, 3, 0, last),
            SockFilter::new(JUMP_IF_AT_LEAST, 0, 1, first),
            SockFilter::new(RETURN, 0, 0, 0),
            pass(),
        ]
    });
    [SockFilter::new(LOAD_WORD, 0, 0, SOURCE)].into_iter().chain(checks).chain([pass()]).collect()
}
