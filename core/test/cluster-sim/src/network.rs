//! The links between all hosts. A message takes a while, and is lost if its link is cut.

use crate::cluster::Cluster;
use crate::server::SERVERS;
use quorate_seams::Host;
use quorate_sim_hosts::Flow;
use std::collections::BTreeMap;
use std::time::Duration;

/// Which links are cut.
#[derive(Default)]
pub(crate) struct Links {
    /// By how many faults.
    cuts: BTreeMap<(Host, Host), i32>,
    /// Whether the servers reach each other nevertheless.
    pub(crate) spares_servers: bool,
}

impl Cluster {
    /// Cuts or restores links, each in one direction.
    pub(crate) fn set_cut(&self, links: &[(Host, Host)], cut: bool) {
        for link in links {
            *self.state().links.cuts.entry(*link).or_default() += if cut { 1 } else { -1 };
        }
    }

    /// Waits as long as a message takes; false if it is lost.
    pub(crate) async fn carry(&self, flow: Flow, bytes: usize) -> bool {
        let in_a_rack = Duration::from_micros(100 + self.random.below(800));
        self.clock.sleep(in_a_rack + self.wan.send(flow, bytes)).await;
        let Flow { from, to, .. } = flow;
        let links = &self.state().links;
        links.cuts.get(&(from, to)).is_none_or(|faults| *faults == 0)
            || links.spares_servers && SERVERS.contains(&from) && SERVERS.contains(&to)
    }

    /// Waits until a message has arrived; forever if it is lost.
    pub(crate) async fn deliver(&self, flow: Flow, bytes: usize) {
        if !self.carry(flow, bytes).await {
            std::future::pending::<()>().await;
        }
    }
}
