//! Applies the entries of a log to a salvaged state, without consensus.
//!
//! Like a forced new cluster, this takes every entry for committed.

use crate::node::applier::apply_entry;
use crate::node::log_store::decode_entry;
use quorate_mvcc::{ApplyEntry, Command, EntryKind, Error, Loss, Mvcc};
use quorate_types::LogIndex;
use std::io;

/// Applies an entry, unless the state contains it. Returns the entries that are missing before it,
/// and those of its commands that cannot be applied. Blocks.
///
/// # Errors
/// The entry has an unknown format, or the state cannot be written.
pub fn replay(state: &Mvcc, entry: &quorate_log::Entry) -> Result<Vec<Loss>, io::Error> {
    let applied = state.applied();
    let index = entry.id.index;
    let next = LogIndex(applied.index.map_or(0, |index| index.0 + 1));
    let mut losses = Vec::new();
    // An entry of an earlier term has been overwritten by a later leader.
    if index < next || entry.id.term < applied.term {
        return Ok(losses);
    }
    if index > next {
        losses.push(Loss::Entries { first: next, last: LogIndex(index.0 - 1) });
    }
    let mut entry = apply_entry(decode_entry(entry)?);
    // Each round leaves less of the entry, and a blank one fails for none of these reasons.
    loop {
        let (reason, rest) = match state.apply(vec![entry.clone()]) {
            Ok(_) => return Ok(losses),
            Err(Error::UnknownMachine { name, .. }) => {
                let reason =
                    format!("only a program with the state machine {name:?} can apply them");
                (reason, without_machines(&entry, |machine| machine == name))
            }
            Err(Error::Replay { command, reason, .. }) => {
                (format!("{command}: {reason}"), without_machines(&entry, |_| true))
            }
            Err(Error::Command { source, .. }) => (source.to_string(), None),
            Err(error) => return Err(io::Error::other(error)),
        };
        losses.push(Loss::Command { index, reason });
        entry.kind = rest.unwrap_or(EntryKind::Blank);
    }
}

/// The commands that share an entry with those for some machines.
fn without_machines(entry: &ApplyEntry, is_left_out: impl Fn(&str) -> bool) -> Option<EntryKind> {
    let EntryKind::Command(bytes) = &entry.kind else { return None };
    let Ok(Command::Batch(mut commands)) = Command::decode(bytes.clone()) else { return None };
    let before = commands.len();
    commands.retain(
        |command| !matches!(command, Command::Custom { machine, .. } if is_left_out(machine)),
    );
    if commands.len() == before {
        return None;
    }
    Command::Batch(commands).encode().ok().map(EntryKind::Command)
}
