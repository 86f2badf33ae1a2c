//! A machine that runs on the leader, with one command that writes and one that does not.

use bytes::{Buf, Bytes};
use quorate_member::MemberStore;
use quorate_mvcc::{
    Evaluation, LeaderMachine, LeaderView, Machine, MachineEffects, MachineError, MachineView,
};
use quorate_store::Error;
use quorate_types::Revision;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

const NAME: &str = "counter";
const KEY: &[u8] = b"/quorate/machines/counter/value";
pub(crate) const ADD: &str = "add";
pub(crate) const READ: &str = "read";

#[derive(Debug, Default)]
pub(crate) struct Counter {
    /// How many commands have run.
    pub(crate) runs: AtomicUsize,
}

impl LeaderMachine for Counter {
    fn evaluate(&self, state: &LeaderView<'_>, command: &[u8]) -> Result<Evaluation, Error> {
        self.runs.fetch_add(1, Relaxed);
        let adds = command == ADD.as_bytes();
        let value = state.get(KEY).map_or(0, |mut value| value.get_i64()) + i64::from(adds);
        let value = Bytes::copy_from_slice(&value.to_be_bytes());
        let writes = if adds { vec![(KEY.into(), Some(value.clone()))] } else { Vec::new() };
        Ok(Evaluation::new(value, writes))
    }
}

impl Machine for Counter {
    fn name(&self) -> &str {
        NAME
    }

    fn apply(&self, _: &MachineView<'_>, _: Bytes) -> Result<MachineEffects, MachineError> {
        unreachable!("the log has only effects")
    }

    fn on_leader(&self) -> Option<&dyn LeaderMachine> {
        Some(self)
    }
}

/// Returns the value after a command, and its revision.
pub(crate) async fn execute(
    member: &MemberStore,
    command: &'static str,
) -> Result<(i64, Revision), Error> {
    let mut done = member.execute(NAME, command).await?;
    Ok((done.answer.get_i64(), done.revision))
}
