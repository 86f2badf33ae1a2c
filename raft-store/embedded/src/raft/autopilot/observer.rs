//! What an instance knows of its cluster, from before it has joined. It serves the status.

use super::context::Context;
use crate::remote::{Lineage, SharedNetwork};
use crate::{Error, RunningMember};
use futures::stream::{self, BoxStream, StreamExt};
use quorate_types::ClusterId;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

/// Reads what an instance knows of its cluster, without keeping the instance running.
#[derive(Clone, Debug)]
pub struct MembershipObserver(pub(super) Weak<Context>);

/// What an instance knows at one moment.
#[derive(Debug)]
pub struct MembershipView {
    /// Its name.
    pub name: String,
    /// Where others reach it.
    pub address: String,
    /// The cluster to which it belongs, if it has had one.
    pub cluster: Option<ClusterId>,
    /// The same with its incarnation, as requests to the store name it.
    pub lineage: Option<Lineage>,
    /// The address of the leader, if that has answered the latest heartbeat.
    pub leader: Option<String>,
    /// Whether no leader has answered for longer than a failover takes.
    pub is_leaderless: bool,
    /// The addresses of the voters, as last reported.
    pub voters: Vec<String>,
    /// Where it looks for a cluster that it has not joined.
    pub contacts: BTreeSet<String>,
    /// How many instances should vote.
    pub wanted_voters: usize,
    /// Why it founds no cluster.
    pub obstacle: Option<String>,
    /// Its member, which may still catch up.
    pub member: Option<Arc<dyn RunningMember>>,
    /// The way to the others.
    pub network: SharedNetwork,
}

impl MembershipObserver {
    /// `None` once the instance is gone.
    #[must_use]
    pub fn view(&self) -> Option<MembershipView> {
        let context = self.0.upgrade()?;
        let state = context.state();
        let own = &context.own;
        let obstacle = context.obstacle.lock().clone();
        let status = context.status.borrow();
        Some(MembershipView {
            name: context.name.clone(),
            address: own.address.clone(),
            cluster: state.lineage.map(|lineage| lineage.cluster),
            lineage: state.lineage.map(Lineage::from),
            leader: status.leader.clone(),
            is_leaderless: status.is_leaderless,
            voters: status.voters.clone(),
            contacts: state.contacts.into_iter().chain(own.seeds.iter().cloned()).collect(),
            wanted_voters: if own.is_standalone { 1 } else { own.voters.count },
            obstacle: if status.joined.is_none() { obstacle } else { None },
            member: status.member.clone().map(|member| member as _),
            network: Arc::clone(&context.network),
        })
    }

    /// As [`Autopilot::found`](crate::Autopilot::found), for this instance.
    pub async fn found(&self) -> Result<ClusterId, Error> {
        let stopped = || Error::Refused { reason: "the instance has stopped".to_owned() };
        let answer = self.0.upgrade().ok_or_else(stopped)?.request_founding();
        let lineage = answer.await.map_err(|_| stopped())?;
        Ok(lineage.map_err(|reason| Error::Refused { reason })?.cluster)
    }

    /// Yields whenever the view may have changed.
    #[must_use]
    pub fn changes(&self) -> BoxStream<'static, ()> {
        let status = self.0.upgrade().map(|context| context.status.subscribe());
        let next = |status: Option<tokio::sync::watch::Receiver<_>>| async move {
            let mut status = status?;
            status.changed().await.ok()?;
            Some(((), Some(status)))
        };
        stream::unfold(status, next).boxed()
    }
}
