//! The cost of a round: CPU time of the servers and the client, and fsyncs of the log.

use super::phase::{Phases, Samples};
use super::server::{Servers, syncs};
use super::wire::{Arrivals, Load, Requests, Shape};
use crate::Outcome;
use crate::usage::cpu_seconds;
use quorate_seams::SharedClock;
use std::net::SocketAddr;

/// The measurements of one round over gRPC.
#[derive(Debug)]
pub(crate) struct Sample {
    pub(crate) seen: Samples,
    /// CPU microseconds of all servers per request.
    pub(crate) server_micros: f64,
    /// CPU microseconds of the client, this process, per request.
    pub(crate) client_micros: f64,
    /// Requests per fsync of the leader's log, including the warm-up.
    pub(crate) per_sync: f64,
}

/// The settings of a round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoadSpec {
    pub(crate) connections: usize,
    pub(crate) arrivals: Arrivals,
    pub(crate) shape: Shape,
    pub(crate) phases: Phases,
}

impl LoadSpec {
    /// Runs a load against one server of a cluster, and measures all servers.
    pub(crate) async fn run<R: Requests>(
        self,
        servers: &Servers,
        server: SocketAddr,
        clock: &SharedClock,
        requests: impl FnMut(usize) -> R,
    ) -> Outcome<Sample> {
        let Self { connections, arrivals, shape, phases } = self;
        let load = Load { server, connections, arrivals, shape, phases };
        let pids = servers.pids();
        let own = [std::process::id()];
        let mut marks = Vec::new();
        let mark = || {
            marks.push((cpu_seconds(&pids)?, cpu_seconds(&own)?));
            Ok(())
        };
        let before = syncs(server).await?;
        let seen = load.run(clock, requests, mark).await?;
        let synced = syncs(server).await? - before;
        let whole = phases.warm + phases.measured;
        let all = seen.rate() * whole.as_secs_f64();
        let (first, last) = (marks[0], marks[1]);
        Ok(Sample {
            server_micros: (last.0 - first.0) * 1e6 / seen.operations(),
            client_micros: (last.1 - first.1) * 1e6 / seen.operations(),
            per_sync: all / synced,
            seen,
        })
    }
}
