//! Log lines for operators: changes of leader, membership, peers, quorum and alarms.
//!
//! A task follows consensus and state. Lines use etcd's wording where it has one, so that existing
//! log-matching rules keep working; the names of members follow at the end.
//!
//! Invariants: one line per change, and none without a change. Only the leader knows which members
//! respond, so only its log reports peers and the quorum; a follower reports that it lost its
//! leader.

use crate::leader_contact::LeaderContact;
use quorate_mvcc::{Alarm, AlarmKind, Mvcc};
use quorate_raft::{ClusterMember, Consensus, Leadership, Options, Role};
use quorate_seams::{Monotonic, SharedClock, timeout};
use quorate_types::MemberId;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Leadership, members and alarms at one moment.
#[derive(Clone, Debug, Default)]
struct ClusterState {
    leadership: Leadership,
    members: BTreeMap<MemberId, ClusterMember>,
    alarms: BTreeSet<Alarm>,
    /// Members that do not respond to this one; filled only on the leader, and kept after it has
    /// stepped down until there is another one.
    silent: BTreeSet<MemberId>,
    /// Whether this member knows of a leader only from its last run.
    is_starting: bool,
}

/// A log line with its level.
#[derive(Debug, PartialEq, Eq)]
enum Line {
    Info(String),
    Warning(String),
    Error(String),
}

/// A member id in hexadecimal, as etcd's tools print it.
struct Hex(MemberId);

impl fmt::Display for Hex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0.0)
    }
}

/// The task that logs changes.
pub(crate) struct Events {
    member: MemberId,
    consensus: Consensus,
    contact: Arc<LeaderContact>,
    state: Weak<Mvcc>,
    clock: SharedClock,
    /// How often it looks for changes.
    election_timeout: Duration,
}

impl Events {
    pub(crate) fn new(
        options: &Options,
        consensus: Consensus,
        contact: Arc<LeaderContact>,
        state: &Arc<Mvcc>,
        clock: SharedClock,
    ) -> Self {
        let (member, election_timeout) = (options.id, options.timing.election_max);
        Self { member, consensus, contact, state: Arc::downgrade(state), clock, election_timeout }
    }

    /// Logs changes for the life of a member.
    pub(crate) async fn run(self) {
        let mut leadership = self.consensus.leadership();
        let mut before = ClusterState::default();
        let mut leads_since = None;
        loop {
            let view = leadership.borrow_and_update().clone();
            let view = Leadership { leader: self.contact.leader(&view), ..view };
            let leads = view.leader == Some(self.member);
            let since = leads.then(|| leads_since.unwrap_or_else(|| self.clock.now()));
            leads_since = since;
            let Some(now) = self.look(view, since, &before) else { return };
            changes(self.member, &before, &now).into_iter().for_each(write);
            before = now;
            if let Some(Err(_)) =
                timeout(&*self.clock, self.election_timeout, leadership.changed()).await
            {
                return;
            }
        }
    }

    fn look(
        &self,
        leadership: Leadership,
        leads_since: Option<Monotonic>,
        before: &ClusterState,
    ) -> Option<ClusterState> {
        let alarms = self.state.upgrade()?.alarms().into_iter().collect();
        let members = self.consensus.members().into_iter().map(|member| (member.id, member));
        let silent = match (leads_since, leadership.leader) {
            (Some(since), _) => self.silent_followers(since, &before.silent),
            (None, Some(_)) => BTreeSet::new(),
            (None, None) if before.leadership.leader == Some(self.member) => {
                &before.silent | &self.consensus.missed_at_step_down(before.leadership.term)
            }
            (None, None) => before.silent.clone(),
        };
        let has_led = before.leadership.leader == Some(self.member);
        let is_starting = !has_led && !self.contact.has_heard();
        Some(ClusterState { leadership, members: members.collect(), alarms, silent, is_starting })
    }

    fn silent_followers(
        &self,
        leads_since: Monotonic,
        before: &BTreeSet<MemberId>,
    ) -> BTreeSet<MemberId> {
        let limit = self.consensus.timing().election_max;
        let mut followers = self.consensus.followers();
        followers.retain(|it| it.silent.is_none_or(|time| time > limit));
        // A leader that was just elected has not heard from the others yet.
        if self.clock.now() - leads_since <= limit {
            followers.retain(|it| before.contains(&it.id));
        }
        followers.into_iter().map(|it| it.id).collect()
    }
}

fn write(line: Line) {
    match line {
        Line::Info(text) => tracing::info!("{text}"),
        Line::Warning(text) => tracing::warn!("{text}"),
        Line::Error(text) => tracing::error!("{text}"),
    }
}

/// The log lines for what has changed.
fn changes(own: MemberId, before: &ClusterState, now: &ClusterState) -> Vec<Line> {
    let mut lines = Vec::new();
    lines.extend(of_leader(own, before, now));
    // The first observation is the initial state, not a change.
    if !before.members.is_empty() {
        of_members(before, now, &mut lines);
    }
    let kind = |alarm: &Alarm| match alarm.kind {
        AlarmKind::NoSpace => "NOSPACE",
        AlarmKind::Corrupt => "CORRUPT",
        _ => "unknown",
    };
    for alarm in now.alarms.difference(&before.alarms) {
        let text = format!("alarm {} raised by member {}", kind(alarm), now.label(alarm.member));
        lines.push(Line::Warning(text));
    }
    for alarm in before.alarms.difference(&now.alarms) {
        let text = format!("alarm {} of member {} disarmed", kind(alarm), now.label(alarm.member));
        lines.push(Line::Info(text));
    }
    if now.leadership.leader.is_none_or(|leader| leader == own) {
        of_peers(before, now, &mut lines);
    }
    lines
}

fn of_leader(own: MemberId, before: &ClusterState, all: &ClusterState) -> Option<Line> {
    let (before, now) = (&before.leadership, &all.leadership);
    if let (None, Some(reason)) = (&before.failed, &now.failed) {
        return Some(Line::Error(format!(
            "member {} no longer takes part in consensus: {reason}",
            all.label(own)
        )));
    }
    let (own, term) = (Hex(own), now.term);
    match (before.leader, now.leader) {
        (None, None) => None,
        (Some(old), None) => {
            let text = format!(
                "raft.node: {own} lost leader {} at term {term}{}",
                Hex(old),
                all.named(old)
            );
            // A new term is an election under way, as in every planned handover.
            let is_ordinary = term > before.term || all.is_starting;
            Some(if is_ordinary { Line::Info(text) } else { Line::Warning(text) })
        }
        (Some(old), Some(new)) if old != new => Some(Line::Info(format!(
            "raft.node: {own} changed leader from {} to {} at term {term}{}",
            Hex(old),
            Hex(new),
            all.named(new)
        ))),
        (Some(_), Some(_)) if before.term == term => None,
        (_, Some(new)) => Some(Line::Info(format!(
            "raft.node: {own} elected leader {} at term {term}{}",
            Hex(new),
            all.named(new)
        ))),
    }
}

fn of_members(before: &ClusterState, now: &ClusterState, lines: &mut Vec<Line>) {
    for (id, member) in &now.members {
        let (id, addr, name) = (Hex(*id), &member.addr, now.named(*id));
        let text = match before.members.get(&member.id) {
            None => format!("added member {id} [{addr}]"),
            Some(old) if old.role == Role::Learner && member.role == Role::Voter => {
                format!("promoted member {id}: it has a vote{name}")
            }
            Some(old) if old.addr != *addr => format!("updated member {id} to [{addr}]{name}"),
            Some(_) => continue,
        };
        lines.push(Line::Info(text));
    }
    for id in before.members.keys().filter(|id| !now.members.contains_key(id)) {
        lines.push(Line::Info(format!("removed member {}", before.label(*id))));
    }
}

fn of_peers(before: &ClusterState, now: &ClusterState, lines: &mut Vec<Line>) {
    for id in now.silent.difference(&before.silent) {
        let text =
            format!("peer {} became inactive: it does not respond{}", Hex(*id), now.named(*id));
        // Every restart looks like this. Consensus warns of an outage that lasts.
        lines.push(if now.has_quorum() { Line::Info(text) } else { Line::Warning(text) });
    }
    let back = before.silent.difference(&now.silent);
    for id in back.filter(|id| now.members.contains_key(id)) {
        lines.push(Line::Info(format!("peer {} became active{}", Hex(*id), now.named(*id))));
    }
    match (before.has_quorum(), now.has_quorum()) {
        (true, false) => {
            let text = "lost the quorum: too few voters respond, so writes fail until more do";
            lines.push(Line::Error(text.to_owned()));
        }
        (false, true) => lines.push(Line::Info("the quorum is back".to_owned())),
        _ => {}
    }
}

impl ClusterState {
    fn label(&self, id: MemberId) -> String {
        self.members.get(&id).map_or_else(|| Hex(id).to_string(), ClusterMember::label)
    }

    /// The end of a line in etcd's wording, which has no place for a name.
    fn named(&self, id: MemberId) -> String {
        let named = self.members.get(&id).filter(|member| !member.name.is_empty());
        named.map(|member| format!(" ({} is {})", Hex(id), member.name)).unwrap_or_default()
    }

    /// Whether a majority of the voters responds, as far as this member knows.
    fn has_quorum(&self) -> bool {
        let voters = || self.members.values().filter(|member| member.role == Role::Voter);
        let silent = voters().filter(|voter| self.silent.contains(&voter.id)).count();
        silent == 0 || (voters().count() - silent) * 2 > voters().count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Term;

    const OWN: MemberId = MemberId(0xa);

    fn three() -> ClusterState {
        let voter = |id| (MemberId(id), ClusterMember::new(MemberId(id), "m", Role::Voter));
        ClusterState { members: [0xa, 0xb, 0xc].map(voter).into(), ..ClusterState::default() }
    }

    fn led(leader: Option<u64>, term: u64) -> ClusterState {
        let leader = leader.map(MemberId);
        let leadership = Leadership { term: Term(term), leader, ..Leadership::default() };
        ClusterState { leadership, ..three() }
    }

    fn logged(before: &ClusterState, now: &ClusterState) -> String {
        let text = |line| match line {
            Line::Info(text) => format!("I {text}"),
            Line::Warning(text) => format!("W {text}"),
            Line::Error(text) => format!("E {text}"),
        };
        changes(OWN, before, now).into_iter().map(text).collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn leader_changes_are_logged_with_etcds_messages() {
        let (none, b, c) = (led(None, 2), led(Some(0xb), 2), led(Some(0xc), 3));
        assert_eq!(logged(&none, &b), "I raft.node: a elected leader b at term 2");
        assert_eq!(logged(&b, &b), "");
        assert_eq!(logged(&b, &none), "W raft.node: a lost leader b at term 2");
        let starting = ClusterState { is_starting: true, ..none.clone() };
        assert_eq!(logged(&b, &starting), "I raft.node: a lost leader b at term 2");
        assert_eq!(logged(&b, &led(None, 3)), "I raft.node: a lost leader b at term 3");
        assert_eq!(logged(&b, &c), "I raft.node: a changed leader from b to c at term 3");
        let again = led(Some(0xb), 4);
        assert_eq!(logged(&b, &again), "I raft.node: a elected leader b at term 4");
    }

    #[test]
    fn membership_changes_are_logged() {
        let three = three();
        let mut four = three.clone();
        let learner = ClusterMember::new(MemberId(0xd), "d:1", Role::Learner);
        four.members.insert(learner.id, learner.clone());
        assert_eq!(
            logged(&ClusterState::default(), &four),
            "",
            "what is there at the start is no change"
        );
        assert_eq!(logged(&three, &four), "I added member d [d:1]");
        assert_eq!(logged(&four, &three), "I removed member d");
        let mut votes = four.clone();
        votes.members.insert(learner.id, ClusterMember { role: Role::Voter, ..learner.clone() });
        assert_eq!(logged(&four, &votes), "I promoted member d: it has a vote");
        let mut moved = four.clone();
        moved.members.insert(learner.id, ClusterMember { addr: "d:2".into(), ..learner });
        assert_eq!(logged(&four, &moved), "I updated member d to [d:2]");
    }

    #[test]
    fn unreachable_members_and_their_effect_on_quorum_are_logged() {
        let without = |ids: &[u64]| ClusterState {
            silent: ids.iter().map(|id| MemberId(*id)).collect(),
            ..led(Some(0xa), 2)
        };
        let (all, two, one) = (without(&[]), without(&[0xb]), without(&[0xb, 0xc]));
        assert_eq!(logged(&all, &two), "I peer b became inactive: it does not respond");
        let lost = logged(&two, &one);
        assert!(lost.starts_with("W peer c became inactive") && lost.contains("E lost the quorum"));
        assert_eq!(logged(&one, &two), "I peer c became active; I the quorum is back");
        let deposed = logged(&one, &led(Some(0xb), 3));
        assert!(!deposed.contains("peer"), "others know better: {deposed}");
    }

    #[test]
    fn members_are_named_once_they_have_published_a_name() {
        let mut all = led(Some(0xa), 2);
        for (member, name) in all.members.values_mut().zip(["north", "east", "west"]) {
            member.name = name.to_owned();
        }
        let mut without = ClusterState { silent: [MemberId(0xb)].into(), ..all.clone() };
        assert_eq!(
            logged(&all, &without),
            "I peer b became inactive: it does not respond (b is east)"
        );
        without.leadership.failed = Some("its disk broke".to_owned());
        let failed = logged(&all, &without);
        assert!(failed.starts_with("E member a (north) no longer takes part"), "{failed}");
    }

    #[test]
    fn alarms_are_logged() {
        let alarm = Alarm { member: OWN, kind: AlarmKind::NoSpace };
        let full = ClusterState { alarms: [alarm].into(), ..three() };
        assert_eq!(logged(&three(), &full), "W alarm NOSPACE raised by member a");
        assert_eq!(logged(&full, &three()), "I alarm NOSPACE of member a disarmed");
    }
}
