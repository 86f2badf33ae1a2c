//! What all scenarios share: options, programs, the clock and the table.

use super::options::Options;
use super::sample::LoadSpec;
use super::server::{Program, Servers};
use super::table::{Floor, Table};
use super::wire::{Arrivals, Method, Random, Session, Shape, put_txn};
use crate::Outcome;
use quorate_seams::SharedClock;
use std::io::IsTerminal;
use std::net::SocketAddr;

/// The default number of clients.
pub(crate) const CLIENTS: usize = 1000;
/// Number of keys that loads are spread over.
pub(crate) const KEYS: u64 = 100_000;
/// Number of transactions in flight while keys are being loaded.
const LOADS_IN_FLIGHT: usize = 16;

pub(crate) struct Bench {
    pub(crate) options: Options,
    pub(crate) programs: Vec<Program>,
    pub(crate) clock: SharedClock,
    pub(crate) table: Table,
}

/// A running server, and the side that it belongs to.
pub(crate) struct Side {
    pub(crate) name: String,
    pub(crate) servers: Servers,
    pub(crate) leader: SocketAddr,
}

impl Bench {
    /// Starts a cluster for every side.
    pub(crate) async fn sides(&self, members: usize) -> Outcome<Vec<Side>> {
        let mut sides = Vec::new();
        for program in &self.programs {
            sides.push(self.side(program, members).await?);
        }
        Ok(sides)
    }

    pub(crate) async fn side(&self, program: &Program, members: usize) -> Outcome<Side> {
        self.side_with(program, members, &[]).await
    }

    /// Starts a cluster with additional flags, which all sides must support.
    pub(crate) async fn side_with(
        &self,
        program: &Program,
        members: usize,
        flags: &[&str],
    ) -> Outcome<Side> {
        let dir = &self.options.dir;
        let servers = Servers::start(program, members, flags, dir, &self.clock).await?;
        let leader = servers.leader().await?;
        Ok(Side { name: program.name.clone(), servers, leader })
    }

    /// The settings for a load with this many clients.
    pub(crate) fn drive(&self, clients: usize) -> LoadSpec {
        LoadSpec {
            connections: self.options.connections.min(clients),
            arrivals: Arrivals::Closed { clients },
            shape: Shape::Unary,
            phases: self.options.phases(),
        }
    }

    pub(crate) fn add(
        &mut self,
        figure: impl AsRef<str>,
        unit: &'static str,
        floors: &[Floor],
        side: &str,
        value: f64,
    ) {
        self.table.add(figure.as_ref(), unit, floors, side, value);
    }

    /// Shows on a terminal what is being done.
    pub(crate) fn say(&self, text: &str) {
        if std::io::stderr().is_terminal() {
            eprintln!("… {text}");
        }
    }
}

/// Creates keys from zero on, with values of this size.
pub(crate) async fn load(server: SocketAddr, keys: u64, bytes: usize) -> Outcome<()> {
    let mut session = Session::open(server).await?;
    let mut random = Random::new(keys);
    // Each transaction fits into the initial HTTP/2 window of a stream (64 KiB) and into the
    // maximum number of operations per transaction (128).
    let each = (48_000 / bytes as u64).clamp(1, 100);
    let starts = (0..keys).step_by(usize::try_from(each)?);
    let txns = starts.map(|start| put_txn(start..(start + each).min(keys), bytes, &mut random));
    session.calls(Method::Txn, txns, LOADS_IN_FLIGHT, |_| ()).await
}

impl Bench {
    /// Adds the usual figures of a round: rate, latency, and CPU time of the servers and the
    /// client.
    pub(crate) fn add_sample(
        &mut self,
        figure: &str,
        side: &Side,
        sample: &super::sample::Sample,
        rate: &[Floor],
        cpu: &[Floor],
    ) {
        let name = &side.name;
        let (p50, p99) = (sample.seen.quantile(0, 0.5), sample.seen.quantile(0, 0.99));
        self.add(format!("{figure}: rate"), "/s", rate, name, sample.seen.rate());
        self.add(format!("{figure}: server CPU"), "µs", cpu, name, sample.server_micros);
        self.add(format!("{figure}: client CPU"), "µs", &[], name, sample.client_micros);
        self.add(format!("{figure}: p50"), "ms", &[], name, p50 / 1e3);
        self.add(format!("{figure}: p99"), "ms", &[], name, p99 / 1e3);
        if sample.seen.refused > 0 {
            #[allow(clippy::cast_precision_loss, reason = "a small number")]
            let refused = sample.seen.refused as f64;
            self.add(format!("{figure}: calls refused"), "", &[], name, refused);
        }
    }
}
