//! The address of a server's nodes, at which pods also reach its API.
//!
//! The first server of a cluster has to guess it if its host stands for none of its addresses. It knows once it has a
//! peer.

use crate::Cluster;
use quorate_network::own_address::{SavedAddress, of_node};
use quorate_seams::spawn_blocking;
use std::collections::BTreeMap;
use std::net::IpAddr;
use tokio::sync::watch;

pub(crate) struct NodeAddress {
    /// `None` if only this machine reaches the nodes.
    pub(crate) current: watch::Sender<Option<IpAddr>>,
    /// Set while the address is a guess.
    sources: Option<Sources>,
}

struct Sources {
    name: String,
    host: String,
    saved: SavedAddress,
    /// The URLs of all servers, by name.
    urls: watch::Receiver<BTreeMap<String, String>>,
}

impl Sources {
    async fn find(&mut self) -> Option<IpAddr> {
        let mut others = self.urls.borrow_and_update().clone();
        others.remove(&self.name);
        let (host, saved, others) =
            (self.host.clone(), self.saved.clone(), Vec::from_iter(others.into_values()));
        spawn_blocking(move || of_node(Some(&host), &saved, &others)).await?
    }
}

impl NodeAddress {
    pub(crate) async fn choose(cluster: &Cluster) -> Self {
        let (parts, known) =
            (&cluster.parts, |it| Self { current: watch::Sender::new(it), sources: None });
        let given = parts.nodes.options.address;
        let (None, Some((name, host)), Some(dir)) =
            (given, parts.launcher.name_and_host(), &parts.data_dir)
        else {
            return known(given);
        };
        let guess = quorate_control_plane::serving::node_address(&host).await;
        #[cfg(feature = "raft")]
        let urls = parts.launcher.server().map(|server| server.urls());
        #[cfg(not(feature = "raft"))]
        let urls = None;
        let Some(urls) = guess.and(urls) else { return known(guess) };
        let mut sources = Sources { name, host, saved: SavedAddress::of_nodes(dir), urls };
        match sources.find().await {
            None => Self { sources: Some(sources), ..known(guess) },
            found => known(found),
        }
    }

    /// Waits until the address is known. Returns it if the guess was wrong.
    pub(super) async fn corrected(self) -> Option<IpAddr> {
        let mut sources = self.sources?;
        loop {
            sources.urls.changed().await.ok()?;
            if let found @ Some(_) = sources.find().await {
                return found.filter(|_| self.current.send_replace(found) != found);
            }
        }
    }
}
