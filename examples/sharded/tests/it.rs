//! Real processes of the service fail while clients write, and no acknowledged write is lost.

#![allow(clippy::print_stdout, reason = "a test that fails shows how far it has come")]

use fleet::{Addresses, BoxError, Fleet, Signal};
use quorate_test_support::{Need, netns, on_path, require};
use std::net::SocketAddr;

const PROGRAM: &str = env!("CARGO_BIN_EXE_sharded");
const ALL: [usize; 5] = [0, 1, 2, 3, 4];

fn all_but(absent: &[usize]) -> Vec<usize> {
    ALL.into_iter().filter(|instance| !absent.contains(instance)).collect()
}

#[tokio::test]
async fn joins_drains_kills_and_pauses_lose_no_write() -> Result<(), BoxError> {
    let mut fleet = Fleet::new(PROGRAM, Addresses::on_loopback(5)?)?;
    (0..3).try_for_each(|founder| fleet.start(founder))?;
    fleet.served_by(&[0, 1, 2]).await?;
    (3..5).try_for_each(|instance| fleet.start(instance))?;
    fleet.served_by(&ALL).await?;
    fleet.write_through(4).await?;

    // At first the founders vote. Then the votes wander, and only orderly stops can be afforded two at a time.
    for (signal, victims) in
        [(Signal::KILL, &[0, 4][..]), (Signal::TERM, &[1, 2]), (Signal::KILL, &[1])]
    {
        for victim in victims {
            fleet.stop(*victim, signal).await?;
        }
        fleet.served_by(&all_but(victims)).await?;
        victims.iter().try_for_each(|victim| fleet.start(*victim))?;
        fleet.served_by(&ALL).await?;
    }

    for paused in [2, 3] {
        fleet.signal(paused, Signal::STOP)?;
        fleet.served_by(&all_but(&[paused])).await?;
        fleet.signal(paused, Signal::CONT)?;
        fleet.served_by(&ALL).await?;
    }

    for instance in ALL {
        fleet.stop(instance, Signal::KILL).await?;
    }
    ALL.into_iter().try_for_each(|instance| fleet.start(instance))?;
    fleet.served_by(&ALL).await?;
    fleet.read_back(3).await?;
    Ok(())
}

/// `make upgrade` names the program of the previous release. Without one, this is a rolling restart.
#[tokio::test]
async fn instances_are_upgraded_one_at_a_time_and_lose_no_write() -> Result<(), BoxError> {
    let older = std::env::var("QUORATE_OLDER").unwrap_or_else(|_| PROGRAM.to_owned());
    let mut programs = [older.as_str(); 5];
    let mut fleet = Fleet::new(&older, Addresses::on_loopback(5)?)?;
    ALL.into_iter().try_for_each(|instance| fleet.start(instance))?;
    fleet.served_by(&ALL).await?;

    // Founders and others take turns, and two are rolled back on the way.
    let upgrades = |instances: &'static [usize]| instances.iter().map(|it| (*it, PROGRAM));
    let rollbacks = [(3, older.as_str()), (0, older.as_str())];
    for (instance, program) in upgrades(&[0, 3]).chain(rollbacks).chain(upgrades(&[3, 1, 4, 0, 2]))
    {
        programs[instance] = program;
        restart(&mut fleet, instance, Signal::TERM, program).await?;
        if programs.iter().any(|other| *other != program) {
            // The lead and the votes move, so each release stops and crashes under a leader of the other.
            for other in ALL {
                restart(&mut fleet, other, Signal::TERM, programs[other]).await?;
            }
            let next = (instance + 1) % ALL.len();
            restart(&mut fleet, next, Signal::KILL, programs[next]).await?;
        }
    }
    fleet.write_through(2).await?;
    println!("{} acknowledged writes, none lost", fleet.read_back(3).await?);
    Ok(())
}

/// Returns when all instances serve again.
async fn restart(
    fleet: &mut Fleet,
    instance: usize,
    signal: Signal,
    program: &str,
) -> Result<(), BoxError> {
    println!("instance {instance} gets {signal:?}, and starts as {program}");
    fleet.stop(instance, signal).await?;
    fleet.set_program(program);
    fleet.start(instance)?;
    fleet.served_by(&ALL).await.map(drop)
}

/// Each instance has a network namespace, and the test's own is the router between them. So the clients still reach
/// an instance that is cut off from the others.
#[tokio::test]
async fn partitions_lose_no_write() -> Result<(), BoxError> {
    let privilege = Need::Privilege("CAP_SYS_ADMIN, for network namespaces");
    if on_path(&["ip"]).and_then(|()| require(privilege, netns::own_network())).is_none() {
        return Ok(());
    }
    let addresses = (0..5).map(|net| Addresses {
        cluster: SocketAddr::from(([10, 0, net, 2], 7400)),
        http: SocketAddr::from(([10, 0, net, 2], 8000)),
    });
    let mut fleet = Fleet::new(PROGRAM, addresses.collect())?;
    for instance in ALL {
        let namespace = netns::neighbour(&format!("link{instance}"), &format!("10.0.{instance}"));
        forward(&[instance], true)?;
        netns::inside(&namespace, || {
            netns::run(&format!("ip route add default via 10.0.{instance}.1"));
            fleet.start(instance)
        })?;
    }
    fleet.served_by(&ALL).await?;

    // Everybody has a turn, so the leader is among them. After the first, a standby may have a vote.
    for isolated in [&[0, 3][..], &[1], &[2], &[4]] {
        forward(isolated, false)?;
        fleet.served_by(&all_but(isolated)).await?;
        forward(isolated, true)?;
        fleet.served_by(&ALL).await?;
    }
    fleet.read_back(4).await?;
    Ok(())
}

/// Sets whether the router passes on the packets of these instances.
fn forward(instances: &[usize], is_on: bool) -> std::io::Result<()> {
    instances.iter().try_for_each(|instance| {
        let setting = format!("/proc/sys/net/ipv4/conf/link{instance}/forwarding");
        std::fs::write(setting, u8::from(is_on).to_string())
    })
}

#[test]
fn the_manual_shows_the_whole_program_of_at_most_110_lines() {
    let program = include_str!("../main.rs");
    assert!(program.lines().count() <= 110);
    assert!(include_str!("../../../docs/control-plane/first-service.md").contains(program));
}
