//! `restarts`, `rollout`, `replacement`, `crashes` and `failover`: five processes with the default settings are stopped and started while
//! each of them writes.

mod event;
mod ledger;
mod owners;
pub(crate) mod process;

use super::Options;
use super::harness::Role;
use crate::Outcome;
use crate::figure::{print, print_count};
use owners::{Address, Owners, PROCESSES, Recovery};
use process::SHARDS;

const RESTARTS: usize = 30;

/// Orderly restarts that keep the disks.
pub(super) async fn restarts(options: &Options) -> Outcome<()> {
    let mut owners = Owners::start(&options.dir).await?;
    for slot in (0..PROCESSES).cycle().take(RESTARTS) {
        owners.restart(slot).await?;
    }
    let mut before = owners.settle().await?;
    print_writes(&format!("{RESTARTS} restarts"), &owners);

    let mut shares = Vec::new();
    for _ in 0..options.rounds {
        for slot in 0..PROCESSES {
            owners.restart(slot).await?;
        }
        let after = owners.settle().await?;
        let moved = after.iter().filter(|(shard, slot)| before.get(shard) != Some(slot)).count();
        shares.push(100.0 * moved as f64 / f64::from(SHARDS));
        before = after;
    }
    print("a rolling restart: shards that end on another instance", "%", shares);
    Ok(())
}

/// Rollouts onto empty disks, at new addresses.
pub(super) async fn rollout(options: &Options) -> Outcome<()> {
    replace_all(options, Address::New, "rollouts onto empty disks, new addresses").await
}

/// Rollouts onto empty disks, at the same addresses.
pub(super) async fn replacement(options: &Options) -> Outcome<()> {
    replace_all(options, Address::Same, "rollouts onto empty disks, same addresses").await
}

async fn replace_all(options: &Options, address: Address, name: &str) -> Outcome<()> {
    let mut owners = Owners::start(&options.dir).await?;
    for _ in 0..options.rounds {
        for slot in 0..PROCESSES {
            owners.replace(slot, address).await?;
        }
        owners.settle().await?;
    }
    print_writes(name, &owners);
    Ok(())
}

/// The time from SIGKILL until all shards of the process have owners again.
pub(super) async fn crashes(options: &Options) -> Outcome<()> {
    kill_each_role(options, Recovery::Restart, "kill -9 and a restart").await
}

/// The same with `fast_failover`. The process starts again only afterwards.
pub(super) async fn failover(options: &Options) -> Outcome<()> {
    kill_each_role(options, Recovery::FastFailover, "kill -9, with fast_failover,").await
}

async fn kill_each_role(options: &Options, recovery: Recovery, event: &str) -> Outcome<()> {
    let mut owners = Owners::start_with(&options.dir, recovery).await?;
    for (role, victim) in
        [(Role::Other, "a non-voter"), (Role::Voter, "a voter"), (Role::Leader, "the leader")]
    {
        let mut gaps = Vec::new();
        for round in 0..options.rounds {
            let slot = owners.slots_of(role).into_iter().cycle().nth(round);
            let slot = slot.ok_or_else(|| format!("no process is {victim}"))?;
            gaps.push(owners.crash(slot).await?.as_secs_f64());
            owners.settle().await?;
        }
        print(format!("no owner after {event} of {victim}"), "s", gaps);
    }
    Ok(())
}

fn print_writes(name: &str, owners: &Owners) {
    let writes = owners.writes();
    print_count(format!("{name}: failed or unknown commands"), writes.failed, writes.all);
    print(format!("{name}: longest pause of writes"), "s", [writes.longest_pause.as_secs_f64()]);
}
