//! Exchanges reports of lineages with the members that do not work with this one, and carries out
//! what follows from them. In a healthy cluster it calls nobody after the start.

use crate::error::REPLACE;
use crate::lineage::Fence;
use crate::lineage::verdict::{Evidence, Verdict, is_majority};
use crate::node::RaftNode;
use crate::node::applier::Fault;
use crate::node::log_store::completion;
use crate::peers::PROBE_TIMEOUT;
use crate::transport::{Lane, Method, Peer, Transport};
use crate::wire::WireError;
use crate::wire::lineage::{Lineage, Report, append_report, decode_report};
use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt};
use quorate_seams::SharedRandom;
use quorate_seams::sync::Mutex;
use quorate_types::MemberId;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use tokio::sync::Notify;

#[derive(Debug)]
pub(crate) struct LineageMonitor {
    pub(crate) node: Arc<RaftNode>,
    pub(crate) fence: Arc<Fence>,
    /// Reaches members of any lineage.
    pub(crate) transport: Arc<dyn Transport>,
    /// That of this member's log.
    pub(crate) incarnation: u64,
    /// The latest of each member.
    pub(crate) reports: Mutex<BTreeMap<u64, Report>>,
    pub(crate) reported: Notify,
}

impl LineageMonitor {
    /// Takes note of the report in a request, if it has one. Returns this member's own.
    pub(crate) fn answer(&self, request: Bytes) -> Result<Report, WireError> {
        let Some(theirs) = decode_report(request)? else { return Ok(self.report(None)) };
        let own = self.report(Some(theirs.member));
        self.reports.lock().insert(theirs.member, theirs);
        self.reported.notify_one();
        Ok(own)
    }

    /// Runs as long as the member does, and stops it if its lineage has ended.
    pub(crate) async fn run(self: Arc<Self>, random: SharedRandom, fault: Fault) {
        let Err(reason) = self.watch(random).await;
        fault.get_or_init(|| reason);
        if let Err(error) = self.node.raft.shutdown().await {
            tracing::warn!(%error, "consensus had already stopped");
        }
    }

    async fn watch(&self, random: SharedRandom) -> Result<Infallible, String> {
        if let Some(own) = self.fence.lineage().filter(|own| own.is_pending && own.nonce == 0) {
            self.save(Lineage { nonce: random.next_u64().max(1), ..own }).await?;
        }
        let timing = self.node.options.timing;
        let mut calls = FuturesUnordered::new();
        let mut called = BTreeSet::new();
        let mut warned = BTreeSet::new();
        loop {
            self.judge(&mut warned).await?;
            let missing = self.missing();
            self.reports.lock().retain(|id, _| missing.contains_key(id));
            for (id, addr) in missing {
                if called.insert(id) {
                    calls.push(self.ask(Peer { id: MemberId(id), addr, lane: Lane::Control }));
                }
            }
            let is_pending = self.fence.lineage().is_some_and(|own| own.is_pending);
            let period = if is_pending { timing.heartbeat } else { timing.election_max };
            let mut next_round = self.node.clock.tick(period);
            loop {
                tokio::select! {
                    biased;
                    () = &mut next_round => break,
                    Some(id) = calls.next() => {
                        called.remove(&id);
                    }
                    () = self.reported.notified() => {}
                }
                self.judge(&mut warned).await?;
            }
        }
    }

    /// The addresses of the other members that do not answer this one within its lineage.
    fn missing(&self) -> BTreeMap<u64, String> {
        let health = self.node.peers.health(&*self.transport);
        let answers = |id| health.iter().any(|peer| peer.id.0 == id && peer.healthy);
        let members = self.node.membership();
        let missing = members.nodes().filter(|(id, _)| **id != self.node.id().0 && !answers(**id));
        missing.map(|(id, node)| (*id, node.addr.clone())).collect()
    }

    fn report(&self, to: Option<u64>) -> Report {
        let members = self.node.membership();
        let missing = self.missing();
        Report {
            member: self.node.id().0,
            incarnation: self.incarnation,
            lineage: self.fence.lineage(),
            has_majority: is_majority(members.membership(), |id| !missing.contains_key(&id)),
            recorded: to.and_then(|id| members.get_node(&id)).map(|node| node.incarnation),
        }
    }

    /// Exchanges reports with a member, and returns its id.
    async fn ask(&self, peer: Peer) -> u64 {
        let id = peer.id.0;
        let request = append_report(Bytes::new(), self.report(Some(id)));
        let reply = self.transport.call(&peer, Method::Hello, request, PROBE_TIMEOUT).await;
        match reply.ok().and_then(|reply| decode_report(reply).ok().flatten()) {
            Some(report) => self.reports.lock().insert(id, report),
            None => self.reports.lock().remove(&id),
        };
        id
    }

    /// Fails with the reason why this member has to end.
    async fn judge(&self, warned: &mut BTreeSet<u64>) -> Result<(), String> {
        let Some(own) = self.fence.lineage() else { return Ok(()) };
        let members = self.node.membership();
        let label = |id| members.get_node(&id).cloned().unwrap_or_default().label(id);
        let reports = self.reports.lock().clone();
        let evidence = Evidence {
            id: self.node.id().0,
            own: &own,
            members: members.membership(),
            reports: &reports,
            now: self.node.clock.wall().as_millis(),
        };
        match evidence.verdict() {
            Some(Verdict::Enter(lineage)) => {
                tracing::info!("this member enters the new lineage of its cluster");
                self.save(lineage).await
            }
            Some(Verdict::End(id)) => Err(format!(
                "it is refused by member {}, which belongs to another lineage: the cluster was \
                 restored from a backup or forced anew (force-new-cluster), and this data \
                 directory is not part of it; {REPLACE}",
                label(id)
            )),
            None => {
                for (report, _) in evidence.strangers() {
                    if warned.insert(report.member) {
                        warn_of_stranger(&own, &label(report.member));
                    }
                }
                Ok(())
            }
        }
    }

    async fn save(&self, lineage: Lineage) -> Result<(), String> {
        let failed = |error: std::io::Error| format!("its lineage cannot be saved: {error}");
        let (done, durable) = completion();
        self.fence.save_lineage(lineage.clone(), done).map_err(failed)?;
        durable.await.map_err(failed)?;
        self.fence.enforce(lineage);
        Ok(())
    }
}

fn warn_of_stranger(own: &Lineage, member: &str) {
    if own.is_pending {
        tracing::warn!(
            "this member was restored or forced, and waits: member {member} has a lineage from \
             before that. To go on from a backup, restore it on a majority of the members; to go \
             on with one member alone, force a new cluster there; to bring only this one back, \
             {REPLACE}"
        );
    } else {
        tracing::warn!(
            "member {member} is refused, because it belongs to another lineage: one of the two \
             has its data from before the last restore or force-new-cluster, and must be replaced"
        );
    }
}
