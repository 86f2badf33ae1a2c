//! The digests of this member and of the others, and the calls that exchange them.
//!
//! Invariant: of an entry that a member has written, it reports the digest of what it has written,
//! or none.

use super::Comparison;
use super::tally::Report;
use crate::node::RaftNode;
use crate::transport::{CallError, Method, Peer, Transport};
use crate::wire::{self, Digests, EntryDigest};
use bytes::Bytes;
use quorate_mvcc::Digest;
use quorate_seams::{TaskSet, timeout};
use quorate_types::LogIndex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How many of its digests a member remembers. One that lags further gets a whole state.
const REMEMBERED: usize = 1 << 16;
/// The most digests in a reply.
const REPLY_DIGESTS: usize = 1024;
/// The most open calls to one member.
const MAX_CALLS: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Exchange {
    /// Sorted by index.
    own: watch::Sender<VecDeque<EntryDigest>>,
    pub(super) others: watch::Sender<BTreeMap<u64, Other>>,
    pub(super) calls: TaskSet,
}

/// What another member has said.
#[derive(Debug, Default)]
pub(super) struct Other {
    digests: BTreeMap<u64, Digest>,
    written: u64,
    /// The entry about which it has refused the last call.
    pub(super) refused: Option<u64>,
    is_unreachable: bool,
    is_behind: bool,
    open_calls: usize,
}

impl Other {
    /// `snapshot` is where this member's snapshot ends, if it leads.
    pub(super) fn report(&self, index: u64, snapshot: Option<u64>) -> Report {
        match self.digests.get(&index).copied() {
            digest if index <= self.written => Report::Written(digest),
            Some(digest) => Report::Computed(digest),
            None if self.refused == Some(index) => Report::Unsupported,
            None if self.is_unreachable => Report::Unreachable,
            None if self.is_behind && Some(self.written) < snapshot => Report::NeedsSnapshot,
            None if self.is_behind => Report::Behind,
            None => Report::Pending,
        }
    }

    /// Replies may overtake each other, so what is known of written entries stays.
    fn record(&mut self, asked: u64, reply: &Digests) {
        self.is_behind = reply.written < asked && reply.entries.is_empty();
        self.digests.retain(|index, _| *index <= self.written || *index > reply.written);
        let new = reply.entries.iter().filter(|entry| entry.index > self.written);
        self.digests.extend(new.map(|entry| (entry.index, entry.digest())));
        self.written = self.written.max(reply.written);
        (self.refused, self.is_unreachable) = (None, false);
    }
}

impl Exchange {
    /// Records this member's result of its next entry.
    pub(super) fn computed(&self, entry: EntryDigest) {
        self.own.send_modify(|own| {
            if own.len() == REMEMBERED {
                own.pop_front();
            }
            own.push_back(entry);
        });
        self.others.send_modify(|others| {
            for other in others.values_mut() {
                other.digests = other.digests.split_off(&entry.index);
            }
        });
    }

    /// The last result will not be written.
    pub(super) fn withdraw(&self) {
        self.own.send_modify(|own| own.truncate(own.len().saturating_sub(1)));
    }

    /// Forgets what a member has said: after a restart, it may say something else.
    pub(super) fn forget(&self, member: u64) {
        self.others.send_modify(|others| {
            let other = others.entry(member).or_default();
            *other = Other { open_calls: other.open_calls, ..Other::default() };
        });
    }

    /// Sends a request about an entry, and records the reply when it comes.
    pub(super) fn call(
        &self,
        transport: &Arc<dyn Transport>,
        peer: Peer,
        (index, request): (u64, Bytes),
        limit: Duration,
    ) {
        let (others, transport, mut may_call) = (self.others.clone(), Arc::clone(transport), false);
        others.send_if_modified(|others| {
            let open = &mut others.entry(peer.id.0).or_default().open_calls;
            may_call = *open < MAX_CALLS;
            *open += usize::from(may_call);
            false
        });
        if !may_call {
            return;
        }
        self.calls.spawn(async move {
            let reply = transport.call(&peer, Method::Compare, request, limit).await;
            others.send_modify(|others| {
                let other = others.entry(peer.id.0).or_default();
                other.open_calls -= 1;
                match reply.map(wire::decode_digests) {
                    Ok(Ok(reply)) => other.record(index, &reply),
                    Err(CallError::Refused { .. }) => {
                        other.refused = other.refused.max(Some(index));
                    }
                    _ => other.is_unreachable = true,
                }
            });
        });
    }
}

impl Comparison {
    /// Answers as soon as this member has come to the entry, or else before the caller gives up.
    /// Records the caller's digest only if the caller `is_known` as a member.
    pub(crate) async fn answer(
        &self,
        node: &RaftNode,
        request: Digests,
        is_known: bool,
        mut applied: watch::Receiver<Option<LogIndex>>,
    ) -> Result<Bytes, String> {
        let [asked] = request.entries[..] else { return Err("expected one digest".to_owned()) };
        let exchange = &self.exchange;
        exchange.others.send_modify(|others| {
            if !is_known {
                return;
            }
            let other = others.entry(request.member).or_default();
            (other.refused, other.is_unreachable) = (None, false);
            if asked.index > other.written && other.digests.len() < REPLY_DIGESTS {
                other.digests.insert(asked.index, asked.digest());
            }
        });
        let mut own = exchange.own.subscribe();
        let reached = async {
            tokio::select! {
                biased;
                _ = own.wait_for(|own| own.back().is_some_and(|it| it.index >= asked.index)) => {}
                _ = applied.wait_for(|applied| *applied >= Some(LogIndex(asked.index))) => {}
            }
        };
        timeout(&*node.clock, node.options.timing.election_min / 2, reached).await;
        // Before the digests: one is withdrawn before its entry counts as written.
        let mut written = applied.borrow().unwrap_or_default().0;
        let own = own.borrow();
        let mut later = own.range(own.partition_point(|it| it.index < asked.index)..).copied();
        let entries = later.by_ref().take(REPLY_DIGESTS).collect();
        if let Some(left_out) = later.next() {
            written = written.min(left_out.index - 1);
        }
        let (member, incarnation) = (node.id().0, self.surroundings.incarnation);
        Ok(wire::encode_message(&Digests { member, incarnation, written, entries }))
    }
}
