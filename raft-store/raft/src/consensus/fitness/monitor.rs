//! The task that looks at this member's fitness a few times in each election timeout, and acts on it.

use super::clocks::{TOLERANCE_MILLIS, offset_from_majority};
use super::give_way::give_way;
use super::patience;
use super::probe::unreachable;
use super::verdict::{Cause, Situation, Verdict, Voter};
use crate::backlog::Backlog;
use crate::fitness::Report;
use crate::fitness::wait::{Peak, StallTimer};
use crate::network::commit_delay::is_recent;
use crate::node::RaftNode;
use crate::node::leadership::LeadershipWatch;
use crate::state_handle::WeakStateHandle;
use crate::wire::decode_vote;
use openraft::async_runtime::WatchReceiver;
use quorate_log::RaftLog;
use quorate_seams::{Moment, bug};
use quorate_types::{LogIndex, MemberId, Term};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;

/// For how long a member that has failed as a leader lets others lead.
const COOLDOWN: Duration = Duration::from_secs(60);
/// Longest election timeouts after which it campaigns nevertheless: it may be the only one that can win.
const LAST_RESORT: u32 = 4;
/// A wait for the disk is logged once it is this long, and again whenever it has doubled.
const LOG_WAIT_AFTER: Duration = Duration::from_secs(2);

/// What the monitor looks at.
pub(crate) struct Subject {
    pub(crate) node: Arc<RaftNode>,
    pub(crate) leadership: LeadershipWatch,
    pub(crate) log: RaftLog,
    pub(crate) backlog: Arc<Backlog>,
    pub(crate) state: WeakStateHandle,
    pub(crate) applied: watch::Receiver<Option<LogIndex>>,
}

pub(crate) struct Monitor {
    subject: Subject,
    started: Moment,
    log_peak: Peak,
    state_peak: Peak,
    apply: StallTimer,
    /// The wait that was last logged.
    logged_wait: Duration,
    /// The last entry that each follower had at the last look.
    matched: BTreeMap<u64, Option<u64>>,
    /// The last committed entry at the look before the last, and at the last. Under load, no follower has the newest.
    committed: [Option<u64>; 2],
    /// The verdict of the last look. One look proves nothing: this process or a follower may just have been paused.
    suspicion: Option<(Term, Cause)>,
    /// The look that last found that a watcher had been woken.
    watcher_woken: Option<Moment>,
    cooldown_ends: Moment,
    last_led_or_followed: Moment,
    may_campaign: bool,
}

impl Monitor {
    pub(crate) fn new(subject: Subject) -> Self {
        let started = Moment::now();
        let vote = subject.log.vote().and_then(|it| decode_vote(it).ok());
        // A leader that stops in order hands over. This one has crashed, and may keep doing so.
        let has_crashed_as_leader =
            vote.is_some_and(|it| it.committed && it.leader_id.voted_for == subject.node.id().0);
        Self {
            subject,
            started,
            log_peak: Peak::default(),
            state_peak: Peak::default(),
            apply: StallTimer::default(),
            logged_wait: Duration::ZERO,
            matched: BTreeMap::new(),
            committed: [None; 2],
            suspicion: None,
            watcher_woken: None,
            cooldown_ends: if has_crashed_as_leader { started + COOLDOWN } else { started },
            last_led_or_followed: started,
            may_campaign: true,
        }
    }

    /// Runs as long as the member does.
    pub(crate) async fn run(mut self) {
        let node = Arc::clone(&self.subject.node);
        loop {
            let is_sole_voter = node.membership().voter_ids().eq([node.id().0]);
            let current = self.measure();
            self.publish(&current);
            self.allow_elections(is_sole_voter || !current.stands_aside);
            self.note_progress();
            if let Some((term, verdict)) = self.confirmed_verdict(current) {
                self.give_way(term, verdict).await;
            }
            // Alone, it looks together with other periodic tasks, so that an idle process wakes once.
            let election = node.options.timing.election_min;
            node.clock.tick(if is_sole_voter { election } else { election / 2 }).await;
        }
    }

    /// This member's state, with the waits that go on now.
    fn measure(&mut self) -> Report {
        let Subject { node, log, state, applied, .. } = &self.subject;
        let now = Moment::now();
        if state.upgrade().is_some_and(|state| state.has_woken_watchers()) {
            self.watcher_woken = Some(now);
        }
        let log_wait = log.waiting_for();
        let applied = applied.borrow().map(|it| it.0);
        let apply_wait = self.apply.observe(now, applied, log.committed().map(|it| it.index.0));
        let is_clock_off = offset_from_majority(node).unsigned_abs() > TOLERANCE_MILLIS;
        let is_unfit = is_clock_off || log_wait >= patience(node.timing());
        // A slow flush harms nobody until it holds up writes.
        let state_wait = if self.subject.backlog.is_full() {
            apply_wait.max(node.peers.fitness.flush.elapsed())
        } else {
            apply_wait
        };
        Report {
            log_wait,
            state_wait,
            unreachable: unreachable(node),
            is_clock_off,
            stands_aside: is_unfit
                || now < self.cooldown_ends
                || Some(now) < *node.peers.fitness.declines_until.lock()
                || node.peers.fitness.declines_lead.load(Ordering::Relaxed),
            has_idle_watchers: !is_recent(self.watcher_woken),
            uptime: now - self.started,
        }
    }

    /// Tells the leader and the operator.
    fn publish(&mut self, current: &Report) {
        let node = &self.subject.node;
        let fitness = &node.peers.fitness;
        let now = Moment::now();
        let report = Report {
            log_wait: self.log_peak.observe(now, current.log_wait),
            state_wait: self
                .state_peak
                .observe(now, current.state_wait.max(fitness.flush.elapsed())),
            ..current.clone()
        };
        let before = std::mem::replace(&mut *fitness.own.lock(), report);
        if current.is_clock_off && !before.is_clock_off {
            let offset = offset_from_majority(node);
            let side = if offset > 0 { "ahead of" } else { "behind" };
            tracing::warn!(
                "the clock of this member is {} s {side} those of most voters: it lets others lead until that is \
                 corrected",
                offset.unsigned_abs() / 1000
            );
        } else if before.is_clock_off && !current.is_clock_off {
            tracing::info!(
                "no majority of the voters differs from the clock of this member any more"
            );
        }
        let wait = current.log_wait.max(current.state_wait);
        if wait < self.logged_wait {
            self.logged_wait = Duration::ZERO;
        }
        if wait >= LOG_WAIT_AFTER.max(2 * self.logged_wait) {
            self.logged_wait = wait;
            let seconds = wait.as_secs();
            if wait == current.log_wait {
                tracing::warn!(
                    "a write or sync of the raft log has not returned for {seconds} s: check the disk"
                );
            } else {
                tracing::warn!(
                    "the state has taken no write for {seconds} s: a command is slow, or the disk"
                );
            }
        }
    }

    fn allow_elections(&mut self, is_willing: bool) {
        let Subject { node, leadership, .. } = &self.subject;
        let now = Moment::now();
        let has_heard_leader = node.peers.fitness.has_heard_leader.swap(false, Ordering::Relaxed);
        if has_heard_leader || leadership.is_leading() {
            self.last_led_or_followed = now;
        }
        let is_last_resort =
            now - self.last_led_or_followed >= LAST_RESORT * node.timing().election_max;
        self.set_may_campaign(is_willing || is_last_resort);
    }

    fn set_may_campaign(&mut self, may_campaign: bool) {
        if self.may_campaign != may_campaign {
            self.may_campaign = may_campaign;
            self.subject.node.raft.runtime_config().elect(may_campaign);
        }
    }

    /// Forgives the failures of followers whose logs have grown or lack nothing, and forgets former members.
    fn note_progress(&mut self) {
        let Subject { node, log, .. } = &self.subject;
        let matched: BTreeMap<_, _> = {
            let metrics = node.raft.metrics();
            let metrics = metrics.borrow_watched();
            let replication = metrics.replication.iter().flatten();
            replication.map(|(id, matched)| (*id, matched.map(|it| it.index))).collect()
        };
        let committed = log.committed().map(|it| it.index.0);
        // Not the last committed entry: if no follower gets any entry, none lacks a committed one.
        let last = log.durable().map(|it| it.index.0).max(committed);
        let members = node.membership();
        let mut others = node.peers.fitness.others.lock();
        others.retain(|id, _| members.get_node(id).is_some());
        for (id, evidence) in &mut *others {
            let now = matched.get(id);
            let is_stuck = now == self.matched.get(id) && now.is_some_and(|it| *it < last);
            if !is_stuck {
                evidence.failing_since = None;
            }
        }
        self.matched = matched;
        self.committed = [self.committed[1], committed];
    }

    /// The verdict on this member as a leader, if the last look came to the same.
    fn confirmed_verdict(&mut self, current: Report) -> Option<(Term, Verdict)> {
        let Subject { node, leadership, .. } = &self.subject;
        let suspicion = self.suspicion.take();
        let known = leadership.subscribe().borrow().clone();
        if known.leader != Some(node.id()) || bug("raft-unfit-leader-stays") {
            return None;
        }
        let verdict = self.situation(current).judge()?;
        self.suspicion = Some((known.term, verdict.cause));
        (self.suspicion == suspicion).then_some((known.term, verdict))
    }

    fn situation(&self, current: Report) -> Situation {
        let node = &self.subject.node;
        let fitness = &node.peers.fitness;
        let members = node.membership();
        let patience = patience(node.timing());
        let fresh_since = Moment::now() - patience;
        let follower = |id| {
            let (_, report) = fitness.report_of(id).filter(|(at, _)| *at > fresh_since)?;
            let matched = self.matched.get(&id).copied().flatten();
            // A connection that hangs may be replaced before its stream counts as stalled, again and again.
            let is_stalled = node.peers.stalled(MemberId(id)).is_some()
                || fitness.failing_for(id).is_some_and(|time| time >= patience);
            Some(Voter { id, report, matched, is_stalled, is_behind: matched < self.committed[0] })
        };
        Situation {
            leader: Voter { id: node.id().0, report: current, ..Voter::default() },
            command_wait: fitness.commands.elapsed(),
            followers: members.voter_ids().filter_map(follower).collect(),
            configs: members.membership().get_joint_config().clone(),
            patience,
        }
    }

    async fn give_way(&mut self, term: Term, verdict: Verdict) {
        // Otherwise openraft campaigns when a transfer fails.
        self.set_may_campaign(false);
        self.cooldown_ends = Moment::now() + COOLDOWN;
        let Subject { node, leadership, .. } = &self.subject;
        node.peers.fitness.resignations.fetch_add(1, Ordering::Relaxed);
        tracing::warn!("member {:x} gives up leading, because {}", node.id().0, verdict.cause);
        give_way(node, leadership, term, verdict).await;
    }
}
