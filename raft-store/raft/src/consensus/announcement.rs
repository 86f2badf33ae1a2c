//! Follows a member to a new address.
//!
//! A member that has moved hears from nobody, not even who leads, but it can still call the others.
//! So it tells each of them where it listens. That needs neither a leader nor a majority.
//!
//! Invariant: a member changes the address at which it calls another one only if that one does not
//! answer at the old address, and does answer at the new one. So a member behind a proxy or NAT,
//! which does not know its public address, stays reachable, and a copy of a running member does not
//! take its place.

use crate::consensus::Consensus;
use crate::network::inquiry;
use crate::transport::{CallError, Lane, Method, Peer};
use crate::types::Node;
use crate::wire::{self, Announcement};
use bytes::Bytes;
use futures::future::join_all;
use quorate_types::MemberId;

impl Consensus {
    /// Tells every other member at which address this one listens. Returns, for each of them, the
    /// address at which it calls this member from now on, or why that is not known.
    #[quorate_macros::boxed]
    pub async fn announce(&self, addr: &str) -> Vec<Result<String, CallError>> {
        let node = &self.inner.node;
        let body = wire::encode_message(&Announcement {
            member: node.id().0,
            incarnation: self.inner.incarnation.own(),
            addr: addr.to_owned(),
        });
        // Long enough for the receiver to try two addresses before it replies.
        let limit = 3 * inquiry::limit(node.options.timing);
        let mut calls = Vec::new();
        for member in self.members().into_iter().filter(|member| member.id != node.id()) {
            let (peer, body) =
                (Peer { id: member.id, addr: member.addr, lane: Lane::Control }, body.clone());
            calls.push(async move {
                let reply = node.transport.call(&peer, Method::Announce, body, limit).await;
                reply.map(|addr| String::from_utf8_lossy(&addr).into_owned())
            });
        }
        join_all(calls).await
    }

    /// Calls a member at an address that was discovered in another way, if it answers there and no
    /// longer at its former one. This lets members find each other after all of them have moved.
    #[quorate_macros::boxed]
    pub async fn follow(&self, id: MemberId, addr: &str) {
        let node = &self.inner.node;
        let transport = &*node.transport;
        let Some(known) = node.membership().get_node(&id.0).cloned() else { return };
        let peer = Peer { id, addr: known.addr, lane: Lane::Control };
        if id == node.id() || transport.address(&peer) == addr || self.answers(&peer).await {
            return;
        }
        let moved = Peer { addr: addr.to_owned(), ..peer };
        if transport.relocate(&moved, inquiry::limit(node.options.timing)).await.is_ok() {
            tracing::info!("member {:x} has moved to {addr}", id.0);
        }
    }

    async fn answers(&self, peer: &Peer) -> bool {
        let node = &self.inner.node;
        let timing = node.options.timing;
        inquiry::hello(&*node.transport, &*node.clock, timing, peer, Bytes::new()).await.is_ok()
    }

    pub(crate) async fn serve_announcement(&self, body: Bytes) -> Result<Bytes, String> {
        let announced = wire::decode_announcement(body).map_err(|error| error.to_string())?;
        let known = self.caller(announced.member, announced.incarnation)?;
        let (node, label) = (&self.inner.node, known.label(announced.member));
        let (transport, timing) = (&*node.transport, node.options.timing);
        let peer = Peer { id: MemberId(announced.member), addr: known.addr, lane: Lane::Control };
        let old = transport.address(&peer);
        if old == announced.addr || self.answers(&peer).await {
            return Ok(old.into());
        }
        let moved = Peer { addr: announced.addr, ..peer };
        transport.relocate(&moved, inquiry::limit(timing)).await.map_err(|error| {
            format!("it reaches this member neither at {old} nor at its new address: {error}")
        })?;
        tracing::warn!(
            "member {label} has moved from {old} to {}, and is called there from now on; correct \
             its address in the peers of this member",
            moved.addr
        );
        Ok(moved.addr.into())
    }

    /// What the membership records about a caller, if it is a member and has the log recorded there.
    pub(crate) fn caller(&self, id: u64, incarnation: u64) -> Result<Node, String> {
        let members = self.inner.node.membership();
        match members.get_node(&id) {
            Some(node) if node.incarnation == 0 || node.incarnation == incarnation => {
                Ok(node.clone())
            }
            Some(node) => Err(format!("it knows a different log of member {}", node.label(id))),
            None => Err(format!("it knows no member {id:x}")),
        }
    }
}
