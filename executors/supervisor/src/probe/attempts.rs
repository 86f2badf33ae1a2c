//! Runs the attempts of one probe, one after the other.
//!
//! Executors kill a command at its timeout. Where that is impossible, a probe has at most
//! [`MAX_COMMANDS`], so that they do not pile up.

use super::check::{Answer, check};
use super::verdictless::{is_of_checker, stall};
use super::{Connector, Probe, ProbeAction, Subject, exec};
use quorate_seams::{SharedClock, Task, spawn, timeout};
use std::future::pending;

const MAX_COMMANDS: usize = 8;

/// The state that earlier attempts have left.
#[derive(Default)]
pub(super) struct Attempts {
    /// The commands that have timed out.
    overdue: Vec<Task<()>>,
}

impl Attempts {
    /// Runs the next attempt, like [`check`]. The outer error says why the attempt has no result.
    pub(super) async fn next(
        &mut self,
        gate: &dyn Connector,
        probe: &Probe,
        subject: &Subject,
        clock: &SharedClock,
    ) -> Result<Answer, String> {
        let mut lost = None;
        let watch = async {
            lost = Some(stall(&**clock, probe.timeout).await);
            pending().await
        };
        let answer = tokio::select! {
            biased;
            never = watch => never,
            answer = self.attempt(gate, probe, subject, clock) => answer,
        };
        match (answer, lost) {
            (Err(error), _) if is_of_checker(&error) => Err(error.to_string()),
            (Err(error), Some(lost)) => {
                Err(format!("{error}, while this process did not run for {lost:?}"))
            }
            (answer, _) => Ok(answer),
        }
    }

    async fn attempt(
        &mut self,
        gate: &dyn Connector,
        probe: &Probe,
        subject: &Subject,
        clock: &SharedClock,
    ) -> Answer {
        let ProbeAction::Exec { command } = &probe.action else {
            return check(gate, probe, subject, clock).await;
        };
        self.overdue.retain(|command| !command.is_finished());
        if self.overdue.len() >= MAX_COMMANDS {
            return Err(format!(
                "command {command:?} still runs from {MAX_COMMANDS} earlier probes"
            )
            .into());
        }
        let (subject, command, limit) = (subject.clone(), command.clone(), probe.timeout);
        let mut running =
            Box::pin(async move { exec::succeed(&subject, &command, Some(limit)).await });
        if let Some(answer) = timeout(&**clock, limit, &mut running).await {
            return answer.map(|()| None);
        }
        self.overdue.push(spawn(async move { drop(running.await) }));
        Err(format!("no answer within {limit:?}").into())
    }
}
