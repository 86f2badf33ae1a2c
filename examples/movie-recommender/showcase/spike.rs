//! Steps with a high load: the number of serving pods grows with it, and shrinks again.

use crate::load::Load;
use crate::pods::{pods, ready, running};
use crate::report::{Failure, hold, time};
use crate::stage::{Stage, TIMEOUT};
use std::time::Duration;

/// Requests per second.
pub(crate) const SPIKE: u32 = 2000;
/// Limit on the time until another pod runs in a spike. Without optimizations, reading the ratings delays its
/// readiness.
const GROWTH: Duration = Duration::from_secs(3);

impl Stage {
    /// Sends the requests of a spike, until the time `then` has passed after more pods are ready. `promised` enforces
    /// [`GROWTH`]; on a machine that is busy with other programs, pods may start later.
    pub(crate) async fn spike(&self, then: Duration, promised: bool) -> Result<String, Failure> {
        let usual = ready(&self.cluster.snapshot(), "serving").len();
        let load = Load::start(&self.address("serving")?, SPIKE, self.population);
        let start = self.clock.now();
        let more = |snapshot: &_| (running(snapshot, "serving") > usual).then_some(());
        self.until("more pods", TIMEOUT / 2, more).await?;
        let begun = self.clock.now() - start;
        if promised {
            hold("another pod", begun, GROWTH)?;
        }
        let more = |snapshot: &_| (ready(snapshot, "serving").len() > usual).then_some(());
        self.until("more pods that answer", TIMEOUT / 2, more).await?;
        let grown = self.clock.now() - start;
        let first = load.take().unfailing()?;
        self.clock.sleep(then).await;
        let most = ready(&self.cluster.snapshot(), "serving").len();
        let tally = load.finish().await?.unfailing()?;
        Ok(format!(
            "{SPIKE} requests/s: another pod runs after {} and answers after {}, {most} instead of {usual} in the end; before that {first}; then {tally}",
            time(begun),
            time(grown)
        ))
    }

    /// After a spike: checks that the surplus pods are gone within a minute.
    pub(crate) async fn calm(&self, usual: usize) -> Result<String, Failure> {
        let start = self.clock.now();
        let fewer = |snapshot: &_| (pods(snapshot, "serving").len() == usual).then_some(());
        self.until("the surplus pods to go", TIMEOUT, fewer).await?;
        Ok(format!("{usual} pods again after {}", time(self.clock.now() - start)))
    }

    /// Sends the requests of a spike for a while, and reports the result without checking it.
    pub(crate) async fn surge(&self) -> Result<String, Failure> {
        let load = Load::start(&self.address("serving")?, SPIKE, self.population);
        self.clock.sleep(TIMEOUT / 3).await;
        let tally = load.finish().await?;
        let pods = ready(&self.cluster.snapshot(), "serving").len();
        Ok(format!("{SPIKE} requests/s: {pods} pods; {tally}"))
    }
}
