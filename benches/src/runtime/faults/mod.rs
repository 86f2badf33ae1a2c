//! `faults`: the leader of five processes with the default settings is half broken, while each of them writes.

mod network;
pub(crate) mod process;
mod writers;

use super::Options;
use crate::Outcome;
use crate::figure::print;
use std::time::Instant;
use writers::Writers;

#[derive(Clone, Copy)]
enum Fault {
    ClosedPort,
    LostLargePackets,
    HungDisk,
}

/// Each round has a new cluster.
pub(super) async fn run(options: &Options) -> Outcome<()> {
    let faults = [
        (Fault::ClosedPort, "the leader's port is closed"),
        (Fault::LostLargePackets, "the leader's large packets are lost"),
        (Fault::HungDisk, "the leader's disk hangs"),
    ];
    for (fault, name) in faults {
        let mut pauses = Vec::new();
        let mut handovers = Vec::new();
        for _ in 0..options.rounds {
            let mut writers = Writers::start(&options.dir).await?;
            let leader = writers.settle().await?;
            match fault {
                Fault::ClosedPort => writers.network.close_port(leader).await?,
                Fault::LostLargePackets => writers.network.lose_large_packets(leader).await?,
                Fault::HungDisk => writers.hang_disk(leader).await?,
            }
            let recovery = writers.recover(leader, Instant::now()).await;
            let recovery = recovery.map_err(|error| format!("{name}: {error}"))?;
            pauses.push(recovery.longest_pause.as_secs_f64());
            handovers.push(recovery.handover.as_secs_f64());
            writers.stop().await?;
        }
        print(format!("{name}: longest pause of writes"), "s", pauses);
        print(format!("{name}: another instance leads after"), "s", handovers);
    }
    Ok(())
}
