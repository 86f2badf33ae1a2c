//! What a process of the runtime tells a machine about itself.
//!
//! Invariant: a note is harmless if it is repeated or arrives late, and is sent only at cluster version 7.

use crate::apply::{Effects, Registered};
use crate::draft::Draft;
use crate::source::{Source, Writes};
use crate::wire::{Envelope, Kind, Mode, Outcome};
use crate::{Error, Proposer};
use serde::{Deserialize, Serialize};

/// The body of a command in [`Mode::Note`].
#[derive(Serialize, Deserialize)]
pub(crate) enum Note {
    /// A reconciler has dealt with the removal that this tombstone stands for.
    Reconciled { tombstone: Vec<u8>, value: Vec<u8> },
    /// A build computes the entries that an index has.
    IndexAgrees { path: String, generation: i64, build: u64 },
}

impl Note {
    pub(crate) async fn send(
        &self,
        machine: &Registered,
        proposer: &dyn Proposer,
    ) -> Result<(), Error> {
        let body = quorate_codec::to_vec(self).expect("a note has only strings, bytes and numbers");
        let command = Envelope::of_runtime(Mode::Note, machine.version, &body).to_bytes();
        let outcome = Outcome(proposer.propose(machine.name, command).await?.1);
        if outcome.kind() == Kind::Response { Ok(()) } else { Err(outcome.error(machine.name)) }
    }

    /// Decodes and applies a note; fails if it cannot be decoded.
    pub(crate) fn apply(draft: Draft<'_>, body: &[u8]) -> serde_json::Result<Effects> {
        match quorate_codec::from_slice(body).map_err(quorate_codec::Error::into_serde)? {
            Self::Reconciled { tombstone, value } => {
                if tombstone.starts_with(&draft.machine.keys.tombstones)
                    && draft.overlay.get(&tombstone).is_some_and(|stored| stored == value)
                {
                    draft.overlay.write(tombstone.into(), None);
                }
            }
            Self::IndexAgrees { path, generation, build } => {
                draft.update_catalog(|catalog| catalog.note_agreement(&path, generation, build));
            }
        }
        Ok(match draft.finish() {
            Ok(writes) => Effects { outcome: Outcome::new(Kind::Response, []), writes },
            Err(outcome) => Effects { outcome, writes: Writes::new() },
        })
    }
}
