//! `lease`: renewals, grants, and the expiry of many leases at the same time.

use super::bench::{Bench, CLIENTS, Side};
use super::table::Floor;
use super::wire::{Call, Method, Requests, Session, Shape};
use crate::Outcome;
use prost::Message;
use quorate_etcd::proto::etcdserverpb as pb;
use std::sync::Arc;
use std::time::Duration;

/// TTL in seconds of leases that should not expire.
const LONG: i64 = 3600;
/// TTL in seconds of leases that should expire.
const SHORT: i64 = 10;
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const IN_FLIGHT: usize = 256;

pub(crate) async fn run(bench: &mut Bench) -> Outcome<()> {
    let sides = bench.sides(1).await?;
    let renewed = format!("lease keep-alive, gRPC, {CLIENTS} clients, 1 member");
    let granted = format!("lease grant, gRPC, {CLIENTS} clients, 1 member");
    let mut leases = Vec::new();
    for side in &sides {
        leases.push(Arc::new(grant(side, CLIENTS, LONG).await?));
    }
    for _ in 0..bench.options.rounds {
        for (side, leases) in sides.iter().zip(&leases) {
            bench.say(&format!("{renewed}: {}", side.name));
            let mut drive = bench.drive(CLIENTS);
            drive.shape = Shape::Stream;
            let connections = drive.connections;
            let requests =
                |connection| Renewals { leases: Arc::clone(leases), connection, connections };
            let sample = drive.run(&side.servers, side.leader, &bench.clock, requests).await?;
            let cpu = [Floor::TimesAtMost(&[("3.", 0.7)])];
            bench.add_sample(&renewed, side, &sample, &[], &cpu);

            bench.say(&format!("{granted}: {}", side.name));
            let drive = bench.drive(CLIENTS);
            let requests = |_| Grants;
            let sample = drive.run(&side.servers, side.leader, &bench.clock, requests).await?;
            bench.add_sample(&granted, side, &sample, &[], &[]);
        }
    }
    drop(sides);
    expiry(bench).await
}

/// Each client of a connection renews its own lease.
struct Renewals {
    leases: Arc<Vec<i64>>,
    connection: usize,
    connections: usize,
}

impl Requests for Renewals {
    fn next(&mut self, client: usize, message: &mut Vec<u8>) -> Call {
        let at = (self.connection + client * self.connections) % self.leases.len();
        let request = pb::LeaseKeepAliveRequest { id: self.leases[at] };
        message.extend_from_slice(&request.encode_to_vec());
        Call { method: Method::LeaseKeepAlive, class: 0 }
    }
}

/// Grants with ids that the server chooses.
struct Grants;

impl Requests for Grants {
    fn next(&mut self, _: usize, message: &mut Vec<u8>) -> Call {
        message.extend_from_slice(&grant_request(LONG));
        Call { method: Method::LeaseGrant, class: 0 }
    }
}

fn grant_request(ttl: i64) -> Vec<u8> {
    pb::LeaseGrantRequest { ttl, id: 0 }.encode_to_vec()
}

async fn grant(side: &Side, count: usize, ttl: i64) -> Outcome<Vec<i64>> {
    let mut session = Session::open(side.leader).await?;
    let mut leases = Vec::new();
    let requests = std::iter::repeat_with(|| grant_request(ttl)).take(count);
    let read = |message: &[u8]| {
        leases.extend(pb::LeaseGrantResponse::decode(message).map(|granted| granted.id));
    };
    session.calls(Method::LeaseGrant, requests, IN_FLIGHT, read).await?;
    Ok(leases)
}

/// Grants leases, each with one key, and measures the time from the expiry of the last one until no
/// key is left.
async fn expiry(bench: &mut Bench) -> Outcome<()> {
    let count = if bench.options.quick { 5000 } else { 20_000 };
    let figure = format!("{count} leases end: until all are gone");
    for program in bench.programs.clone() {
        bench.say(&format!("{figure}: {}", program.name));
        let side = bench.side(&program, 1).await?;
        let leases = grant(&side, count, SHORT).await?;
        let ends = bench.clock.now() + Duration::from_secs(SHORT.unsigned_abs());
        let puts = (0..).zip(leases).map(|(number, lease)| {
            let key = super::wire::key(number).into();
            pb::PutRequest { key, lease, ..Default::default() }.encode_to_vec()
        });
        let mut session = Session::open(side.leader).await?;
        session.calls(Method::Put, puts, IN_FLIGHT, |_| ()).await?;
        if bench.clock.now() >= ends {
            return Err("the leases ended before all keys were put: too slow a server".into());
        }
        while left(&mut session).await? > 0 {
            if bench.clock.now() > ends + TIMEOUT {
                return Err(format!("{}: leases do not end", side.name).into());
            }
            bench.clock.sleep(POLL_INTERVAL).await;
        }
        let late = bench.clock.now() - ends;
        bench.add(&figure, "s", &[Floor::AtMost(3.0)], &side.name, late.as_secs_f64());
    }
    Ok(())
}

async fn left(session: &mut Session) -> Outcome<i64> {
    let request = pb::RangeRequest {
        key: b"/bench/".as_slice().into(),
        range_end: b"/bench0".as_slice().into(),
        count_only: true,
        ..Default::default()
    };
    let answer = session.call(Method::Range, request.encode_to_vec()).await?;
    Ok(pb::RangeResponse::decode(&answer[..])?.count)
}
