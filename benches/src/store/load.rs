//! A closed-loop load in this process: each client has one request in flight.

use super::phase::{Phase, Phases, Samples};
use crate::Outcome;
use quorate_seams::{Clock, SharedClock, spawn};
use std::future::Future;
use std::sync::Arc;

/// One client of a load.
pub(crate) trait Client: Send + 'static {
    /// Sends the next request and waits for the response.
    fn once(&mut self) -> impl Future<Output = Outcome<()>> + Send;
}

/// Runs clients through all phases. `mark` is called at the start and the end of the measured
/// phase.
pub(crate) async fn run<C: Client>(
    clients: Vec<C>,
    clock: &SharedClock,
    phases: Phases,
    mark: impl FnMut() -> Outcome<()>,
) -> Outcome<Samples> {
    let phase = Arc::new(Phase::default());
    let start = |client| {
        let (phase, clock) = (Arc::clone(&phase), Arc::clone(clock));
        spawn(async move { drive(client, &phase, &*clock).await })
    };
    let running: Vec<_> = clients.into_iter().map(start).collect();
    let lasted = phases.pass(clock, &phase, mark).await?;
    let mut reports = Vec::new();
    for task in running {
        reports.push(task.join().await.ok_or("a client panicked")??);
    }
    Ok(Samples::new(reports, lasted))
}

async fn drive<C: Client>(
    mut client: C,
    phase: &Phase,
    clock: &dyn Clock,
) -> Outcome<Vec<(usize, u32)>> {
    let mut report = Vec::new();
    while !phase.is_over() {
        let sent = clock.now();
        client.once().await?;
        if phase.is_measured() {
            let micros = (clock.now() - sent).as_micros();
            report.push((0, u32::try_from(micros).unwrap_or(u32::MAX)));
        }
    }
    Ok(report)
}
