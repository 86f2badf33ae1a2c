//! The memory that the proxy needs for idle connections.
//!
//! A connection takes two of the proxy's file descriptors. So several proxies share the
//! connections. Each runs in its own process, where nothing else happens, with its own pod.

use super::machine::{HeldProcess, Machine, Pod, ProxiedServices};
use super::{ROLE, many, print, until};
use crate::Outcome;
use crate::usage::mib;
use quorate_network::ProxyMode;
use std::env;
use std::net::SocketAddrV4;
use tokio::process::Command;

/// Target number of connections. Clients with the same address have about 28,000 ports.
const CONNECTIONS: usize = 20_000;
const PROXIES: usize = 4;
/// Services per proxy, which share its connections.
const SERVICES: usize = 4;
/// Connections to each Service before the first measurement, so that one-time allocations do not
/// count.
const WARMUP_CONNECTIONS: usize = 25;
/// The proxy is idle once this many consecutive readings of its memory are equal.
const STABLE_READINGS: usize = 20;

pub(super) async fn run() -> Outcome<()> {
    let mut machine = Machine::new([10, 77, 1, 0].into())?;
    let client = machine.pod("client").await?;
    let (mut sizes, mut all, mut kept) = (Vec::new(), 0, Vec::new());
    for number in 0..PROXIES {
        let (first, pod) = (number * SERVICES, machine.pod("a").await?);
        let role = format!("proxy {first} {}", pod.address);
        let mut proxy = Command::new(env::current_exe()?);
        proxy.arg("net").env(ROLE, &role);
        let (limit, mut proxy) = HeldProcess::start(proxy, &role).await?;
        // The proxy reserves a part of its limit for other Services.
        let most = limit.trim().parse::<usize>()? * SERVICES / (SERVICES + 1);
        let each = (CONNECTIONS / PROXIES).min(most) / SERVICES;
        let mut clients = Vec::new();
        let begun = hold(&client, first, WARMUP_CONNECTIONS, &mut clients).await?;
        let before: f64 = proxy.ask().await?.trim().parse()?;
        let added =
            hold(&client, first, each.saturating_sub(WARMUP_CONNECTIONS), &mut clients).await?;
        let after: f64 = proxy.ask().await?.trim().parse()?;
        if added == 0 {
            return Err("no connection was accepted".into());
        }
        sizes.push((after - before) / added as f64);
        all += begun + added;
        kept.push((pod, proxy, clients));
    }
    if all < CONNECTIONS {
        println!("{all} connections: more take a higher limit of open files (ulimit -Hn)");
    }
    print("an idle connection through the proxy", "KiB", sizes);
    print("idle connections", "", [all as f64]);
    Ok(())
}

/// Opens connections to each Service of a proxy, and returns how many were opened.
async fn hold(
    client: &Pod,
    first: usize,
    count: usize,
    held: &mut Vec<HeldProcess>,
) -> Outcome<usize> {
    let mut opened = 0;
    for number in first..first + SERVICES {
        let role = format!("hold {} {count}", many::address(number));
        let (count, client) = client.hold(&role).await?;
        opened += count.trim().parse::<usize>()?;
        held.push(client);
    }
    Ok(opened)
}

/// Runs a proxy for some Services with one pod. Prints the maximum number of its connections and
/// then, for each line on standard input, its memory.
pub(super) async fn serve(first: usize, pod: SocketAddrV4) -> Outcome<()> {
    let addresses: Vec<SocketAddrV4> = (first..first + SERVICES).map(many::address).collect();
    let served = ProxiedServices::to(ProxyMode::Userspace, &addresses, &[*pod.ip()]).await?;
    println!("{}", served.proxy.limit());
    for line in std::io::stdin().lines() {
        line?;
        let (mut last, mut same) = (own_kib()?, 0);
        let settled = until("the memory of a proxy stays the same", async || {
            let now = own_kib().unwrap_or(0.0);
            same = if now == last { same + 1 } else { 0 };
            last = now;
            same >= STABLE_READINGS
        });
        settled.await?;
        println!("{}", own_kib()?);
    }
    Ok(())
}

/// Memory of this process, excluding file mappings.
fn own_kib() -> Outcome<f64> {
    Ok(mib("/proc/self/status", "RssAnon:")? * 1024.0)
}
