//! How long a cluster takes to form, and how long writes stop after the leader fails.

use crate::Outcome;
use crate::figure::print;
use quorate::store::{Certainty, Txn};
use quorate::types::MemberId;
use quorate::{Cluster, ClusterBuilder, MemberTiming};
use std::time::{Duration, Instant};

const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster whose nodes send heartbeats quickly, because it is ready after the first one.
pub(crate) fn builder(dir: &tempfile::TempDir, members: u64, agents: u8) -> ClusterBuilder {
    Cluster::builder().data_dir(dir.path().join("data")).members(members).agents(agents)
}

async fn time_to_ready(members: u64, agents: u8, rounds: usize) -> Outcome<Vec<f64>> {
    let mut values = Vec::new();
    for _ in 0..rounds {
        let dir = tempfile::tempdir()?;
        let start = Instant::now();
        let cluster = builder(&dir, members, agents).start().await?;
        cluster.ready(READY_TIMEOUT).await?;
        values.push(start.elapsed().as_secs_f64() * 1000.0);
        cluster.shutdown().await?;
    }
    Ok(values)
}

pub(crate) async fn ready() -> Outcome<()> {
    print("single member on disk ready", "ms", time_to_ready(1, 0, 9).await?);
    print("3 members and 3 nodes ready", "ms", time_to_ready(3, 3, 5).await?);
    Ok(())
}

/// The longest time without an acknowledged write when the leader fails, in election timeouts.
pub(crate) async fn writes_resume() -> Outcome<()> {
    let timing = MemberTiming::default();
    let mut values = Vec::new();
    for _ in 0..7 {
        let dir = tempfile::tempdir()?;
        let cluster = builder(&dir, 3, 0).start().await?;
        let gap = gap_after_kill(&cluster).await?;
        values.push(gap.as_secs_f64() / timing.election.as_secs_f64());
        cluster.shutdown().await?;
    }
    print("writes resume after the leader is killed", "election timeouts", values);
    Ok(())
}

async fn gap_after_kill(cluster: &Cluster) -> Outcome<Duration> {
    let store = cluster.store();
    for number in 0..20 {
        store.txn(Txn::put(format!("/bench/{number}"), "x")).await?;
    }
    let leader: MemberId = cluster.leader().ok_or("nobody leads")?;
    let start = Instant::now();
    cluster.kill_member(leader).await?;
    loop {
        match store.txn(Txn::put("/bench/after", "x")).await {
            Ok(_) => return Ok(start.elapsed()),
            Err(error) if error.certainty() == Certainty::Unknown || error.is_transient() => {}
            Err(error) => return Err(error.into()),
        }
    }
}
