//! Runs the attempts of one probe, one after the other.
//!
//! Invariant: a probe never has more than one command running. Executors cannot cancel a command,
//! so otherwise each period would add another one if the command hangs.

use super::check::check_through;
use super::{Probe, ProbeAction, Subject, exec};
use crate::gate::Gate;
use futures::future::BoxFuture;
use quorate_seams::{SharedClock, timeout};
use quorate_types::ContextError;

/// The state that earlier attempts have left.
#[derive(Default)]
pub(super) struct Attempts {
    /// A command that is still running after its timeout.
    left: Option<BoxFuture<'static, Result<(), ContextError>>>,
}

impl Attempts {
    /// Runs the next attempt, like [`check_through`].
    pub(super) async fn next(
        &mut self,
        gate: &Gate,
        probe: &Probe,
        subject: &Subject,
        clock: &SharedClock,
    ) -> Result<(), ContextError> {
        let ProbeAction::Exec { command } = &probe.action else {
            return check_through(gate, probe, subject, clock).await;
        };
        if let Some(left) = &mut self.left
            && timeout(&**clock, probe.timeout, left).await.is_none()
        {
            return Err(format!("command {command:?} still runs from an earlier probe").into());
        }
        let (subject, command) = (subject.clone(), command.clone());
        let mut running: BoxFuture<'static, _> =
            Box::pin(async move { exec::succeed(&subject, &command).await });
        let answer = timeout(&**clock, probe.timeout, &mut running).await;
        self.left = answer.is_none().then_some(running);
        answer.unwrap_or_else(|| Err(format!("no answer within {:?}", probe.timeout).into()))
    }
}
