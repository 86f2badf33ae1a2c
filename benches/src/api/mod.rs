//! The performance of the API for HTTP clients: `quorate-bench api`.
//!
//! The server is `mini-kube dev` in a separate process. Its program must be in the same directory
//! as this one.

mod greedy;
mod overhead;
mod process;
mod restore;

use crate::Outcome;
pub(crate) use process::MiniKube;
use std::time::Duration;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// What to measure (default: all but greedy).
    #[arg(value_parser = ["restore", "overhead", "greedy"])]
    parts: Vec<String>,
    /// Duration of greedy.
    #[arg(long, value_name = "N", default_value_t = 1)]
    minutes: u32,
}

/// Runs the named parts, or all of them.
pub(crate) async fn run(Options { parts: named, minutes }: Options) -> Outcome<()> {
    let wanted = |part: &str| named.is_empty() || named.iter().any(|name| name == part);
    if wanted("restore") {
        restore::config_maps().await?;
    }
    if wanted("overhead") {
        overhead::all().await?;
    }
    if named.iter().any(|name| name == "greedy") {
        greedy::beside(&MiniKube::start()?, minutes).await?;
    }
    Ok(())
}

fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}
