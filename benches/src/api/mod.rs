//! The performance of the API for HTTP clients: `quorate-bench api`.
//!
//! The server is `mini-kube dev` in a separate process. Its program must be in the same directory
//! as this one.

mod events;
mod greedy;
mod list;
mod load;
mod overhead;
mod process;
mod restore;
mod watch;

use crate::Outcome;
use crate::figure::print;
pub(crate) use process::MiniKube;
use std::time::Duration;

const STARTS: usize = 9;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// What to measure (default: all but greedy).
    #[arg(value_parser = ["ready", "restore", "overhead", "requests", "events", "watch", "list", "greedy"])]
    parts: Vec<String>,
    /// Duration of greedy.
    #[arg(long, value_name = "N", default_value_t = 1)]
    minutes: u32,
}

/// Runs the named parts, or all of them.
pub(crate) async fn run(Options { parts: named, minutes }: Options) -> Outcome<()> {
    let wanted = |part: &str| named.is_empty() || named.iter().any(|name| name == part);
    if wanted("ready") {
        ready()?;
    }
    if wanted("restore") {
        restore::config_maps().await?;
    }
    if wanted("overhead") {
        overhead::all().await?;
    }
    let server = MiniKube::start()?;
    if wanted("requests") {
        load::requests(&server).await?;
    }
    if wanted("events") {
        events::delay().await?;
    }
    if wanted("watch") {
        watch::fan_out(&server).await?;
    }
    if wanted("list") {
        list::pods(&server).await?;
    }
    if named.iter().any(|name| name == "greedy") {
        greedy::beside(&server, minutes).await?;
    }
    Ok(())
}

fn ready() -> Outcome<()> {
    let times = (0..STARTS).map(|_| Ok(MiniKube::start()?.ready_ms));
    print("mini-kube dev ready", "ms", times.collect::<Outcome<Vec<_>>>()?);
    Ok(())
}

fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}
