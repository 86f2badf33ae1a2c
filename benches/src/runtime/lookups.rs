//! `lookups`: random rows of a large table, in turn with those of a small one.

use super::Options;
use super::users::{BY_EMAIL, Cluster, Command, Lookup, USERS, email, insert};
use crate::Outcome;
use crate::figure::{counted, print};
use quorate_seams::{OsRandom, Random};
use std::time::Instant;

const SMALL: u64 = 10_000;
/// Rows for each command that fills the table, and lookups for each that reads it.
const BATCH: usize = 1000;
const LOOKUPS: usize = 20 * BATCH;

#[derive(Clone, Copy)]
enum Caller {
    Client,
    Command,
}

struct Filled {
    cluster: Cluster,
    rows: u64,
}

pub(super) async fn run(options: &Options) -> Outcome<()> {
    let small = Filled::start(options, SMALL).await?;
    let large = Filled::start(options, options.rows).await?;
    for (caller, place) in [(Caller::Client, "by a client"), (Caller::Command, "in a command")] {
        for (lookup, by) in
            [(Lookup::Key, "key"), (Lookup::Range, "range"), (Lookup::Index, "index")]
        {
            let mut times = Vec::new();
            let mut ratios = Vec::new();
            for _ in 0..options.rounds {
                let baseline = small.micros(caller, lookup).await?;
                let time = large.micros(caller, lookup).await?;
                times.push(time);
                ratios.push(time / baseline);
            }
            let name = format!("lookup by {by} among {}, {place}", counted(large.rows, "row"));
            print(format!("{name}: time"), "us", times);
            print(
                format!("{name}: growth"),
                &format!("x that among {}", counted(SMALL, "row")),
                ratios,
            );
        }
    }
    small.cluster.stop().await?;
    large.cluster.stop().await
}

impl Filled {
    async fn start(options: &Options, rows: u64) -> Outcome<Self> {
        let cluster = Cluster::start(&options.dir, 1).await?;
        for first in (0..rows).step_by(BATCH) {
            cluster.client.execute(insert((first..rows).take(BATCH))).await??;
        }
        Ok(Self { cluster, rows })
    }

    /// The mean time of a lookup.
    async fn micros(&self, caller: Caller, lookup: Lookup) -> Outcome<f64> {
        let ids: Vec<_> = (0..LOOKUPS).map(|_| OsRandom.below(self.rows)).collect();
        let begin = Instant::now();
        for ids in ids.chunks(BATCH) {
            match caller {
                Caller::Client => self.query(lookup, ids).await?,
                Caller::Command => {
                    self.cluster.client.execute(Command::Find(lookup, ids.into())).await??;
                }
            }
        }
        Ok(begin.elapsed().as_secs_f64() * 1e6 / LOOKUPS as f64)
    }

    async fn query(&self, lookup: Lookup, ids: &[u64]) -> Outcome<()> {
        let users = self.cluster.client.table(USERS);
        let by_email = self.cluster.client.index(BY_EMAIL);
        for id in ids {
            let exists = match lookup {
                Lookup::Key => users.get(id).await?.is_some(),
                Lookup::Range => users.range(..=id).rev().first().await?.is_some(),
                Lookup::Index => by_email.get(&email(*id)).await?.is_some(),
            };
            if !exists {
                return Err("a user is missing".into());
            }
        }
        Ok(())
    }
}
