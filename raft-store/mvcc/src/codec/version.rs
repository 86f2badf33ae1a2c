//! The format version that a command needs, and whether the command can be decoded again.

use super::{CodecError, FIRST, SECOND, THIRD};
use crate::{AlarmKind, Command};
use quorate_store::{Op, RangeRequest, RevisionFilter, Txn};
use quorate_types::limits::MAX_TXN_DEPTH;

/// Nested batches are useless, so a few levels are enough.
const MAX_BATCH_DEPTH: usize = 4;

/// The version that adds [`AlarmKind::Corrupt`].
const CORRUPT_ALARM: u8 = 6;

/// The oldest version that can represent a command.
pub(super) fn needed(command: &Command) -> u8 {
    let first = match command {
        Command::Txn(txn) => is_first(txn),
        Command::Compact { .. } | Command::LeaseGrant { .. } | Command::LeaseRevoke { .. } => true,
        Command::Alarm { alarm, .. } if alarm.kind == AlarmKind::Corrupt => return CORRUPT_ALARM,
        Command::LeaseCheckpoint { .. } | Command::Alarm { .. } | Command::Custom { .. } => false,
        Command::Batch(commands) => return commands.iter().map(needed).max().unwrap_or(FIRST),
        // A member that does not know callers does not know users either, and refuses nobody.
        Command::OnBehalf { caller, command } if caller.is_anonymous() => return needed(command),
        Command::OnBehalf { command, .. } => return needed(command).max(THIRD),
        Command::Auth(_) => return THIRD,
    };
    if first { FIRST } else { SECOND }
}

fn is_first(txn: &Txn) -> bool {
    txn.request_id.is_none()
        && txn.ops_of_both_branches().all(|op| match op {
            Op::Put(put) => !put.ignore_value && !put.ignore_lease,
            Op::Range(request) => is_first_read(request),
            Op::Delete { .. } => true,
            _ => false,
        })
}

fn is_first_read(request: &RangeRequest) -> bool {
    request.sort.is_none() && request.filter == RevisionFilter::default()
}

/// Refuses a command that would exceed the decoder's recursion limit once it is committed.
pub(super) fn check_depth(command: &Command) -> Result<(), CodecError> {
    within(command, MAX_BATCH_DEPTH)
}

fn within(command: &Command, batches: usize) -> Result<(), CodecError> {
    match command {
        Command::Txn(txn) if deeper(txn, MAX_TXN_DEPTH) => {
            Err(CodecError::Unsupported("a transaction nested this deeply"))
        }
        Command::Batch(_) if batches == 0 => {
            Err(CodecError::Unsupported("a batch nested this deeply"))
        }
        Command::OnBehalf { command, .. } => match **command {
            Command::OnBehalf { .. } | Command::Batch(_) => Err(CodecError::Unsupported(
                "a batch, or another command with a caller, on behalf of a caller",
            )),
            _ => within(command, batches),
        },
        Command::Batch(commands) => {
            commands.iter().try_for_each(|command| within(command, batches - 1))
        }
        _ => Ok(()),
    }
}

fn deeper(txn: &Txn, levels: usize) -> bool {
    levels == 0
        || txn.ops_of_both_branches().any(|op| match op {
            Op::Txn(nested) => deeper(nested, levels - 1),
            _ => false,
        })
}
