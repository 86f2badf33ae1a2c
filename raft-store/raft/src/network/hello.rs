//! The first request between members: which log the other one has, whether it has been part of a
//! cluster, what it remembers of the caller's log, and which version of the formats it supports.
//!
//! [`Method::Hello`] is sent when a cluster forms, when incarnations are recorded, when a member
//! starts, and to decide whether the cluster's version may rise.

use crate::consensus::Consensus;
use crate::node::RaftNode;
use crate::transport::{Lane, Method, Peer};
use crate::wire::{self, HelloResponse};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_mvcc::supported_version;
use quorate_types::MemberId;

/// Asks several members; returns the answers that arrive in time. The caller must take a missing
/// answer for a no, and otherwise use [`crate::network::inquiry`].
pub(crate) async fn ask(
    node: &RaftNode,
    members: Vec<(MemberId, String)>,
) -> Vec<(u64, HelloResponse)> {
    let ask = |(id, addr): (MemberId, String)| async move {
        let peer = Peer { id, addr, lane: Lane::Control };
        let reply =
            node.transport.call(&peer, Method::Hello, Bytes::new(), node.time_limit(id)).await;
        Some((id.0, wire::decode_hello_response(reply.ok()?).ok()?))
    };
    let asked: FuturesUnordered<_> = members.into_iter().map(ask).collect();
    asked.filter_map(std::future::ready).collect().await
}

impl Consensus {
    /// Asks every member, including learners, which version of the formats it supports, and returns
    /// the lowest: the highest version that the cluster may use. `None` if a member does not
    /// answer, since it may come back with any version.
    pub async fn common_version(&self) -> Option<u8> {
        let node = &self.inner.node;
        let members = node.membership();
        let others = members.nodes().filter(|(id, _)| **id != node.id().0);
        let others: Vec<_> =
            others.map(|(id, member)| (MemberId(*id), member.addr.clone())).collect();
        let count = others.len();
        let answers = ask(node, others).await;
        let versions = answers.iter().map(|(_, hello)| hello.version());
        (answers.len() == count).then(|| versions.fold(supported_version(), u8::min))
    }
}
