//! Alarms: raised and disarmed through the log, so that every member refuses the same requests.

use super::Machine;
use crate::{Alarm, Outcome, Reply};
use quorate_store::Error as Refusal;

/// The outcome of a change while [`crate::AlarmKind::Corrupt`] is raised. It begins with etcd's words.
pub(super) fn corrupt() -> Outcome {
    Err(Refusal::unavailable(
        "corrupt cluster: replace the member that the alarm CORRUPT names, and disarm it",
    ))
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
