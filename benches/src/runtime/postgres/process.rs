//! One instance. It reads a [`Request`] from each line of its input, and answers with a number.

use super::load::Run;
use super::shop::{self, Shop};
use crate::Outcome;
use futures::future::try_join_all;
use quorate_runtime::{Client, Instance};
use quorate_seams::{Seams, spawn, spawn_blocking};
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// The number of voters if this instance leads, else 0.
    Leads,
    /// Inserts this many users.
    Fill(u64),
    /// The bytes that count towards the quota.
    UsedQuota,
    /// The number of calls that were made.
    Run(Run),
    /// The number of jobs that were done, one at a time, by this many workers.
    Work { workers: usize, seconds: u64 },
}

pub(crate) async fn run() -> Outcome<()> {
    let instance = Instance::from_env()?.machine(Shop).start().await?;
    let shop = instance.machine::<Shop>()?;
    while let Some(line) = spawn_blocking(|| std::io::stdin().lines().next()).await.flatten() {
        let answer = match serde_json::from_str(&line?)? {
            Request::Leads if instance.is_leader() => instance.voters().len() as u64,
            Request::Leads => 0,
            Request::Fill(rows) => shop::fill(&shop, rows).await.map(|()| rows)?,
            Request::UsedQuota => {
                let sizes = instance.maintenance().sizes().await?;
                sizes.first().ok_or("the instance has no data")?.bytes
            }
            Request::Run(run) => {
                let callers = (0..run.callers).map(|_| spawn(call_for(shop.clone(), run)));
                let calls =
                    callers.map(async |it| it.join().await.ok_or("a caller has panicked")?);
                try_join_all(calls).await?.into_iter().sum()
            }
            Request::Work { workers, seconds } => {
                shop::work(&shop, workers, Duration::from_secs(seconds)).await?
            }
        };
        println!("{answer}");
    }
    Ok(())
}

async fn call_for(shop: Client<Shop>, run: Run) -> Outcome<u64> {
    let random = Seams::system().random;
    let end = Instant::now() + Duration::from_secs(run.seconds);
    let mut calls = 0;
    while Instant::now() < end {
        shop::call(&shop, run.load, run.rows, &*random).await?;
        calls += 1;
    }
    Ok(calls)
}
