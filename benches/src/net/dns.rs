//! The throughput of a node's DNS server for names of Services.

use super::machine::{Machine, ProxiedServices};
use super::{Rounds, busy, many, print};
use crate::Outcome;
use quorate::seams::Seams;
use quorate_agent::dns::{DnsOptions, DnsServer, LiveZone, Upstreams};
use quorate_network::ProxyMode;
use std::net::SocketAddr;

const SERVICES: usize = 5000;

pub(super) async fn run(extent: Rounds) -> Outcome<()> {
    let mut machine = Machine::new([10, 77, 1, 0].into())?;
    let client = machine.pod("client").await?;
    let addresses: Vec<_> = (0..SERVICES).map(many::address).collect();
    let served = ProxiedServices::start(ProxyMode::Nftables, &addresses, &[&client]).await?;
    let zone = LiveZone::follow(&served.cache);
    let options = DnsOptions::default().upstreams(Upstreams::Given(Vec::new()));
    let address = SocketAddr::from(([10, 77, 1, 1], 53));
    let _server = DnsServer::bind(address, zone, options, Seams::system()).await?;
    let (mut rates, mut costs) = (Vec::new(), Vec::new());
    for _ in 0..extent.often() {
        let before = busy()?;
        let asked = client.run(&format!("ask {address} {} {SERVICES}", extent.millis())).await?;
        if asked[1] < 0.999 {
            return Err("the server does not know all names".into());
        }
        costs.push((busy()? - before) * 1e6 / (asked[0] * extent.turn.as_secs_f64()));
        rates.push(asked[0]);
    }
    print("DNS answers, 5,000 Services", "/s", rates);
    print("CPU of one, the client's included", "us", costs);
    Ok(())
}
