//! Finds out from successive rounds that the network drops the packets of pods on plain routes, as clouds do.

use super::history::History;
use super::peers::{Path, Peer};
use crate::network::NetworkManager;
use quorate_seams::{Clock, timeout};
use std::time::Duration;
use tokio::net::TcpStream;

/// The number of rounds in a row in which a neighbour's agent answers, and no neighbour's pods do.
const THRESHOLD: u32 = 2;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Switches the node to tunnels.
#[derive(Debug, Default)]
pub(super) struct Fallback {
    blocked_rounds: u32,
}

impl Fallback {
    /// Whether the next round may decide.
    pub(super) fn is_retrying(&self) -> bool {
        self.blocked_rounds > 0
    }

    /// Adds a round, which `history` already has.
    pub(super) async fn evaluate(
        &mut self,
        mut peers: Vec<(Peer, Path)>,
        history: &History,
        network: &NetworkManager,
        clock: &dyn Clock,
    ) {
        peers.retain(|(peer, _)| network.backends.is_neighbour(&peer.rank.name));
        let gets_out =
            peers.iter().any(|(_, path)| matches!(path, Path::Open | Path::BlockedThere));
        let blocked = peers.iter().find(|(_, path)| *path == Path::BlockedBetween);
        let is_blocked = match blocked {
            Some((peer, _)) if !gets_out => has_agent(peer, clock).await,
            _ => false,
        };
        self.blocked_rounds = if is_blocked { self.blocked_rounds + 1 } else { 0 };
        // A firewall may hide the agent, too, and two sites may use the same private network.
        let has_lasted = peers.iter().any(|(peer, path)| {
            matches!(path, Path::BlockedBetween | Path::Silent)
                && history.is_confirmed(&peer.rank.name, clock.now())
        });
        if self.blocked_rounds >= THRESHOLD || (has_lasted && !gets_out) {
            tracing::info!("the network drops the packets of pods, sending them through tunnels");
            network.give_up_plain_routes();
            self.blocked_rounds = 0;
        }
    }
}

/// An agent that has stopped may have taken its network with it.
async fn has_agent(peer: &Peer, clock: &dyn Clock) -> bool {
    matches!(timeout(clock, CONNECT_TIMEOUT, TcpStream::connect(peer.machine)).await, Some(Ok(_)))
}
