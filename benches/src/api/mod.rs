//! The performance of the API for HTTP clients: `quorate-bench api`.
//!
//! The server is `mini-kube dev` in a separate process. Its program must be in the same directory
//! as this one.

mod events;
mod greedy;
mod http;
mod list;
mod load;
mod overhead;
mod process;
mod restore;
mod watch;

use crate::Outcome;
use crate::figure::Figure;
pub(crate) use process::MiniKube;
use std::time::Duration;

const STARTS: usize = 9;
const SETTLE_TIME: Duration = Duration::from_secs(5);

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// What to measure (default: all but greedy).
    #[arg(value_parser = ["ready", "restore", "overhead", "requests", "events", "watch", "list", "greedy"])]
    parts: Vec<String>,
    /// Duration of greedy.
    #[arg(long, value_name = "N", default_value_t = 1)]
    minutes: u32,
}

/// Runs the named parts, or all of them, and prints the table.
pub(crate) async fn run(Options { parts: named, minutes }: Options) -> Outcome<()> {
    let wanted = |part: &str| named.is_empty() || named.iter().any(|name| name == part);
    Figure::heading();
    if wanted("ready") {
        ready().await?;
    }
    if wanted("restore") {
        restore::config_maps().await?.print();
    }
    if wanted("overhead") {
        overhead::all().await?.into_iter().for_each(Figure::print);
    }
    let server = MiniKube::start()?;
    if wanted("requests") {
        load::requests(&server).await?.into_iter().for_each(Figure::print);
    }
    if wanted("events") {
        events::delay().await?.print();
    }
    if wanted("watch") {
        watch::fan_out(&server).await?.print();
    }
    if wanted("list") {
        list::pods(&server).await?.into_iter().for_each(Figure::print);
    }
    if named.iter().any(|name| name == "greedy") {
        greedy::beside(&server, minutes).await?.into_iter().for_each(Figure::print);
    }
    Ok(())
}

async fn ready() -> Outcome<()> {
    let mut ready = Vec::new();
    for _ in 0..STARTS {
        ready.push(MiniKube::start()?.ready_ms);
    }
    Figure { name: "mini-kube dev ready", unit: "ms", target: "<= 300 ms", values: ready }.print();
    let server = MiniKube::start()?;
    tokio::time::sleep(SETTLE_TIME).await;
    let rest = vec![server.resident_mib()?];
    Figure { name: "idle memory", unit: "MiB", target: "<= 60 MiB", values: rest }.print();
    Ok(())
}

fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}
