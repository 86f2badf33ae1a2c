//! The commands of maintenance, and their answer.

use super::{schema, shift, timers};
use crate::Error;
use crate::apply::Effects;
use crate::draft::Draft;
use crate::pace::MachineTime;
use crate::reset::Reset;
use crate::source::Writes;
use crate::time::Timestamp;
use crate::wire::{Kind, Outcome};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Each is a single byte that no command of the application begins with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Maintenance {
    Timers = 0x80,
    Schema = 0x81,
    /// Begins a reset of the time. Only the application sends it.
    Reset = 0x82,
    /// Continues that.
    Shift = 0x83,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Report {
    /// When the next step is needed, unless the state changes before. The epoch means at once.
    pub(crate) next: Option<Timestamp>,
    /// What went wrong in the application's code or data.
    pub(crate) failures: Vec<String>,
    /// The step's time if that is ahead of the leader's clock, and otherwise the stored one.
    pub(crate) time: MachineTime,
    /// Whether a reset of the time has deadlines left to visit.
    pub(crate) is_resetting: bool,
    /// After a step of a reset, by how much that has set the time back.
    pub(crate) set_back: Duration,
}

impl Maintenance {
    pub(crate) fn encode(self) -> Bytes {
        vec![self as u8].into()
    }

    pub(crate) fn decode(command: &[u8]) -> Option<Self> {
        let all = [Self::Timers, Self::Schema, Self::Reset, Self::Shift];
        all.into_iter().find(|known| command == [*known as u8])
    }

    pub(crate) fn apply(self, draft: Draft<'_>) -> Effects {
        draft.require_leader();
        let mut report = match self {
            _ if draft.has_failed() => Report::default(),
            Self::Timers => timers::fire(&draft),
            Self::Schema => schema::advance(&draft),
            Self::Reset => shift::begin(&draft),
            Self::Shift => shift::advance(&draft),
        };
        let time = draft.machine_time();
        report.time = if time.ahead.is_some() { time } else { draft.stored_time() };
        report.is_resetting = Reset::read(&draft.overlay, &draft.machine.keys).is_running();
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
