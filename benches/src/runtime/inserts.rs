//! `inserts`: one row with one index for each command, on three members, in turn with hiqlite.

use super::Options;
use super::users::{Cluster, insert};
use crate::Outcome;
use crate::figure::{counted, print};
use crate::store::load::Load;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::process::Command;

const SECONDS: u64 = 2;

/// One round of one side.
struct Round {
    per_second: f64,
    cpu_us: f64,
}

pub(super) async fn run(options: &Options) -> Outcome<()> {
    for writers in [1, 16, 256] {
        let mut ours = Vec::new();
        let mut theirs = Vec::new();
        for _ in 0..options.rounds {
            ours.push(quorate(&options.dir, writers).await?);
            if let Some(program) = &options.hiqlite {
                theirs.push(hiqlite(program, &options.dir, writers).await?);
            }
        }
        let ratios: Vec<_> = ours
            .iter()
            .zip(&theirs)
            .map(|(ours, theirs)| ours.per_second / theirs.per_second)
            .collect();
        let name = format!("insert with one index, {}", counted(writers, "writer"));
        for (side, rounds) in [("", ours), ("hiqlite's ", theirs)] {
            let each = |figure: fn(&Round) -> f64| rounds.iter().map(figure).collect::<Vec<_>>();
            print(format!("{name}: {side}rate"), "/s", each(|round| round.per_second));
            print(format!("{name}: {side}CPU"), "us", each(|round| round.cpu_us));
        }
        print(format!("{name}: ratio"), "x hiqlite", ratios);
    }
    Ok(())
}

async fn quorate(root: &Path, writers: u64) -> Outcome<Round> {
    let cluster = Cluster::start(root, 3).await?;
    let client = Arc::new(cluster.client.clone());
    // The load numbers its requests anew after the warm-up, which would make updates of them.
    let next_id = Arc::new(AtomicU64::new(0));
    let request = move |_| {
        let client = Arc::clone(&client);
        let command = insert([next_id.fetch_add(1, Ordering::Relaxed)]);
        async move { Ok(client.execute(command).await??) }
    };
    let load = Load { clients: writers, duration: Duration::from_secs(SECONDS) };
    let sample = load.run(request).await?;
    cluster.stop().await?;
    Ok(Round { per_second: sample.per_second, cpu_us: sample.cpu_us })
}

async fn hiqlite(program: &Path, root: &Path, writers: u64) -> Outcome<Round> {
    let dir = tempfile::tempdir_in(root)?;
    let numbers = [writers, SECONDS].map(|number| number.to_string());
    let output = Command::new(program).arg(dir.path()).args(numbers).output().await;
    let output = output.map_err(|error| format!("cannot run {}: {error}", program.display()))?;
    if !output.status.success() {
        return Err(format!("hiqlite failed: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    let figures = str::from_utf8(&output.stdout)?.trim().split_once(' ');
    let (per_second, cpu_us) = figures.ok_or("hiqlite printed no rate and CPU")?;
    Ok(Round { per_second: per_second.parse()?, cpu_us: cpu_us.parse()? })
}
