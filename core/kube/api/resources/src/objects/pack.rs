//! Decides which groups share a transaction. Pure.
//!
//! Invariants: groups keep their order; no key is written twice. Sizes are estimates, and leave
//! room for what the transaction needs besides the groups; the sender checks the exact size.

use super::prepare::PreparedGroup;
use bytes::Bytes;
use quorate_store::{KeyRange, Op, Txn};
use quorate_types::limits::{MAX_REQUEST_BYTES, MAX_TXN_OPS};
use std::collections::{BTreeSet, VecDeque};

/// Room for namespaces, and for what admission adds to all changes together.
const SPARE_BYTES: usize = 64 * 1024;
/// The same, in operations.
const SPARE_OPS: usize = 96;
/// The estimated size of a compare that admission adds.
const CLAIM_BYTES: usize = 128;

/// The part of a transaction that groups take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Load {
    ops: usize,
    bytes: usize,
}

impl Load {
    fn of(group: &PreparedGroup<'_>) -> Self {
        let mut load = Self::default();
        for change in &group.changes {
            // The key is compared, read if the compare fails, and written.
            load.bytes += 2 * (change.key.len() + Txn::STEP_BYTES);
            load.bytes += change.write.as_ref().map_or(0, bytes);
            load.ops += 1;
        }
        load.bytes += group.claims.ops.iter().map(bytes).sum::<usize>();
        load.bytes += group.claims.compares.len() * CLAIM_BYTES;
        load.ops += group.claims.ops.len().max(group.claims.compares.len());
        load
    }

    fn plus(self, other: Self) -> Self {
        Self { ops: self.ops + other.ops, bytes: self.bytes + other.bytes }
    }

    fn is_too_much(self) -> bool {
        self.ops > MAX_TXN_OPS - SPARE_OPS || self.bytes > MAX_REQUEST_BYTES - SPARE_BYTES
    }
}

fn bytes(op: &Op) -> usize {
    let own = match op {
        Op::Put(put) => put.key.len() + put.value.len(),
        Op::Delete { range, .. } => range.start().len(),
        _ => CLAIM_BYTES,
    };
    own + Txn::STEP_BYTES
}

/// Whether the groups fill a transaction, so that no more have to be prepared for it.
pub(super) fn is_full(groups: &VecDeque<PreparedGroup<'_>>) -> bool {
    groups.iter().map(Load::of).fold(Load::default(), Load::plus).is_too_much()
}

/// Takes the groups of the next transaction: at least one, unless none is left. A group that writes
/// the same key as an earlier one waits for the transaction after it.
pub(super) fn take<'i>(groups: &mut VecDeque<PreparedGroup<'i>>) -> Vec<PreparedGroup<'i>> {
    let (mut taken, mut load, mut written) = (Vec::new(), Load::default(), BTreeSet::new());
    while let Some(group) = groups.front() {
        let keys = keys(group);
        let more = load.plus(Load::of(group));
        if !taken.is_empty() && (more.is_too_much() || keys.iter().any(|key| written.contains(key)))
        {
            break;
        }
        load = more;
        written.extend(keys);
        taken.extend(groups.pop_front());
    }
    taken
}

/// The keys of the group's objects, and those that admission writes.
fn keys(group: &PreparedGroup<'_>) -> Vec<Bytes> {
    let claimed = group.claims.ops.iter().filter_map(|op| match op {
        Op::Put(put) => Some(put.key.clone()),
        Op::Delete { range: KeyRange::Key(key), .. } => Some(key.clone()),
        _ => None,
    });
    group.changes.iter().map(|change| change.key.clone()).chain(claimed).collect()
}
