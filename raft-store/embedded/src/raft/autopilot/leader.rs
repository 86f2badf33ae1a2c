//! The leader's side: it takes the heartbeats of all instances, chooses the voters and the standbys among them, and
//! decides when one that stops may exit.
//!
//! Invariant: exits and steps are decided by one task, on the same situation. So an instance that has been told that it
//! may exit gets no vote afterwards.

use super::context::Context;
use super::protocol::{Heartbeat, HeartbeatAnswer, Progress, Standing};
use super::roster::{Roster, SPARE_CONTACTS};
use crate::raft::voters::{
    self, Cause, Exit, MemberState, Observer, STANDBY_TIMEOUT, Situation, Step,
};
use quorate_member::{MemberStore, Role};
use quorate_seams::{TaskSet, timeout};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

impl Context {
    pub(super) async fn answer_heartbeat(
        &self,
        mut heartbeat: Heartbeat,
    ) -> Result<HeartbeatAnswer, String> {
        let leader = self.leader().ok_or("it does not lead")?;
        if self.lineage() != Some(heartbeat.lineage) {
            return Err("it leads another cluster".to_owned());
        }
        let id = heartbeat.member;
        let is_running = heartbeat.progress != Progress::Offered;
        if is_running && leader.members().iter().all(|it| it.id != id) {
            // A newer leader may have added it.
            leader.wait_ready(self.call_timeout()).await.map_err(|error| error.to_string())?;
        }
        let members = leader.members();
        let standing = match members.iter().find(|it| it.id == id).map(|it| it.role) {
            Some(Role::Voter) if self.roster.lock().indispensable.contains(&id) => {
                Standing::Indispensable
            }
            Some(Role::Voter) => Standing::Voter,
            Some(Role::Learner) => Standing::Learner,
            None if is_running => {
                // The membership in the leader's log may not be committed yet.
                voters::remove(&leader, id).await.map_err(|error| error.to_string())?;
                Standing::Removed
            }
            None => Standing::NotNeeded,
        };
        // With this answer the offer is taken. If it stood until the next heartbeat, a learner that is removed in the
        // meantime would be admitted again.
        if standing == Standing::Learner && !is_running {
            heartbeat.progress = Progress::CatchingUp;
        }
        let address = heartbeat.address.clone();
        let is_stopping = heartbeat.stop.is_some();
        let is_news = {
            let mut roster = self.roster.lock();
            let is_news = roster.record(heartbeat, self.clock().now());
            if is_running || !roster.has_voters() {
                roster.update_voters(&members);
            }
            is_news
        };
        if is_stopping || is_news {
            self.wake_leader.notify_one();
        }
        let exit = if is_stopping { Some(self.await_exit(&address).await?) } else { None };
        Ok(self.roster.lock().answer(standing, exit))
    }

    /// Waits for the next round of [`Self::keep_voters`].
    async fn await_exit(&self, address: &str) -> Result<Exit, String> {
        let mut rounds = self.rounds.subscribe();
        let decided = async {
            loop {
                if let Some(exit) = self.roster.lock().announce_exit(address) {
                    return Some(exit);
                }
                self.leader()?;
                rounds.changed().await.ok()?;
            }
        };
        let exit = timeout(self.clock(), self.interval(), decided).await.flatten();
        exit.ok_or_else(|| "it is changing the membership, or no longer leads".to_owned())
    }

    /// Runs for one term of this instance's leadership.
    pub(super) async fn keep_voters(self: Arc<Self>, leader: MemberStore) {
        let began = self.clock().now();
        let mut observer = Observer::default();
        let calls = TaskSet::new();
        let _term = EndOfTerm(&self);
        // The others learn of the new leader sooner than by their own search.
        self.wake_driver.notify_one();
        for address in self.reset_roster(&leader) {
            calls.spawn(Arc::clone(&self).wake(address));
        }
        loop {
            let now = self.clock().now();
            let situation = self.situation(observer.observe(&leader, now), now - began, &leader);
            self.rounds.send_replace(());
            if let Some(step) = situation.decide()
                && voters::apply(&leader, &step).await
            {
                if let Some(address) = self.note_step(step, &situation) {
                    calls.spawn(Arc::clone(&self).wake(address));
                }
                continue;
            }
            if situation.lacks_standby() {
                for address in self.roster.lock().begin_probes(now) {
                    calls.spawn(Arc::clone(&self).wake(address));
                }
            }
            tokio::select! {
                biased;
                () = self.wake_leader.notified() => {}
                () = self.clock().tick(self.interval() / 4) => {}
            }
        }
    }

    /// Returns the addresses of the instances that are known from the last term.
    fn reset_roster(&self, leader: &MemberStore) -> BTreeSet<String> {
        let mut known = self.state().contacts;
        let has_all = known.len() < SPARE_CONTACTS + self.status.borrow().voters.len();
        known.extend(leader.members().into_iter().map(|it| it.addr));
        known.insert(self.own.address.clone());
        let mut roster = self.roster.lock();
        *roster = Roster::default();
        roster.expected = has_all.then(|| known.clone());
        known
    }

    /// A leader's greeting makes an instance send its next heartbeat at once.
    async fn wake(self: Arc<Self>, address: String) {
        match self.greet(&address).await {
            Ok(_) => self.roster.lock().note_reachable(&address),
            Err(error) => {
                tracing::debug!(%error, "an instance does not answer its leader");
                self.roster.lock().stop_expecting(&address);
            }
        }
        self.wake_leader.notify_one();
    }

    /// Returns the address of the instance whose role this step has changed.
    fn note_step(&self, step: Step, before: &Situation) -> Option<String> {
        let id = match step {
            Step::Admit { address, .. } => return Some(address),
            Step::Remove(id, Cause::Silent | Cause::Lost) => {
                if before.members.iter().any(|it| it.id == id && !it.is_voter) {
                    self.roster.lock().note_failure(id, self.clock().now());
                }
                id
            }
            Step::Promote(id) | Step::Demote(id, _) | Step::Remove(id, _) => id,
            Step::HandOver(_) => return None,
        };
        before.members.iter().find(|it| it.id == id).map(|it| it.address.clone())
    }

    /// Adds what the heartbeats say to what replication shows, and decides on the exits that follow from it.
    fn situation(
        &self,
        mut members: Vec<MemberState>,
        leading_for: Duration,
        leader: &MemberStore,
    ) -> Situation {
        let now = self.clock().now();
        let lifetime = self.failover_time();
        let policy = self.own.voters;
        let needs_members = self.own.needs_members;
        let learner_timeout = if needs_members { STANDBY_TIMEOUT } else { 6 * lifetime };
        let mut roster = self.roster.lock();
        roster.forget_silent(now, lifetime);
        for member in &mut members {
            if let Some(heartbeat) = roster.heartbeat_of(member.id) {
                member.zone = Some(heartbeat.zone.clone());
                member.is_ready = heartbeat.progress == Progress::Ready;
                member.is_serving = heartbeat.is_serving;
                member.is_leaving = !heartbeat.may_vote;
                member.stop = heartbeat.stop;
                // A standby that has just returned is not to blame for the time that it was down.
                if !member.is_voter
                    && !needs_members
                    && let Some(since) = roster.heard_since(&heartbeat.address)
                {
                    member.silent_for = member.silent_for.map(|silence| silence.min(now - since));
                }
                if !member.is_voter
                    && let Some(at) = roster.advanced_at(&heartbeat.address)
                {
                    member.silent_for = member.silent_for.map(|silence| silence.min(now - at));
                }
            }
        }
        let is_any_stopping = members.iter().any(|it| it.is_voter && it.stop.is_some());
        let missed = std::mem::take(&mut roster.missed);
        for member in members.iter_mut().filter(|it| it.zone.is_none()) {
            let is_dispensable = !member.is_voter && !needs_members;
            let patience =
                if is_dispensable || is_any_stopping { self.interval() } else { lifetime };
            let is_displaced =
                roster.heard_at(&member.address).is_some() && member.is_silent_for(patience);
            let missed_since = missed.get(&member.id).copied().unwrap_or(now);
            roster.missed.insert(member.id, missed_since);
            let is_gone = if member.is_live() {
                // A learner that answers the leader but cannot call it never gets ready.
                now - missed_since >= learner_timeout
            } else {
                member.is_silent_for(policy.replace_after.max(lifetime))
            };
            member.is_lost = is_displaced || is_dispensable && is_gone;
        }
        let promote_after = match self.own.promote_after {
            _ if needs_members => policy.replace_after,
            chosen => chosen.unwrap_or(lifetime).min(policy.replace_after),
        };
        let has_heard_all = roster.expected.as_ref().is_some_and(BTreeSet::is_empty);
        let situation = Situation {
            policy,
            candidates: roster.candidates(&members),
            members,
            knows_all_candidates: has_heard_all || leading_for >= lifetime,
            needs_members,
            standbys: if needs_members { 0 } else { self.own.wanted_standbys() },
            promote_after,
            learner_timeout,
        };
        roster.indispensable = situation.indispensable().collect();
        roster.decide_exits(&situation, leader.id());
        situation
    }
}

/// Answers the heartbeats that wait for a round which will not come.
struct EndOfTerm<'a>(&'a Context);

impl Drop for EndOfTerm<'_> {
    fn drop(&mut self) {
        self.0.rounds.send_replace(());
    }
}
