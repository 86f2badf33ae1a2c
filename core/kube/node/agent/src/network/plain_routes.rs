//! Decides between which nodes plain routes work, for a node that has tunnels to fall back on.
//!
//! Each such node publishes its [`Link`]. Two nodes that are not neighbours open their tunnels, and use them as soon as
//! they have one in common. A node whose check finds that the network drops the packets of pods has no neighbours.
//!
//! Invariants: both nodes decide alike, because they read the same two links. A node opens no port for tunnels until a
//! peer needs one.

use super::backends::{BACKEND_DATA, backend_data_of};
use crate::backend::{HostGateway, PeerNode};
use quorate_executor::record;
use quorate_pod_network::{HostAddress, Subnet};
use quorate_resources::Object;
use quorate_seams::spawn_blocking;
use quorate_seams::sync::Mutex;
use serde::{Deserialize, Serialize};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

/// The file in the agent's directory. If it is lost, the node finds out again.
const FILE: &str = "plain-routes.json";

/// How a machine is attached to its network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Link {
    address: Ipv4Addr,
    prefix: u8,
    /// Tells apart machines that have the same address behind different NATs.
    hardware: Option<[u8; 6]>,
    /// Whether packets of pods have been lost on plain routes.
    drops_pods: bool,
}

impl Link {
    pub(super) fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }

    fn is_same_machine(&self, other: &Self) -> bool {
        self.address == other.address && self.hardware == other.hardware
    }

    pub(super) fn is_neighbour(&self, other: &Self) -> bool {
        self.address != other.address && self.may_reach(other) && other.may_reach(self)
    }

    /// An address without a network says nothing about the routes of its machine.
    fn may_reach(&self, other: &Self) -> bool {
        !self.drops_pods
            && (self.prefix == 32 || Subnet::new(self.address, self.prefix).contains(other.address))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct State {
    link: Link,
    needs_tunnels: bool,
}

/// What this node knows about plain routes.
#[derive(Debug)]
pub(super) struct PlainRoutes {
    file: PathBuf,
    /// `None` for a node that tunnels could not reach, because it has no IPv4 address of its machine.
    state: Mutex<Option<State>>,
}

impl PlainRoutes {
    pub(super) fn new(dir: &Path) -> Self {
        Self { file: dir.join(FILE), state: Mutex::default() }
    }

    /// Reads the link, and what an earlier agent has learned about it, unless that is done.
    pub(super) async fn load(&self, own: &PeerNode) {
        let address = own.address;
        if self.link().is_some() || address.is_loopback() || address == own.pods.host() {
            return;
        }
        let file = self.file.clone();
        let read = move || {
            let found = HostAddress::all().ok()?.into_iter().find(|it| it.address == address)?;
            let saved =
                record::read::<State>(&file).ok().flatten().filter(|it| it.link.address == address);
            let link = Link {
                address,
                prefix: found.network.prefix(),
                hardware: found.hardware(),
                drops_pods: saved.is_some_and(|it| it.link.drops_pods),
            };
            Some(State { link, needs_tunnels: saved.is_some_and(|it| it.needs_tunnels) })
        };
        let state = spawn_blocking(read).await.flatten();
        *self.state.lock() = state;
    }

    pub(super) fn link(&self) -> Option<Link> {
        self.state.lock().map(|state| state.link)
    }

    pub(super) fn needs_tunnels(&self) -> bool {
        self.state.lock().is_some_and(|state| state.needs_tunnels)
    }

    /// Takes note of another node.
    pub(super) fn meet(&self, node: &Object) {
        let Some(own) = self.link() else { return };
        let published = backend_data_of(node);
        let needs_tunnels = match published
            .get(&format!("{BACKEND_DATA}{}", HostGateway::NAME))
            .and_then(|it| Link::parse(it))
        {
            // The nodes of a machine share its routes.
            Some(other) if own.is_same_machine(&other) && other.drops_pods => {
                return self.give_up();
            }
            Some(other) => !own.is_same_machine(&other) && !own.is_neighbour(&other),
            None => !published.is_empty(),
        };
        self.update(|state| state.needs_tunnels |= needs_tunnels);
    }

    /// Stops using plain routes with every node that has tunnels, too.
    pub(super) fn give_up(&self) {
        self.update(|state| {
            state.link.drops_pods = true;
            state.needs_tunnels = true;
        });
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        let Some(state) = state.as_mut() else { return };
        let before = *state;
        change(state);
        if *state != before
            && let Err(error) = record::write(&self.file, &*state)
        {
            tracing::warn!(file = %self.file.display(), %error, "cannot record that this node needs tunnels");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_nodes_agree_on_whether_they_are_neighbours() {
        let link = |address: [u8; 4], prefix| Link {
            address: address.into(),
            prefix,
            hardware: None,
            drops_pods: false,
        };
        let own = link([192, 168, 7, 1], 24);
        for (other, expected) in [
            (link([192, 168, 7, 2], 24), true),
            (link([192, 168, 7, 2], 32), true),
            (link([192, 168, 8, 2], 16), false),
            (Link { hardware: Some([2; 6]), ..own }, false),
            (Link { drops_pods: true, ..link([192, 168, 7, 2], 24) }, false),
        ] {
            assert_eq!(
                [own.is_neighbour(&other), other.is_neighbour(&own)],
                [expected; 2],
                "{other:?}"
            );
        }
    }
}
