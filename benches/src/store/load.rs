//! A closed-loop load: each client has one request in flight.

use crate::Outcome;
use crate::figure::{print, quantile};
use crate::usage::cpu_seconds;
use quorate_seams::spawn;
use std::time::{Duration, Instant};

pub(crate) struct Load {
    pub(crate) clients: u64,
    /// How long to measure, after a warm-up of half as long.
    pub(crate) duration: Duration,
}

/// The results of one round.
pub(crate) struct Sample {
    pub(crate) per_second: f64,
    /// CPU time per request.
    pub(crate) cpu_us: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
}

impl Load {
    /// Measures one round. Requests are numbered, and no two clients get the same number.
    pub(crate) async fn run<F: Future<Output = Outcome<()>> + Send + 'static>(
        &self,
        request: impl Fn(u64) -> F + Clone + Send + 'static,
    ) -> Outcome<Sample> {
        self.latencies(self.duration / 2, request.clone()).await?;
        let (begin, cpu) = (Instant::now(), cpu_seconds()?);
        let latencies = self.latencies(self.duration, request).await?;
        let count = latencies.len() as f64;
        Ok(Sample {
            per_second: count / begin.elapsed().as_secs_f64(),
            cpu_us: (cpu_seconds()? - cpu) * 1e6 / count,
            p50_ms: quantile(&latencies, 0.5),
            p99_ms: quantile(&latencies, 0.99),
        })
    }

    async fn latencies<F: Future<Output = Outcome<()>> + Send + 'static>(
        &self,
        duration: Duration,
        request: impl Fn(u64) -> F + Clone + Send + 'static,
    ) -> Outcome<Vec<f64>> {
        let (clients, end) = (self.clients, Instant::now() + duration);
        let client = |mut number| {
            let request = request.clone();
            spawn(async move {
                let (mut latencies, mut sent) = (Vec::new(), Instant::now());
                while sent < end {
                    request(number).await?;
                    let now = Instant::now();
                    latencies.push((now - sent).as_secs_f64() * 1e3);
                    (sent, number) = (now, number + clients);
                }
                Outcome::Ok(latencies)
            })
        };
        let mut latencies = Vec::new();
        for task in (0..clients).map(client).collect::<Vec<_>>() {
            latencies.extend(task.join().await.ok_or("a client panicked")??);
        }
        Ok(latencies)
    }
}

pub(crate) fn print_samples(name: &str, samples: &[Sample]) {
    let each = |value: fn(&Sample) -> f64| samples.iter().map(value).collect::<Vec<_>>();
    print(format!("{name}: rate"), "/s", each(|sample| sample.per_second));
    print(format!("{name}: CPU"), "us", each(|sample| sample.cpu_us));
    print(format!("{name}: p50"), "ms", each(|sample| sample.p50_ms));
    print(format!("{name}: p99"), "ms", each(|sample| sample.p99_ms));
}
