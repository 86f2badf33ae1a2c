//! Alarms: raised and disarmed through the log, so that every member refuses the same requests.

use super::Machine;
use crate::{Alarm, Outcome, Reply};
use quorate_store::Unavailability;

/// The outcome of a change while [`crate::AlarmKind::Corrupt`] is raised.
pub(super) fn corrupt() -> Outcome {
    Err(Unavailability::Corrupt.error())
}

impl Machine<'_> {
    pub(super) fn alarm(&mut self, raise: bool, alarm: Alarm) -> Outcome {
        if raise {
            self.meta.alarms.insert(alarm);
        } else {
            self.meta.alarms.remove(&alarm);
        }
        Ok(Reply::Alarms(self.meta.alarms.iter().copied().collect()))
    }
}
