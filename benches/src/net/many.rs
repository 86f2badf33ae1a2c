//! Whether the number of Services affects the time to connect to one of them.

use super::machine::{Machine, Pod, ProxiedServices};
use super::{Rounds, print, ratios};
use crate::Outcome;
use quorate_network::ProxyMode;
use std::net::SocketAddrV4;

const FEW: usize = 10;
const MANY: usize = 5000;
/// Number of connections per measurement.
const CONNECTIONS: usize = 1000;

/// The address of the Service with this number.
pub(super) fn address(number: usize) -> SocketAddrV4 {
    let part = |number: usize| u8::try_from(number).unwrap_or(u8::MAX);
    let (net, host) = (128 + part(number / 250), 1 + part(number % 250));
    SocketAddrV4::new([10, 77, net, host].into(), 80)
}

pub(super) async fn run(extent: Rounds) -> Outcome<()> {
    let mut machine = Machine::new([10, 77, 1, 0].into())?;
    let client = machine.pod("client").await?;
    let pods = [machine.pod("a").await?, machine.pod("b").await?, machine.pod("c").await?];
    let mut outcome = Ok(());
    for (mode, name) in [(ProxyMode::Nftables, "nftables"), (ProxyMode::Userspace, "proxy")] {
        let (mut few, mut many, mut after) = (Vec::new(), Vec::new(), Vec::new());
        let rounds = async {
            for _ in 0..extent.rounds {
                let (of_few, _) = turn(mode, FEW, &pods, &client).await?;
                let (of_many, begun) = turn(mode, MANY, &pods, &client).await?;
                few.push(of_few);
                many.push(of_many);
                after.push(begun);
            }
            Outcome::Ok(())
        };
        outcome = rounds.await.and(outcome);
        print(
            format!("{name}: time to connect, 5,000 Services relative to 10"),
            "%",
            ratios(&many, &few),
        );
        print(format!("{name}: time to connect, 10 Services"), "us", few);
        print(format!("{name}: time until 5,000 Services are served"), "ms", after);
    }
    outcome
}

/// Microseconds per connection with this many Services, and milliseconds until all were served.
async fn turn(
    mode: ProxyMode,
    services: usize,
    pods: &[Pod; 3],
    client: &Pod,
) -> Outcome<(f64, f64)> {
    let addresses: Vec<SocketAddrV4> = (0..services).map(address).collect();
    let served = ProxiedServices::start(mode, &addresses, &pods.each_ref()).await?;
    let after = served.after;
    let connect = format!("connect-any {services} {CONNECTIONS}");
    // Waiting for the Services has opened a connection to each, and the proxy and the pods are
    // still busy with them. So the first run does not count.
    client.run(&connect).await?;
    let times = client.run(&connect).await?;
    // The next measurement uses the same addresses.
    served.end(&addresses).await?;
    Ok((times[0], after))
}
