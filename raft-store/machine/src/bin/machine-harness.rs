//! One member with a counter as a separate process, for tests of upgrades. `make upgrade` also
//! compiles this file against the previous release, so it uses only the API of both.
//!
//! `machine-harness DIR ID ADDRESS...`, with the addresses of all members; ids begin at 1. For each
//! line of input it prints `ok ANSWER` or `error REASON`.

use quorate_machine::{Client, Machines, State, StateMachine};
use quorate_member::{Member, MemberOptions, Timing};
use quorate_seams::Seams;
use quorate_store::Store;
use quorate_types::{ClusterId, MemberId};
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

type Failure = Box<dyn std::error::Error>;

struct Counter;

impl StateMachine for Counter {
    const NAME: &'static str = "counter";
    type Command = u64;
    type Response = u64;
    type Rejection = String;
    type Value = u64;

    fn apply(&self, state: &mut State<'_, u64>, more: u64) -> Result<u64, String> {
        let sum = state.get("sum").unwrap_or(0) + more;
        state.put("sum", &sum);
        Ok(sum)
    }
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let seams = Seams::system();
    let mut machines = Machines::default();
    machines.add(Counter);
    let member = Member::start(machines.install(options()?), seams.clone()).await?;
    let activation = machines.publish(member.core(), &seams).await?;
    let counter = machines.client(member.store(), Arc::new(member.core().clone()), &seams)?;
    for line in std::io::stdin().lines() {
        match run(&member, &counter, &line?).await {
            Ok(answer) => writeln!(std::io::stdout(), "ok {answer}")?,
            Err(error) => writeln!(std::io::stdout(), "error {error}")?,
        }
    }
    activation.stop().await;
    Ok(member.shutdown().await?)
}

fn options() -> Result<MemberOptions, Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [dir, id, addresses @ ..] = &arguments[..] else {
        return Err("usage: machine-harness DIR ID ADDRESS...".into());
    };
    let id = MemberId(id.parse()?);
    let peers = (1..).map(MemberId).zip(addresses.iter().cloned());
    let (_, own) = peers.clone().find(|(peer, _)| *peer == id).ok_or("the id has no address")?;
    let timing = Timing {
        heartbeat: Duration::from_millis(50),
        election_min: Duration::from_millis(500),
        election_max: Duration::from_secs(1),
    };
    let mut options = MemberOptions::new(ClusterId(7), id, dir, own.parse()?);
    options.log.segment_bytes = 1 << 20;
    Ok(options.peers(peers.collect()).timing(timing))
}

async fn run(member: &Member, counter: &Client<Counter>, line: &str) -> Result<u64, Failure> {
    match line.split_once(' ').unwrap_or((line, "")) {
        ("add", key) => Ok(counter.execute_once(counter.idempotency_key(key), 1).await??),
        ("sum", _) => Ok(counter.get("sum").await?.unwrap_or(0)),
        ("version", _) => Ok(member.core().cluster_version().into()),
        ("leader", _) => Ok(member.status().leader.map_or(0, |leader| leader.0)),
        ("transfer", to) => {
            member.transfer_leadership(MemberId(to.parse()?)).await;
            Ok(0)
        }
        ("hash", _) => {
            let status = member.wait_ready(Duration::from_secs(30)).await?;
            Ok(member.hash_kv(status.revision).await?.hash.into())
        }
        ("backup", file) => Ok(member.backup(file).await.map(|_| 0)?),
        _ => Err("no such command".into()),
    }
}
