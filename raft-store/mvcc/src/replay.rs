//! What is needed for log entries that have a machine's command itself, [`Command::Custom`], instead
//! of its effects.
//!
//! Release 0.5 logs the commands of raw machines in that form, and releases up to 0.3 those of all
//! machines. Every member runs such a command, and runs it again when it replays its log, perhaps
//! with newer code. So a member records what the command has changed, and refuses a replay that
//! changes something else.

mod digest_log;
mod recorder;

pub use digest_log::DigestLog;
pub(crate) use recorder::{ComputedEntry, Recorder};

use crate::codec::custom_messages;
use crate::{Command, Error, Machines};
use bytes::Bytes;
use quorate_seams::sync::Mutex;
use quorate_types::LogIndex;
use std::collections::BTreeSet;

/// The most commands that a description names.
const MAX_NAMED: usize = 8;

/// What a state knows about the logged commands that it has run.
#[derive(Debug, Default)]
pub(crate) struct ReplayGuard {
    digests: Mutex<Option<DigestLog>>,
    last_entry: Mutex<Option<LogIndex>>,
}

impl ReplayGuard {
    pub(crate) fn record_in(&self, digests: DigestLog) {
        *self.digests.lock() = Some(digests);
    }

    pub(crate) fn last_entry(&self) -> Option<LogIndex> {
        *self.last_entry.lock()
    }

    /// Checks and records the results of entries before they are written. `durable` gives the last entry that a
    /// restart would not replay.
    pub(crate) fn admit(
        &self,
        entries: &[ComputedEntry],
        machines: &Machines,
        durable: impl FnOnce() -> Option<LogIndex>,
    ) -> Result<(), Error> {
        let Some(last) = entries.last() else { return Ok(()) };
        if let Some(digests) = &mut *self.digests.lock() {
            entries.iter().try_for_each(|entry| digests.check(entry, machines))?;
            digests.record(entries, durable())?;
        }
        *self.last_entry.lock() = Some(last.index);
        Ok(())
    }
}

impl Machines {
    /// Whether applying an encoded entry runs one of these machines. Decodes no command.
    #[must_use]
    pub fn are_called_by(&self, entry: &Bytes) -> bool {
        self.names().next().is_some() && custom_messages(entry).next().is_some()
    }

    /// Names the commands for machines in an encoded entry, without their data.
    fn describe(&self, entry: &Bytes) -> String {
        let name = |message| {
            let Command::Custom { machine, body } = Command::decode_message(message).ok()? else {
                return None;
            };
            Some(match self.get(&machine)?.command_name(&body) {
                Some(name) => format!("the command {name:?} of the machine {machine:?}"),
                None => format!("a command of the machine {machine:?}"),
            })
        };
        let names: BTreeSet<String> = custom_messages(entry).filter_map(name).collect();
        names.into_iter().take(MAX_NAMED).collect::<Vec<_>>().join(" or ")
    }
}
