//! Measures what is promised of the recommender: `showcase --figures`, which `quorate-bench showcase` calls.
//!
//! Each result is one line with tabs between `figure`, name, unit, promise and the values.

use crate::load::Load;
use crate::pods::{pods, ready};
use crate::report::Failure;
use crate::spike::SPIKE;
use crate::stage::{Stage, TIMEOUT};
use quorate::reconcile::Snapshot;
use std::time::Duration;

/// The number of pods that the autoscaler wants for a spike.
const SPIKE_REPLICAS: usize = 5;
/// Time for new pods to warm up.
const SETTLE: Duration = Duration::from_secs(5);
const ROUNDS: usize = 7;
const ROUND: Duration = Duration::from_secs(3);

fn tell(name: &str, unit: &str, promise: &str, values: &[f64]) {
    let values: Vec<String> = values.iter().map(|value| format!("{value:.2}")).collect();
    println!("figure\t{name}\t{unit}\t{promise}\t{}", values.join(" "));
}

impl Stage {
    /// Measures a spike, from its first request until the surplus pods are gone.
    pub(crate) async fn figures(&self) -> Result<String, Failure> {
        let usual = ready(&self.cluster.snapshot(), "serving").len();
        let load = Load::start(&self.address("serving")?, SPIKE, self.population);
        let start = self.clock.now();
        let at_least =
            |count: usize| move |it: &Snapshot| (ready(it, "serving").len() >= count).then_some(());
        self.until("more pods", TIMEOUT, at_least(usual + 1)).await?;
        let grown = self.clock.now() - start;
        tell("recommender: another pod in a spike", "s", "<= 3 s", &[grown.as_secs_f64()]);

        self.until("enough pods", TIMEOUT, at_least(SPIKE_REPLICAS)).await?;
        self.clock.sleep(SETTLE).await;
        load.take().unfailing()?;
        let (mut half, mut most) = (Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            self.clock.sleep(ROUND).await;
            let tally = load.take().flawless()?;
            half.push(1e3 * tally.within(50).as_secs_f64());
            most.push(1e3 * tally.within(99).as_secs_f64());
        }
        load.finish().await?.unfailing()?;
        let name = format!("recommendations at {SPIKE} requests/s");
        tell(&format!("{name}: p50"), "ms", "", &half);
        tell(&format!("{name}: p99"), "ms", "<= 10 ms", &most);

        let end = self.clock.now();
        let fewer = |it: &Snapshot| (pods(it, "serving").len() == usual).then_some(());
        self.until("the surplus pods to go", 2 * TIMEOUT, fewer).await?;
        let shrunk = self.clock.now() - end;
        tell("recommender: as few pods as before a spike", "s", "<= 60 s", &[shrunk.as_secs_f64()]);
        Ok("all are measured".to_owned())
    }
}
