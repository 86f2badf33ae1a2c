//! How large a cluster can be: `quorate-bench scale`, or with the names of scenarios for a part of
//! it.
//!
//! A run starts this program again for each part. One process contains a member with its disk, the
//! control plane with simulated nodes, and the client, so that parts do not affect each other. To
//! add a scenario, add a line to the table in [`options`] or [`perf`] and an arm to [`measure`].

mod bench;
mod large;
mod options;
mod perf;
mod whole;
mod world;

use crate::Outcome;
use bench::Bench;
use large::Large;
pub(crate) use options::Options;

/// Runs the named scenarios, or all of them, and prints each figure as soon as it is known.
pub(crate) async fn run(options: Options) -> Outcome<()> {
    if !options.is_part {
        return whole::run(&options).await;
    }
    let bench = Bench::new(options);
    // Scenarios can reuse the cluster that an earlier one has filled.
    let mut large = Large::default();
    for name in bench.options.scenarios() {
        bench.attempt(name, measure(name, &bench, &mut large)).await;
    }
    Ok(())
}

async fn measure<'b>(name: &str, bench: &'b Bench, large: &mut Large<'b>) -> Outcome<()> {
    match name {
        "sustained" => large.sustained(bench).await,
        "idle" => large.idle(bench).await,
        "restart" => large.restart(bench).await,
        _ => match perf::SCENARIOS.iter().find(|scenario| scenario.name == name) {
            Some(scenario) => perf::measure(bench, scenario).await,
            None => Err(format!("there is no scenario {name}").into()),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;
    use quorate::seams::{Seams, timeout};
    use std::time::Duration;

    /// Those of [`perf`] have their own test.
    #[tokio::test(flavor = "multi_thread")]
    async fn the_first_scenarios_can_be_measured_on_a_few_nodes() {
        let bench =
            Bench::new(Options::parse_from(["scale", "--divide", "1000", "--seconds", "1"]));
        let (clock, mut large) = (Seams::system().clock, Large::default());
        let is_first = |name: &str| perf::SCENARIOS.iter().all(|other| other.name != name);
        for name in bench.options.scenarios().into_iter().filter(|name| is_first(name)) {
            let measured = measure(name, &bench, &mut large);
            let measured = timeout(&*clock, Duration::from_secs(60), measured).await;
            assert!(matches!(measured, Some(Ok(()))), "{name}: {measured:?}");
        }
    }
}
