//! Sends heartbeats to the leader, and does what its answers say.

use super::Driver;
use super::route::{Delivery, Detour};
use crate::Error;
use crate::raft::autopilot::member::removed;
use crate::raft::autopilot::protocol::{Heartbeat, HeartbeatAnswer, Progress, Standing};
use crate::raft::autopilot::state::{Lineage, random_id};
use crate::raft::voters::Exit;
use crate::remote::RemoteStore;
use quorate_seams::bug;
use quorate_store::Store;
use quorate_types::MemberId;
use std::sync::Arc;

const INDISPENSABLE: &str = "this voter cannot leave: no instance can take over its vote, and there is no majority \
                             without it. Start another instance, or shut this one down and keep its directory";
const LEADERLESS: &str = "this voter cannot leave, because it reaches no leader: start the other voters, or shut this \
                          one down and keep its directory";

impl Driver {
    pub(super) async fn send_heartbeat(&mut self) -> Result<(), Error> {
        let context = Arc::clone(&self.context);
        if context.leader().is_some() {
            self.leader = context.lineage().map(|lineage| (context.own.address.clone(), lineage));
        }
        let claimed = self.leader.iter().map(|(_, lineage)| lineage).chain(self.followers.values());
        if let Some(lineage) = context.lineage().or(claimed.copied().next()) {
            let mut heartbeat = self.heartbeat(lineage);
            if heartbeat.progress == Progress::Ready
                && let Err(failure) = context.update(|state| state.is_incomplete = false)
            {
                self.withdraw(failure).await?;
                heartbeat = self.heartbeat(lineage);
            }
            if self.leader.is_none() {
                // A stop that waits for a leader must not wait for the other instances, too.
                self.check_leaderless();
            }
            let delivery = self.deliver(&heartbeat).await;
            self.followers.clear();
            if let Some(Delivery { answer, leader, forwarder }) = delivery {
                let answer = answer?;
                self.note_route(leader, lineage, forwarder);
                return self.obey(&heartbeat, answer).await;
            }
        }
        self.miss_leader();
        Ok(())
    }

    /// Takes note of the way on which the leader has answered, and of what that says about the link to it.
    fn note_route(&mut self, leader: String, lineage: Lineage, forwarder: Option<String>) {
        let now = self.context.clock().now();
        let was_called = self.leader.as_ref().is_some_and(|(address, _)| *address == leader);
        match forwarder {
            Some(forwarder) if was_called => {
                if self.detour.is_none() {
                    tracing::info!(
                        leader,
                        forwarder,
                        "the leader answers only through another instance"
                    );
                }
                let since = self.detour.as_ref().map_or(now, |it| it.since);
                self.detour = Some(Detour { forwarder, since });
            }
            // The next heartbeat shows whether this leader can be called.
            Some(_) => self.context.wake_driver.notify_one(),
            None => self.detour = None,
        }
        self.leader = Some((leader, lineage));
        self.note_leader();
        if self.context.member().is_some_and(|it| it.status().leader.is_none()) {
            self.unheard_since.get_or_insert(now);
        } else {
            self.unheard_since = None;
        }
        // A leader that has just been elected may answer a heartbeat before its first message has reached the member.
        let is_unheard = self.unheard_since.is_some_and(|at| now - at >= self.context.interval());
        self.set_cut_off(self.detour.is_some() || is_unheard);
    }

    fn set_cut_off(&self, is_cut_off: bool) {
        self.context
            .status
            .send_if_modified(|it| std::mem::replace(&mut it.is_cut_off, is_cut_off) != is_cut_off);
    }

    /// Whether it takes part in no vote yet, and could not get ready for one: that takes a call to the leader.
    fn cannot_get_ready(&self) -> bool {
        let Some(detour) = &self.detour else { return false };
        let Some(member) = self.context.member() else { return true };
        !self.context.status.borrow().is_ready
            && !member.consensus().voters().contains_key(&member.id())
            && self.context.clock().now() - detour.since > self.context.failover_time()
    }

    fn heartbeat(&self, lineage: Lineage) -> Heartbeat {
        let own = &self.context.own;
        let is_able = own.may_vote && !self.cannot_get_ready();
        let status = self.context.status.borrow();
        let progress = match status.member {
            None if self.withdrawal.is_some() => Progress::CatchingUp,
            None => Progress::Offered,
            Some(_) if status.is_ready => Progress::Ready,
            Some(_) => Progress::CatchingUp,
        };
        let is_deferred = own.defers_vote && !status.is_vote_allowed && !status.is_member;
        let has_failed = self.withdrawal.is_some() || self.context.clock().now() < self.next_offer;
        let idle = self.withdrawal.as_ref().map_or(self.offer, |it| it.member);
        Heartbeat {
            lineage,
            address: own.address.clone(),
            zone: own.zone.clone(),
            member: status.member.as_ref().map_or(idle, |it| it.core().id()),
            progress,
            installed: status
                .member
                .as_ref()
                .and_then(|it| Some(it.core().installation()?.changes)),
            may_vote: is_able && !is_deferred && !has_failed && !status.is_leaving(),
            is_serving: status.is_serving,
            stop: if bug("stop-keeps-the-vote") { None } else { status.stop },
        }
    }

    fn miss_leader(&mut self) {
        self.leader = None;
        self.unheard_since = None;
        if self.context.status.send_if_modified(|status| status.leader.take().is_some()) {
            self.context.wake_discovery.notify_one();
        }
        let silence = self.context.clock().now() - self.last_contact;
        self.check_leaderless();
        if silence > 5 * self.context.call_timeout() {
            self.refuse_departure(LEADERLESS);
        }
        if silence > 2 * self.context.call_timeout() && self.context.lineage().is_some() {
            self.log_missing_leader();
        }
    }

    fn check_leaderless(&mut self) {
        if self.context.clock().now() - self.last_contact > self.context.failover_time() {
            self.detour = None;
            self.set_cut_off(false);
            self.context
                .status
                .send_if_modified(|it| !std::mem::replace(&mut it.is_leaderless, true));
        }
    }

    async fn obey(&mut self, sent: &Heartbeat, answer: HeartbeatAnswer) -> Result<(), Error> {
        let HeartbeatAnswer { standing, voters, contacts, exit } = answer;
        self.last_contact = self.context.clock().now();
        self.context.sightings.lock().clear();
        self.context.update(|state| state.lineage = Some(sent.lineage))?;
        // A standalone instance would only record its own ports, of which it gets a new one at each start.
        if !self.context.own.is_standalone
            && let Err(error) = self.context.update(|state| state.contacts = contacts)
        {
            self.warn(format_args!("cannot save the addresses of other instances: {error}"));
        }
        self.context.status.send_if_modified(|status| {
            let was_leaderless = std::mem::take(&mut status.is_leaderless);
            // A decision on an earlier phase of the stop is outdated.
            let mut exit = exit.filter(|_| sent.stop == status.stop);
            if bug("stop-keeps-the-vote") {
                exit = status.stop.map(|_| Exit::FREE);
            }
            status.exit = exit.or(status.exit);
            was_leaderless || exit.is_some()
        });
        let is_voter = matches!(standing, Standing::Voter | Standing::Indispensable);
        if is_voter && let Some(withdrawal) = self.withdrawal.take() {
            return Err(withdrawal.failure);
        }
        // A voter's own member serves its requests from the start, if it can.
        let is_cut_off = self.context.status.borrow().is_cut_off;
        let is_starting = is_voter && sent.progress != Progress::Ready && !is_cut_off;
        if !is_starting && standing != Standing::Removed {
            self.connect(sent.lineage, voters);
        }
        match standing {
            Standing::Learner if sent.progress == Progress::Offered => self.become_member().await?,
            Standing::Indispensable if !sent.may_vote => self.refuse_departure(INDISPENSABLE),
            Standing::Removed => {
                tracing::info!(
                    "this instance is no longer a member, and deletes its copy of the store"
                );
                // The member may have become ready since the heartbeat was sent.
                let was_ready = self.context.status.borrow().is_ready;
                self.retire_member().await?;
                if self.context.own.needs_members && was_ready {
                    return Err(removed(sent.member));
                }
                self.context.wake_driver.notify_one();
            }
            _ => {}
        }
        Ok(())
    }

    /// Points the store at the voters, and lets the application use it.
    fn connect(&mut self, lineage: Lineage, voters: Vec<String>) {
        let context = &self.context;
        match &self.remote {
            Some(remote) if voters != context.status.borrow().voters => {
                remote.set_seeds(voters.clone());
            }
            Some(_) => {}
            None => {
                let network = Arc::clone(&context.network);
                let seams = &context.settings.seams;
                let remote = RemoteStore::start(
                    network,
                    lineage.into(),
                    voters.clone(),
                    context.own.silence,
                    seams,
                );
                context.store.set_remote(remote.clone(), remote.clone());
                self.remote = Some(remote);
            }
        }
        context.status.send_modify(|status| {
            status.joined = Some(lineage);
            status.leader = self.leader.as_ref().map(|(address, _)| address.clone());
            status.voters = voters;
        });
    }

    async fn become_member(&mut self) -> Result<(), Error> {
        let id =
            std::mem::replace(&mut self.offer, MemberId(random_id(&self.context.settings.seams)));
        // This is one step, so that no member starts after `leave` has returned.
        let is_accepted = self.context.status.send_if_modified(|status| {
            status.is_member = !status.is_leaving() && status.stop.is_none();
            status.is_member
        });
        if !is_accepted {
            return Ok(());
        }
        let recorded = self.context.dispose_of_member().await.and_then(|()| {
            self.context.update(|state| {
                state.set_member(Some(id));
                state.is_incomplete = true;
            })
        });
        match recorded {
            Ok(()) => self.start_member().await,
            Err(failure) => self.withdraw_learner(id, failure).await,
        }
    }

    fn refuse_departure(&self, reason: &'static str) {
        self.context.status.send_modify(|status| {
            if status.is_member && status.is_leaving() {
                status.departure = Some(Err(reason));
            }
        });
    }
}
