//! The maintenance that an application asks for.

use super::{Maintenance, Report};
use crate::wire::Outcome;
use crate::{Client, Error, Proposer, StateMachine};
use std::time::Duration;

impl<M: StateMachine> Client<M> {
    /// Sets the machine's time back to the leader's clock, after a wrong clock has left it ahead.
    /// Returns by how much: zero if it was not ahead. Make sure that the leader's clock is right.
    ///
    /// This is the only way in which [`crate::State::now`] falls. Timers that were set while it was
    /// ahead keep the time that they have left, and earlier ones keep their deadlines. Times in rows
    /// are not changed. Commands go on meanwhile, and the client's fences do not apply.
    ///
    /// # Errors
    /// The store failed. It is safe to call again, and the leader completes a reset that has begun.
    pub async fn reset_time(&self) -> Result<Duration, Error> {
        reset_time(&**self.proposer(), M::NAME).await
    }
}

/// See [`Client::reset_time`].
pub(crate) async fn reset_time(
    proposer: &dyn Proposer,
    machine: &'static str,
) -> Result<Duration, Error> {
    let mut report = maintain(proposer, machine, Maintenance::Reset).await?;
    let set_back = report.set_back;
    if !set_back.is_zero() {
        tracing::info!(machine, ?set_back, "the machine's time has been reset");
    }
    while report.is_resetting {
        report = maintain(proposer, machine, Maintenance::Shift).await?;
    }
    Ok(set_back)
}

async fn maintain(
    proposer: &dyn Proposer,
    machine: &'static str,
    command: Maintenance,
) -> Result<Report, Error> {
    let outcome = Outcome(proposer.propose(machine, command.encode()).await?.1);
    Report::decode(machine, &outcome)
}
