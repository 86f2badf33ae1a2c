//! The raw machine whose commands are recorded. This module compiles with release 0.5.0 and with today's code.

use bytes::Bytes;
use futures::future::try_join_all;
use quorate_member::{Machine, MachineEffects, MachineError, MachineView, Member, MemberOptions};
use quorate_seams::{Seams, unused_loopback};
use quorate_store::{Op, RangeRequest, RequestId, Store, Txn};
use quorate_types::{ClusterId, MemberId, Revision};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// The commands that two members have flushed.
pub(crate) const FLUSHED: [&str; 2] = ["ada bob 70", "bob eve 20"];
/// The commands that are only in the logs. The second one is refused.
pub(crate) const UNFLUSHED: [&str; 3] = ["eve ada 5", "ada bob 70", "bob ada 1"];
/// The last commands, which the third member has missed.
pub(crate) const MISSED: [&str; 2] = ["ada eve 6", "eve bob 11"];

/// Moves an amount from one account to another, never below zero.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// How often `apply` was called.
    pub(crate) calls: AtomicUsize,
}

impl Machine for Ledger {
    fn name(&self) -> &'static str {
        "ledger"
    }

    fn apply(&self, view: &MachineView<'_>, body: Bytes) -> Result<MachineEffects, MachineError> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        let command = str::from_utf8(&body).unwrap();
        let [from, to, amount] = command.split(' ').collect::<Vec<_>>().try_into().unwrap();
        let amount: u64 = amount.parse().unwrap();
        let Some(left) = balance(view, from)?.checked_sub(amount) else {
            return Err(MachineError::Refused(format!("{from} has too little")));
        };
        let sum = balance(view, to)? + amount;
        // A replay has to see the position in the log that the first run saw.
        let line = format!("{command} at index {} in term {}", view.index().0, view.term().0);
        Ok(MachineEffects::answer(format!("{from} has {left}, {to} has {sum}"))
            .op(Op::put(format!("ledger/accounts/{from}"), left.to_string()))
            .op(Op::put(format!("ledger/accounts/{to}"), sum.to_string()))
            .op(Op::put(format!("ledger/journal/{:03}", view.revision().0), line)))
    }
}

fn balance(view: &MachineView<'_>, account: &str) -> Result<u64, MachineError> {
    let found = view.get(format!("ledger/accounts/{account}").as_bytes())?;
    Ok(found.map_or(0, |found| str::from_utf8(&found.value).unwrap().parse().unwrap()))
}

/// A request that the store remembers by its id.
pub(crate) fn deposit() -> Txn {
    Txn::put("ledger/accounts/ada", "100").identified(RequestId(0x5eed))
}

/// Starts the members in the folders `1` to `3` at unused addresses, each with one of the machines.
pub(crate) async fn start(dir: &Path, ledgers: &[Arc<Ledger>; 3]) -> Vec<Member> {
    let sockets = BTreeMap::from_iter((1..).map(MemberId).zip(unused_loopback(3).unwrap()));
    let peers = BTreeMap::from_iter(sockets.iter().map(|(id, socket)| (*id, socket.to_string())));
    let starts = sockets.iter().zip(ledgers).map(|((id, socket), ledger)| {
        let options = MemberOptions::new(ClusterId(7), *id, dir.join(id.0.to_string()), *socket);
        let mut options = options.peers(peers.clone()).machine(ledger.clone());
        options.addresses = peers.clone();
        options.log.segment_bytes = 1 << 20;
        Member::start(options, Seams::system())
    });
    let members = try_join_all(starts).await.unwrap();
    for member in &members {
        member.wait_ready(Duration::from_secs(120)).await.unwrap();
    }
    members
}

/// The hash of a member's history up to a revision, and a line for each key at that revision.
pub(crate) async fn describe(member: &Member, revision: Revision) -> String {
    let keys = member.range(RangeRequest::prefix("ledger/").at(revision)).await.unwrap().kvs;
    let mut lines = vec![format!("hash {}", member.hash_kv(revision).await.unwrap().hash)];
    lines.extend(keys.iter().map(|found| {
        let key = found.key.escape_ascii();
        let value = found.value.escape_ascii();
        format!("{key} in revision {}: {value}", found.mod_revision.0)
    }));
    lines.join("\n")
}
