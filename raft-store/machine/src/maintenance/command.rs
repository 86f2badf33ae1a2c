//! The commands that the leader sends to itself, and their answer.

use super::{schema, timers};
use crate::Error;
use crate::apply::Effects;
use crate::draft::Draft;
use crate::source::Writes;
use crate::time::Timestamp;
use crate::wire::{Kind, Outcome};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Each is a single byte that no command of the application begins with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Maintenance {
    Timers = 0x80,
    Schema = 0x81,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    /// When the next step is needed, unless the state changes before. The epoch means at once.
    pub(crate) next: Option<Timestamp>,
    /// What went wrong in the application's code or data.
    pub(crate) failures: Vec<String>,
}

impl Maintenance {
    pub(crate) fn encode(self) -> Bytes {
        vec![self as u8].into()
    }

    pub(crate) fn decode(command: &[u8]) -> Option<Self> {
        [Self::Timers, Self::Schema].into_iter().find(|known| command == [*known as u8])
    }

    pub(crate) fn apply(self, draft: Draft<'_>) -> Effects {
        draft.require_leader();
        let report = match self {
            _ if draft.has_failed() => Report::default(),
            Self::Timers => timers::fire(&draft),
            Self::Schema => schema::advance(&draft),
        };
        let report = serde_json::to_vec(&report).expect("a report has only numbers and strings");
        match draft.finish() {
            Ok(writes) => Effects { outcome: Outcome::new(Kind::Response, report), writes },
            Err(outcome) => Effects { outcome, writes: Writes::new() },
        }
    }
}

impl Report {
    pub(crate) fn decode(machine: &'static str, outcome: &Outcome) -> Result<Self, Error> {
        if outcome.kind() != Kind::Response {
            return Err(outcome.error(machine));
        }
        serde_json::from_slice(outcome.body()).map_err(|source| Error::Answer { machine, source })
    }
}
