//! The members of the cluster, and changes to them at run time.
//!
//! A change can be requested from any member; the leader decides on it and carries it out.
//!
//! Invariants: a new member starts as a learner and gets a vote only once it has caught up; no
//! change may leave the reachable members without a majority (etcd's `strict-reconfig-check`); a
//! change that is requested twice is made once, even if other changes were made before the second
//! request.

mod demotion;
mod forwarded;
mod incarnations;
mod joint;
mod plan;

pub(crate) use incarnations::keep_incarnations;
pub(crate) use joint::finish_changes;

use crate::consensus::{Consensus, Inner};
use crate::incarnation::LogIncarnation;
use crate::leader_client::LeaderRequest;
use crate::linearizer::Linearizer;
use crate::node::RaftNode;
use crate::span;
use crate::transport::Method;
use crate::types::attempt::Attempt;
use crate::types::members::{ClusterMember, Follower, MembershipChange, MembershipError, Role};
use crate::types::{LogId, TypeConfig};
use bytes::Bytes;
use forwarded::Answer;
use futures::future::{BoxFuture, pending};
use openraft::async_runtime::{Instant, WatchReceiver};
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use plan::Plan;
use quorate_seams::{Moment, bug};
use quorate_store::Error;
use quorate_types::{LogIndex, MemberId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};

/// The members as this one knows them, and the changes that it makes while it leads.
#[derive(Debug)]
pub(crate) struct Members {
    node: Arc<RaftNode>,
    /// Of this member's log.
    incarnation: Arc<LogIncarnation>,
    linearizer: Arc<Linearizer>,
    /// Held during a change, so that only one runs at a time.
    changing: Mutex<()>,
}

/// What the leader does with a requested change.
enum Decision {
    Make(Plan),
    /// Answers without a change: it has already been made, or cannot be made.
    Answer(Answer),
}

impl Members {
    pub(crate) fn new(
        node: Arc<RaftNode>,
        incarnation: Arc<LogIncarnation>,
        linearizer: Arc<Linearizer>,
    ) -> Self {
        Self { node, incarnation, linearizer, changing: Mutex::default() }
    }

    /// All members, voters first, then by id.
    pub(crate) fn list(&self) -> Vec<ClusterMember> {
        let known = self.node.membership();
        let voters: BTreeSet<u64> = known.voter_ids().collect();
        let mut members: Vec<_> = known
            .nodes()
            .map(|(id, node)| ClusterMember {
                id: MemberId(*id),
                addr: node.addr.clone(),
                role: if voters.contains(id) { Role::Voter } else { Role::Learner },
                name: node.name.clone(),
                client_urls: node.client_urls.clone(),
                joining: node.joining && !voters.contains(id),
            })
            .collect();
        members.sort_by_key(|member| (member.role != Role::Voter, member.id));
        members
    }

    /// The log id of the membership that this member uses.
    fn log_id(&self) -> Option<LogId> {
        *self.node.membership().log_id()
    }

    /// Makes a change if this member leads and the membership is still `seen`, the one that the
    /// forwarding member knew.
    async fn change(&self, change: MembershipChange, seen: Option<LogId>) -> Attempt<Answer> {
        let _one = self.changing.lock().await;
        if !self.node.raft.is_leader() {
            return Attempt::Refused("this member does not lead".to_owned());
        }
        // A member is removed once, so repeating that cannot undo anything. A late promotion can
        // undo only a demotion, which the leader then decides on again.
        let once =
            matches!(change, MembershipChange::Promote { .. } | MembershipChange::Remove { .. });
        let outdated = !once && seen.is_some_and(|seen| self.log_id() != Some(seen));
        if let MembershipChange::Promote { id } = &change
            && !self.ensure_recorded(*id).await
        {
            let last = self.log_length();
            let refusal = MembershipError::NotReady { id: *id, matched: 0, last };
            return Attempt::Done(Answer::Changed(Err(refusal)));
        }
        let plan = match self.decide(&change, outdated).await {
            Attempt::Done(Decision::Make(plan)) => plan,
            Attempt::Done(Decision::Answer(answer)) => return Attempt::Done(answer),
            Attempt::Refused(reason) => return Attempt::Refused(reason),
            Attempt::Unknown(reason) => return Attempt::Unknown(reason),
        };
        let RaftNode { clock, options, .. } = &*self.node;
        let give_up = clock.now() + self.node.timing().election_min;
        loop {
            match self.node.change_membership(plan.clone(), false).await {
                Ok(()) => return Attempt::Done(Answer::Changed(Ok(self.list()))),
                // This member makes one change at a time. So the one that openraft reports as
                // pending comes from an earlier leader, and this leader has yet to commit it.
                Err(RaftError::APIError(error)) if is_early(&error) && clock.now() < give_up => {
                    clock.sleep(options.timing.heartbeat.min(Duration::from_millis(20))).await;
                }
                Err(RaftError::APIError(error)) => return refused(error),
                Err(RaftError::Fatal(fatal)) => return Attempt::ended(&fatal),
            }
        }
    }

    /// Decides what to do with a change. An answer without a change must rest on a committed
    /// membership: one that is only in this member's log can still be lost. A change that was
    /// requested for an `outdated` membership is not made, but may have been made before.
    async fn decide(&self, change: &MembershipChange, outdated: bool) -> Attempt<Decision> {
        let (known, members) = (self.log_id(), self.list());
        let answer = match self.when_heard(|since| self.plan(change, since)).await {
            Ok(Some(plan)) => {
                return Attempt::Done(match self.log_id().filter(|_| outdated) {
                    Some(newest) => Decision::Answer(Answer::Outdated(newest)),
                    None => Decision::Make(plan),
                });
            }
            Ok(None) => Ok(members),
            Err(error) => Err(error),
        };
        let of_the_moment = answer.as_ref().is_err_and(is_of_the_moment);
        if !of_the_moment && !bug("raft-believes-a-change-in-its-log") {
            match self.linearizer.settle(known).await {
                Attempt::Done(()) if self.log_id() == known => {}
                Attempt::Done(()) => {
                    return Attempt::Refused("the membership has changed".to_owned());
                }
                Attempt::Refused(reason) => return Attempt::Refused(reason),
                Attempt::Unknown(reason) => return Attempt::Unknown(reason),
            }
        }
        Attempt::Done(Decision::Answer(Answer::Changed(answer)))
    }

    /// Plans a change. Only voters that answer from now on count: one may have failed a moment ago.
    /// It waits for those that have answered lately, and briefly for the others, of which a newly
    /// elected leader knows nothing.
    async fn when_heard<T>(
        &self,
        plan: impl Fn(Moment) -> Result<T, MembershipError>,
    ) -> Result<T, MembershipError> {
        let RaftNode { clock, options, .. } = &*self.node;
        let give_up = clock.now() + self.node.timing().election_min;
        let begun = Moment::now();
        // Fails only if the member is stopping.
        let _ = self.node.raft.trigger().heartbeat().await;
        let is_unhealthy =
            |plan: &Result<_, _>| matches!(plan, Err(MembershipError::Unhealthy { .. }));
        loop {
            let planned = plan(begun);
            let lately = Moment::now() - 2 * self.node.timing().election_max;
            if !is_unhealthy(&planned) || clock.now() >= give_up && is_unhealthy(&plan(lately)) {
                return planned;
            }
            clock.sleep(options.timing.heartbeat.min(Duration::from_millis(20))).await;
        }
    }
}

/// Whether an error depends on which members are reachable right now, not on the membership.
fn is_of_the_moment(error: &MembershipError) -> bool {
    matches!(error, MembershipError::Unhealthy { .. } | MembershipError::NotReady { .. })
}

fn is_early(error: &ClientWriteError<TypeConfig>) -> bool {
    use ChangeMembershipError::{InProgress, UncommittedLeaderLog};
    use ClientWriteError::ChangeMembershipError as Change;
    matches!(error, Change(InProgress(_) | UncommittedLeaderLog(_)))
}

fn refused(error: ClientWriteError<TypeConfig>) -> Attempt<Answer> {
    match error {
        ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_)) => {
            Attempt::Done(Answer::Changed(Err(MembershipError::InProgress)))
        }
        ClientWriteError::LogEntryDiscarded(_) => Attempt::Unknown(error.to_string()),
        error => Attempt::Refused(error.to_string()),
    }
}

impl Consensus {
    /// All members as this member knows them, voters first, then by id.
    #[must_use]
    pub fn members(&self) -> Vec<ClusterMember> {
        self.inner.members.list()
    }

    /// The voters and their addresses, as this member knows them.
    #[must_use]
    pub fn voters(&self) -> BTreeMap<MemberId, String> {
        let known = self.inner.node.membership();
        let addr = |id: u64| known.get_node(&id).map(|node| node.addr.clone());
        let voters = known.voter_ids().filter_map(|id| Some((MemberId(id), addr(id)?)));
        voters.collect()
    }

    /// Whether this member votes, as far as it knows.
    #[doc(hidden)]
    #[must_use]
    pub fn votes(&self) -> watch::Receiver<bool> {
        self.inner.leadership.votes()
    }

    /// Replication progress of the other members; empty unless this member leads.
    #[must_use]
    pub fn followers(&self) -> Vec<Follower> {
        let metrics = self.inner.node.raft.metrics();
        let metrics = metrics.borrow_watched();
        let heard = metrics.heartbeat.as_ref();
        let replication = metrics.replication.iter().flatten();
        replication
            .filter(|(id, _)| **id != self.inner.node.id().0)
            .map(|(id, matched)| {
                let at = heard.and_then(|heard| heard.get(id)).cloned().flatten();
                let peers = &self.inner.node.peers;
                let stalled = peers.stalled(MemberId(*id)).max(peers.fitness.failing_for(*id));
                Follower {
                    id: MemberId(*id),
                    matched: matched.as_ref().map(|id| id.index),
                    silent: at.map(|at| at.elapsed().max(stalled.unwrap_or_default())),
                }
            })
            .collect()
    }

    /// Changes the membership through the current leader, and returns all members. Safe to repeat.
    ///
    /// # Errors
    /// See [`MembershipError`]. Nothing has changed then, except possibly after
    /// [`MembershipError::Store`]. If the leader's first answer was lost, a successful promotion is
    /// reported as [`MembershipError::NotLearner`].
    #[quorate_macros::boxed]
    pub async fn change_members(
        &self,
        change: MembershipChange,
    ) -> Result<Vec<ClusterMember>, MembershipError> {
        let span = span::change_members(self.inner.node.id(), &change);
        let changed = self.request_change(change).await;
        span::end(span, changed)
    }

    async fn request_change(
        &self,
        change: MembershipChange,
    ) -> Result<Vec<ClusterMember>, MembershipError> {
        let Inner { node, leader, members, .. } = &*self.inner;
        let deadline = node.deadline();
        // Only the member itself publishes its name and client URLs, so nobody else can undo that.
        let lasting = matches!(change, MembershipChange::Publish { .. });
        let mut seen = members.log_id();
        let leaving = match change {
            MembershipChange::Remove { id, .. } => Some(id),
            _ => None,
        };
        let leaving = leaving.filter(|id| members.list().iter().any(|member| member.id == *id));
        let mut repeated = false;
        loop {
            let here = || -> BoxFuture<'_, _> { Box::pin(members.change(change.clone(), seen)) };
            let request = LeaderRequest {
                method: Method::ChangeMembers,
                body: forwarded::encode_request(&change, seen),
                idempotent: true,
                here: &here,
                decode: |reply| {
                    forwarded::decode_answer(reply.body).map_err(|error| error.to_string())
                },
            };
            let (answer, earlier) = tokio::select! {
                biased;
                () = self.successor_of(leaving.filter(|_| !repeated)) => {
                    repeated = true;
                    continue;
                }
                answered = leader.send_reporting_retries(request, deadline) => answered?,
            };
            repeated |= earlier.is_some();
            match (answer, earlier.filter(|_| !lasting)) {
                // An earlier attempt has removed it, and its answer was lost.
                (Answer::Changed(Err(MembershipError::NotFound { id })), _)
                    if repeated && leaving == Some(id) =>
                {
                    return Ok(members.list().into_iter().filter(|left| left.id != id).collect());
                }
                (Answer::Changed(changed), _) => return changed,
                (Answer::Outdated(newest), None) => seen = Some(newest),
                // In the meantime, an earlier attempt or a request to another member may have made
                // this change, and a later one may have undone it. Making it now would undo the
                // later one.
                (Answer::Outdated(_), Some(certainty)) => {
                    let reason =
                        "the membership has changed since this change was requested".to_owned();
                    return Err(Error::unavailable_with(reason, certainty).into());
                }
            }
        }
    }

    /// Returns once another member leads, if `leaving` leads now and is not this member. A leader
    /// that removes itself may never answer: the last voter takes over as soon as it has the new
    /// membership, and the former leader then does not learn that it was committed.
    async fn successor_of(&self, leaving: Option<MemberId>) {
        let mut leadership = self.leadership();
        let leads = leadership.borrow().leader == leaving;
        if leads && leaving.is_some_and(|id| id != self.inner.node.id()) {
            let moved = leadership.wait_for(|view| view.leader.is_some() && view.leader != leaving);
            if moved.await.is_ok() {
                return;
            }
        }
        pending::<()>().await;
    }

    pub(crate) async fn serve_change(&self, body: Bytes) -> Attempt<Bytes> {
        match forwarded::decode_request(body) {
            Ok((change, seen)) => {
                let attempt = self.inner.members.change(change, seen).await;
                attempt.map(|answer| Attempt::Done(forwarded::encode_answer(&answer)))
            }
            Err(error) => Attempt::Refused(error.to_string()),
        }
    }

    /// Whether a change of voters is half done (joint consensus): majorities of both the old and
    /// the new voters are needed.
    #[must_use]
    pub fn in_transition(&self) -> bool {
        self.inner.members.is_joint()
    }

    /// Whether the membership records the log incarnation of a member, so that an emptied log in
    /// its place would be detected.
    #[must_use]
    pub fn recognises(&self, id: MemberId) -> bool {
        let recorded = self.inner.members.recorded_incarnation(id.0);
        recorded.is_some_and(|incarnation| incarnation != 0)
    }

    /// The last entry that this member has seen in another member's log, if the membership records
    /// that log's incarnation: a rollback of its disk to before this entry would be detected.
    #[must_use]
    pub fn seen_of(&self, id: MemberId) -> Option<LogIndex> {
        let incarnation = self.inner.members.recorded_incarnation(id.0)?;
        let seen = self.inner.rollback.seen(id.0, incarnation)?;
        seen.last.map(|last| LogIndex(last.index))
    }
}
