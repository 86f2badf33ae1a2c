//! Decides whether a leader has to give way, without a clock or any I/O.

use crate::fitness::Report;
use crate::fitness::wait::SLOWER;
use crate::linearizer::is_quorum;
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

/// How long one command may run. Only another leader can show whether it is slow or this process is stuck.
const COMMAND_LIMIT: Duration = Duration::from_secs(30);

/// What the leader knows at one moment.
#[derive(Clone, Debug)]
pub(super) struct Situation {
    /// Its waits are those that go on now.
    pub leader: Voter,
    /// For how long it has been running the same commands.
    pub command_wait: Duration,
    /// The other voters that answer its heartbeats.
    pub followers: Vec<Voter>,
    /// The sets of voters of which a majority is needed.
    pub configs: Vec<BTreeSet<u64>>,
    pub patience: Duration,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Voter {
    pub id: u64,
    pub report: Report,
    /// The last entry that it is known to have.
    pub matched: Option<u64>,
    /// Whether it leaves the leader's entries unanswered.
    pub is_stalled: bool,
    /// Whether it lacks committed entries, as far as the leader knows.
    pub is_behind: bool,
}

/// Why a leader gives way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    Unreachable,
    Undelivered,
    Log,
    State,
    Command,
    Clock,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Verdict {
    pub cause: Cause,
    /// The best successor.
    pub heir: u64,
    /// The successor with the longest log, which wins an election even if the leader can send no more entries.
    pub longest_log: u64,
}

impl Situation {
    pub(super) fn judge(&self) -> Option<Verdict> {
        use Cause::{Clock, Command, Log, State, Undelivered, Unreachable};
        let causes = [Unreachable, Undelivered, Log, State, Command, Clock];
        causes.into_iter().filter(|it| self.suffers(*it)).find_map(|cause| {
            let heirs = self.followers.iter().filter(|it| self.would_do_better(it, cause));
            let heir = heirs.clone().max_by_key(|it| (it.preference(), it.matched))?.id;
            let longest_log = heirs.max_by_key(|it| (it.matched, it.preference()))?.id;
            Some(Verdict { cause, heir, longest_log })
        })
    }

    fn suffers(&self, cause: Cause) -> bool {
        let Voter { id, report, .. } = &self.leader;
        // A majority that does not even answer is a matter for `check_quorum`.
        let lacks_quorum = |supports: &dyn Fn(&Voter) -> bool| {
            self.has_quorum(*id, |_| true) && !self.has_quorum(*id, supports)
        };
        match cause {
            Cause::Unreachable => lacks_quorum(&|it| !it.report.unreachable.contains(id)),
            // A follower that waits for its own disk has got the entries.
            Cause::Undelivered => {
                lacks_quorum(&|it| !it.is_stalled || it.report.log_wait >= self.patience / SLOWER)
            }
            // Meanwhile the followers' disks make the majority, so there is no hurry.
            Cause::Log => report.log_wait >= 2 * self.patience,
            Cause::State => report.state_wait >= 4 * self.patience,
            Cause::Command => self.command_wait >= COMMAND_LIMIT,
            Cause::Clock => report.is_clock_off,
        }
    }

    /// Whether a follower is free of the leader's fault, and would have a majority that it can work with.
    fn would_do_better(&self, heir: &Voter, cause: Cause) -> bool {
        let leader = &self.leader.report;
        let is_sound = |voter: &Voter| match cause {
            Cause::Log => SLOWER * voter.report.log_wait <= leader.log_wait,
            Cause::State => SLOWER * voter.report.state_wait <= leader.state_wait,
            Cause::Unreachable | Cause::Undelivered => voter.id != self.leader.id,
            Cause::Command | Cause::Clock => true,
        };
        let is_eligible = match cause {
            // An heir that is behind would lose the election, and a leader with a wrong clock is better than none.
            Cause::Clock => !heir.report.is_clock_off && !heir.is_behind,
            // Once all have tried, the command is slow, and the last one runs it to its end.
            Cause::Command => !heir.report.stands_aside,
            _ => is_sound(heir),
        };
        is_eligible && self.has_quorum(heir.id, |it| is_sound(it) && it.is_linked_with(heir))
    }

    /// Whether a voter and those that support it are a majority.
    fn has_quorum(&self, voter: u64, supports: impl Fn(&Voter) -> bool) -> bool {
        let all = self.followers.iter().chain([&self.leader]);
        let supporters = all.filter(|it| it.id == voter || supports(it)).map(|it| it.id).collect();
        is_quorum(&supporters, &self.configs)
    }
}

impl Voter {
    fn is_linked_with(&self, other: &Self) -> bool {
        !self.report.unreachable.contains(&other.id) && !other.report.unreachable.contains(&self.id)
    }

    fn preference(&self) -> (bool, bool) {
        (!self.report.is_clock_off, !self.report.stands_aside)
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unreachable => {
                "too few voters can call it: check its firewall, and the MTU of its network"
            }
            Self::Undelivered => "its entries do not reach a majority, although its heartbeats do",
            Self::Log => "a write of its log does not return, while the others' do: check its disk",
            Self::State => "its state takes no writes, while the others' do: check its disk",
            Self::Command => "a command does not return",
            Self::Clock => "its clock is far from those of the majority",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a voter, and the first one leads: `-` is down, `ok` healthy, and otherwise there are faults,
    /// joined by `+`. `no12` cannot call voters 1 and 2; `log9` has waited 9 s for its log.
    fn judge(words: &str) -> Option<(Cause, u64)> {
        let mut voters = Vec::new();
        let mut command_wait = Duration::ZERO;
        for (id, word) in (1..).zip(words.split(' ')).filter(|(_, word)| *word != "-") {
            let mut voter = Voter { id, matched: Some(100 - id), ..Voter::default() };
            for fault in word.split('+') {
                let name = fault.trim_end_matches(char::is_numeric);
                let digits = &fault[name.len()..];
                let wait = Duration::from_secs(digits.parse().unwrap_or(0));
                match name {
                    "no" => {
                        voter.report.unreachable =
                            digits.bytes().map(|it| (it - b'0').into()).collect();
                    }
                    "log" => voter.report.log_wait = wait,
                    "state" => voter.report.state_wait = wait,
                    "command" => command_wait = wait,
                    "clock" => voter.report.is_clock_off = true,
                    "aside" => voter.report.stands_aside = true,
                    "stalled" => voter.is_stalled = true,
                    "behind" => voter.is_behind = true,
                    other => assert_eq!(other, "ok"),
                }
            }
            voters.push(voter);
        }
        let configs = vec![(1..).zip(words.split(' ')).map(|(id, _)| id).collect()];
        let leader = voters.remove(0);
        let patience = Duration::from_secs(1);
        let situation = Situation { leader, command_wait, followers: voters, configs, patience };
        situation.judge().map(|it| (it.cause, it.heir))
    }

    #[test]
    fn a_leader_gives_way_to_one_that_would_do_better() {
        for (words, cause, heir) in [
            ("ok no1 no1", Cause::Unreachable, 2),
            ("no23 no1 no1", Cause::Unreachable, 2),
            ("ok no1+aside no1", Cause::Unreachable, 3),
            ("ok no1+aside no1+aside", Cause::Unreachable, 2),
            ("ok ok no1 no1 no1", Cause::Unreachable, 2),
            ("ok no1 no1 no1 -", Cause::Unreachable, 2),
            ("ok stalled stalled", Cause::Undelivered, 2),
            ("log2 ok ok", Cause::Log, 2),
            ("log20 log5 log1", Cause::Log, 2),
            ("log9 log9 ok ok ok", Cause::Log, 3),
            ("state4 ok ok", Cause::State, 2),
            ("command30 aside ok", Cause::Command, 3),
            ("clock clock ok", Cause::Clock, 3),
            ("clock - ok", Cause::Clock, 3),
        ] {
            assert_eq!(judge(words), Some((cause, heir)), "{words}");
        }
    }

    #[test]
    fn a_fault_that_no_other_leader_would_mend_deposes_nobody() {
        for words in [
            "ok ok ok",
            "log9",
            "ok no1",
            "ok no1 ok",
            "ok no1 -",
            "ok - -",
            "no23 no13 no12",
            "ok ok no1 no1 ok",
            "ok stalled ok",
            "log3 stalled+log3 stalled+log3",
            "ok stalled+log3 stalled+log3",
            "log1 ok ok",
            "log9 log3 log3",
            "log9 ok -",
            "log9 ok log9",
            "state9 state8 state8",
            "command29 ok ok",
            "command99 aside aside",
            "clock clock -",
            "clock clock behind",
        ] {
            assert_eq!(judge(words), None, "{words}");
        }
    }
}
