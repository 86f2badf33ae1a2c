//! What an operator sees of real faults: the status, the alerts, the probes and the page.

mod alerts;
mod application;
mod instances;
mod page;
pub(crate) mod services;

use crate::loopback::{Loopback, wait_for_roles};
use futures::future::try_join_all;
use quorate_runtime::status::{Monitor, Problem, Status};
use quorate_runtime::{Instance, InstanceBuilder};
use quorate_test_support::eventually;
use std::time::Duration;

/// Instance `n0`, `n1` and so on.
fn named(loopback: &Loopback, number: usize) -> InstanceBuilder {
    loopback.builder(number).name(format!("n{number}")).lease(Duration::from_secs(4))
}

/// Three voters, and so many instances in all.
async fn cluster(loopback: &Loopback, count: usize) -> Vec<Instance> {
    let starts = (0..count).map(|number| named(loopback, number).may_vote(number < 3).start());
    let all = try_join_all(starts).await.unwrap();
    wait_for_roles(&all, 3, 0).await;
    healthy(&all[0].monitor()).await;
    all
}

#[expect(clippy::print_stdout, reason = "it is shown if the test fails")]
async fn status_when(monitor: &Monitor, what: &str, holds: impl Fn(&Status) -> bool) -> Status {
    eventually(what, async || {
        let status = monitor.status().await;
        println!("{:?}", status.problems);
        Some(status).filter(&holds)
    })
    .await
}

async fn healthy(monitor: &Monitor) -> Status {
    status_when(monitor, "no problem", |status| status.problems.is_empty()).await
}

/// Waits until the first problem has all of these texts.
async fn first_problem(monitor: &Monitor, texts: &[&str]) -> Problem {
    let is_it = |status: &Status| status.problems.first().is_some_and(|it| says(it, texts));
    status_when(monitor, &texts.join(", "), is_it).await.problems.remove(0)
}

fn says(problem: &Problem, texts: &[&str]) -> bool {
    texts.iter().all(|text| problem.what.contains(text))
}
