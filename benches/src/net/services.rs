//! The cost of connecting to a pod on the same machine through a Service, compared with a direct
//! connection and with the simplest possible relay.

use super::machine::{Machine, Pod, ProxiedServices};
use super::{Rounds, busy, print, ratios, relay, start};
use crate::{Failure, Outcome};
use quorate_network::ProxyMode;
use std::net::SocketAddrV4;

/// Number of connections per measurement.
const CONNECTIONS: usize = 1000;

/// A route to the pod, with its measurements per round.
struct Route {
    name: &'static str,
    address: SocketAddrV4,
    /// Why it is no longer measured.
    failed: Option<String>,
    /// Bytes per second.
    rate: Vec<f64>,
    /// CPU milliseconds per GiB.
    rate_cost: Vec<f64>,
    /// Median round trip in microseconds.
    trip: Vec<f64>,
    /// CPU microseconds per round trip.
    trip_cost: Vec<f64>,
    /// Microseconds until the first byte on a new connection.
    connect: Vec<f64>,
}

impl Route {
    fn new(name: &'static str, address: SocketAddrV4, failure: Option<&Failure>) -> Self {
        let failed = failure.map(ToString::to_string);
        let [rate, rate_cost, trip, trip_cost, connect] = [(); 5].map(|()| Vec::new());
        Self { name, address, failed, rate, rate_cost, trip, trip_cost, connect }
    }

    async fn measure(&mut self, client: &Pod, extent: Rounds) -> Outcome<()> {
        let (address, begin) = (self.address, busy()?);
        let rate = client.run(&format!("stream {address} {}", extent.millis())).await?[0];
        let streamed = busy()?;
        let trips = client.run(&format!("echo {address} {}", extent.millis())).await?;
        let echoed = busy()?;
        let connect = client.run(&format!("connect {address} {CONNECTIONS}")).await?;
        // The warm-up, a fifth of the time, does not count for the rate but costs CPU time.
        let bytes = rate * extent.turn.as_secs_f64() * 1.2;
        self.rate.push(rate);
        self.rate_cost.push((streamed - begin) * 1e3 / (bytes / f64::from(1 << 30)));
        self.trip.push(trips[0]);
        let all = trips[1] * extent.turn.as_secs_f64();
        self.trip_cost.push((echoed - streamed) * 1e6 / all);
        self.connect.extend(connect);
        Ok(())
    }
}

pub(super) async fn run(extent: Rounds) -> Outcome<()> {
    let mut machine = Machine::new([10, 77, 1, 0].into())?;
    let (server, client) = (machine.pod("a").await?, machine.pod("client").await?);
    let at = |address: [u8; 4], port| SocketAddrV4::new(address.into(), port);
    let [kernel, process] = [1, 2].map(|last| at([10, 77, 130, last], 80));
    let relayed = at([10, 77, 1, 1], 9000);
    // Keep both until the end, because they serve the connections.
    let by_kernel = ProxiedServices::start(ProxyMode::Nftables, &[kernel], &[&server]).await;
    let by_process = ProxiedServices::start(ProxyMode::Userspace, &[process], &[&server]).await;
    let mut ways = [
        Route::new("direct connection", server.address, None),
        Route::new("nftables", kernel, by_kernel.as_ref().err()),
        Route::new("proxy", process, by_process.as_ref().err()),
        Route::new("splice relay", relayed, relay::start(relayed, server.address).as_ref().err()),
    ];
    for _ in 0..extent.rounds {
        for way in ways.iter_mut().filter(|way| way.failed.is_none()) {
            let measured = way.measure(&client, extent).await;
            way.failed = measured.err().map(|error| error.to_string());
        }
    }
    let started = start::run(&mut machine, extent).await;

    let [direct, kernel, process, relayed] = &ways;
    let added = |way: &Route| -> Vec<f64> {
        way.trip.iter().zip(&direct.trip).map(|(way, direct)| way - direct).collect()
    };
    let rate = |way: &Route| way.rate.iter().map(|rate| rate * 8.0 / 1e9).collect::<Vec<_>>();
    print("direct connection: throughput", "Gbit/s", rate(direct));
    print(
        "nftables: throughput, relative to a direct connection",
        "%",
        ratios(&kernel.rate, &direct.rate),
    );
    print("nftables: added to a round trip", "us", added(kernel));
    print("splice relay: throughput", "Gbit/s", rate(relayed));
    print(
        "proxy: throughput, relative to a splice relay",
        "%",
        ratios(&process.rate, &relayed.rate),
    );
    // Every relay costs two more thread wake-ups. So the proxy is compared with the simplest one.
    let trips = ratios(&relayed.trip, &process.trip);
    print("proxy: round trips, relative to a splice relay", "%", trips);
    print("proxy: added to a round trip", "us", added(process));
    print("splice relay: added to a round trip", "us", added(relayed));
    for way in &ways {
        print(format!("connect, {}", way.name), "us", &way.connect);
        print(format!("CPU of a GiB, {}", way.name), "ms", &way.rate_cost);
        print(format!("CPU of a round trip, {}", way.name), "us", &way.trip_cost);
    }
    let failed = ways.iter().filter_map(|way| Some((way.name, way.failed.clone()?)));
    let started = started.err().map(|error| ("start", error.to_string()));
    let failed = failed.chain(started).map(|(name, reason)| format!("{name}: {reason}"));
    let failed: Vec<String> = failed.collect();
    if failed.is_empty() { Ok(()) } else { Err(failed.join("; ").into()) }
}
