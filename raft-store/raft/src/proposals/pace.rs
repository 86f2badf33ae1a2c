//! Decides when the next entry is proposed and how many of the queued commands it takes. Pure.
//!
//! An entry has to reach the disks of a majority and then be applied; after that, its callers send
//! new commands. These three steps should overlap, each with a different entry. So while applying
//! all commands would take longer than committing them, an entry takes half of the commands in
//! flight; otherwise it takes all queued ones. Many commands are applied in two stages, see
//! [`crate::node::applier`]: then an entry takes a third, so that each stage has one. An entry that is
//! still on its way to disk delays the next one briefly: the commands that arrive meanwhile would
//! have to wait for that disk anyway, and share its next write. Between distant members, the
//! entries are spread over the round trip, so that no command waits for a commit before it starts.

use quorate_seams::Monotonic;
use std::collections::BTreeMap;
use std::time::Duration;

/// Limit of committed entries that are not applied yet: one that is being applied and one behind
/// it. One more while entries are applied in two stages.
const MAX_UNAPPLIED: usize = 2;
/// Limit of entries in flight to the disks of a majority, for clusters where commits take long.
const MAX_UNCOMMITTED: usize = 16;
/// How long an entry that is on its way to disk delays the next one.
const ENTRY_SPACING: Duration = Duration::from_millis(1);
/// Entries in one round trip to distant members.
const ENTRIES_PER_TRIP: u16 = 64;
/// Fewer commands are not worth splitting into two entries.
const MIN_SPLIT_COMMANDS: usize = 16;
/// From this many commands on, an entry is worth applying in two stages.
const TWO_STAGE_COMMANDS: usize = 40;
/// An entry takes no more commands than are applied in this time: those in it can no longer be refused
/// or passed.
const MAX_APPLY_TIME: Duration = Duration::from_millis(100);
/// However few its commands are, an entry is applied within this part of their time limit. Otherwise
/// they would all time out behind the entries before it.
pub(super) const ENTRIES_PER_TIME_LIMIT: u32 = 6;

#[derive(Debug, Default)]
pub(crate) struct Pace {
    under_way: BTreeMap<u64, InFlight>,
    last_number: u64,
    /// When the last entry was proposed, and when the last one was applied.
    proposed: Monotonic,
    applied: Monotonic,
    /// Number of commands in the last applied entry.
    last_commands: usize,
    /// The longest recent time to apply one command. It halves
    /// with each quicker entry: one that is answered together with the one before seems to take no time.
    slowest_takes: Duration,
    /// Moving average of the time from proposing an entry to its commit.
    commit_takes: Duration,
    /// Moving average of the time to apply one command.
    apply_takes: Duration,
    /// How long the last entry delays the next one, if the members are distant.
    spacing: Option<Duration>,
}

/// An entry that was proposed and has not been applied.
#[derive(Debug)]
struct InFlight {
    commands: usize,
    /// When it was proposed, or committed if it has been.
    since: Monotonic,
    committed: bool,
}

/// When the next entry may be proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Now,
    /// At this time, or earlier if an entry is committed or applied.
    At(Monotonic),
    /// Once an entry is committed or applied.
    Later,
}

impl Pace {
    pub(crate) fn next(&self, now: Monotonic) -> Next {
        let committed = self.under_way.values().filter(|entry| entry.committed).count();
        let committing = self.under_way.len() - committed;
        let stages = usize::from(self.last_commands >= TWO_STAGE_COMMANDS);
        let travelling = self.spacing.map_or(0, |_| usize::from(ENTRIES_PER_TRIP));
        if committed >= MAX_UNAPPLIED + stages || committing >= MAX_UNCOMMITTED + travelling {
            return Next::Later;
        }
        let at = self.proposed + self.spacing.unwrap_or_default().max(ENTRY_SPACING);
        if committing == 0 || now >= at {
            return Next::Now;
        }
        // The entry is usually committed by then, and setting a timer would wake another thread.
        // Commands that arrive meanwhile would share the delay anyway.
        let soon = !self.commit_takes.is_zero() && self.commit_takes < ENTRY_SPACING;
        if soon { Next::Later } else { Next::At(at) }
    }

    /// The maximum number of commands in the next entry, given how many are queued.
    pub(crate) fn share(&self, waiting: usize) -> usize {
        let all = waiting + self.commands_under_way();
        let applying = self.apply_takes * u32::try_from(all).unwrap_or(u32::MAX);
        if applying <= self.commit_takes {
            return all;
        }
        let third = all.div_ceil(3);
        let share = if third >= TWO_STAGE_COMMANDS { third } else { all.div_ceil(2) };
        let in_time = MAX_APPLY_TIME.as_nanos() / self.apply_takes.as_nanos().max(1);
        share.min(usize::try_from(in_time).unwrap_or(usize::MAX)).max(MIN_SPLIT_COMMANDS)
    }

    /// The most commands of the next entry, if they have this time limit and are as slow as of late.
    pub(crate) fn most_in_time(&self, time_limit: Duration) -> usize {
        let time = time_limit / ENTRIES_PER_TIME_LIMIT;
        let most = time.as_nanos() / self.slowest_takes.as_nanos().max(1);
        usize::try_from(most).unwrap_or(usize::MAX)
    }

    /// Whether the commands under way already take as long as two entries may. While commits are slow,
    /// the limits on the number of entries would let more through than can be applied in time.
    pub(crate) fn is_saturated(&self, time_limit: Duration) -> bool {
        self.commands_under_way() / 2 >= self.most_in_time(time_limit).max(1)
    }

    fn commands_under_way(&self) -> usize {
        self.under_way.values().map(|entry| entry.commands).sum()
    }

    /// Whether several callers were answered together and are likely to send more soon.
    pub(crate) fn expects_more(&self) -> bool {
        self.last_commands > 1
    }

    /// Records that an entry is proposed; returns its number.
    pub(crate) fn propose(&mut self, commands: usize, now: Monotonic) -> u64 {
        self.last_number += 1;
        self.proposed = now;
        let entry = InFlight { commands, since: now, committed: false };
        self.under_way.insert(self.last_number, entry);
        self.last_number
    }

    /// Records the round trip that the last entry has before it, if the members are distant.
    pub(crate) fn travel(&mut self, distance: Option<Duration>) {
        self.spacing = distance.map(|trip| trip / u32::from(ENTRIES_PER_TRIP));
    }

    /// Records that an entry is committed, or never will be.
    pub(crate) fn commit(&mut self, number: u64, now: Monotonic) {
        if let Some(entry) = self.under_way.get_mut(&number) {
            self.commit_takes = smooth(self.commit_takes, now - entry.since);
            (entry.since, entry.committed) = (now, true);
        }
    }

    /// Records that an entry is applied, or that nobody waits for it any more.
    pub(crate) fn apply(&mut self, number: u64, now: Monotonic) {
        let Some(entry) = self.under_way.remove(&number).filter(|entry| entry.committed) else {
            return;
        };
        // Before that, it was waiting for the previous entry.
        let took = now - entry.since.max(self.applied);
        let commands = u32::try_from(entry.commands.max(1)).unwrap_or(u32::MAX);
        if entry.commands >= MIN_SPLIT_COMMANDS {
            self.apply_takes = smooth(self.apply_takes, took / commands);
        }
        self.slowest_takes = (took / commands).max(self.slowest_takes / 2);
        (self.applied, self.last_commands) = (now, entry.commands);
    }
}

/// The moving average of durations, with a new measurement.
fn smooth(before: Duration, now: Duration) -> Duration {
    if before.is_zero() { now } else { (before * 3 + now) / 4 }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(micros: u64) -> Monotonic {
        Monotonic(Duration::from_micros(micros))
    }

    /// Proposes, commits and applies an entry at these times.
    fn pass(pace: &mut Pace, commands: usize, [proposed, committed, applied]: [u64; 3]) {
        let number = pace.propose(commands, at(proposed));
        pace.commit(number, at(committed));
        pace.apply(number, at(applied));
    }

    #[test]
    fn an_entry_on_its_way_to_disk_holds_the_next_one_up_for_a_moment() {
        let mut pace = Pace::default();
        assert_eq!(pace.next(at(5)), Next::Now);
        let first = pace.propose(1, at(5));
        assert_eq!(pace.next(at(6)), Next::At(at(1005)));
        assert_eq!(pace.next(at(1005)), Next::Now, "the disk is slow, or the others are far away");
        pace.commit(first, at(200));
        assert_eq!(pace.next(at(200)), Next::Now, "it is being applied");
        let second = pace.propose(1, at(200));
        pace.commit(second, at(300));
        assert_eq!(pace.next(at(5000)), Next::Later, "applying is behind");
        pace.apply(first, at(5000));
        assert_eq!(pace.next(at(5000)), Next::Now);
        let more: Vec<_> = (0..MAX_UNCOMMITTED).map(|_| pace.propose(1, at(6000))).collect();
        assert_eq!(pace.next(at(9000)), Next::Later);
        // Nobody waits for it any more.
        pace.apply(more[0], at(9000));
        assert_eq!(pace.next(at(9000)), Next::Now);
    }

    #[test]
    fn no_timer_is_set_for_an_entry_that_is_about_to_be_committed() {
        for (takes, next) in [(300, Next::Later), (3000, Next::At(at(10_000)))] {
            let mut pace = Pace::default();
            pass(&mut pace, 1, [0, takes, takes + 100]);
            let late = pace.propose(1, at(9000));
            assert_eq!(pace.next(at(9100)), next, "{takes} µs");
            assert_eq!(pace.next(at(10_000)), Next::Now, "{takes} µs");
            pace.apply(late, at(9200));
            assert_eq!(pace.next(at(9200)), Next::Now, "nobody waits for it any more");
        }
    }

    #[test]
    fn entries_share_the_commands_if_applying_them_takes_longer_than_writing_them() {
        let mut pace = Pace::default();
        assert_eq!(pace.share(200), 200, "nothing is known yet");
        // 6 µs for each command.
        pass(&mut pace, 100, [0, 300, 900]);
        assert_eq!(pace.share(100), 50);
        assert_eq!(pace.share(210), 70, "one is computed while another one is written");
        assert_eq!(pace.share(20), 20, "all are applied before the next one is written");
        pace.propose(50, at(1000));
        assert_eq!(pace.share(50), 50, "those under way count");
        let mut slow = Pace::default();
        pass(&mut slow, 100, [0, 9000, 9600]);
        assert_eq!(slow.share(200), 200);
    }

    #[test]
    fn an_entry_takes_few_commands_if_they_are_slow() {
        let mut pace = Pace::default();
        // 2 ms for each command.
        pass(&mut pace, 100, [0, 300, 200_300]);
        assert_eq!(pace.share(3000), 50);
    }

    #[test]
    fn very_slow_commands_limit_the_next_entries() {
        let time_limit = Duration::from_secs(6);
        let mut pace = Pace::default();
        assert!(pace.most_in_time(time_limit) > 1_000_000, "nothing is known yet");
        pass(&mut pace, 1, [0, 300, 200_300]);
        assert_eq!(pace.most_in_time(time_limit), 5);
        pass(&mut pace, 5, [300_000, 300_300, 300_800]);
        assert_eq!(pace.most_in_time(time_limit), 10, "one quick entry proves little");
    }

    #[test]
    fn very_slow_commands_limit_the_entries_that_wait_for_their_commit() {
        let time_limit = Duration::from_secs(6);
        let mut pace = Pace::default();
        pass(&mut pace, 1, [0, 300, 200_300]);
        pace.propose(5, at(300_000));
        assert!(!pace.is_saturated(time_limit));
        pace.propose(5, at(301_000));
        assert!(pace.is_saturated(time_limit));
    }

    #[test]
    fn large_entries_may_be_one_more() {
        for (commands, next) in
            [(TWO_STAGE_COMMANDS - 1, Next::Later), (TWO_STAGE_COMMANDS, Next::Now)]
        {
            let mut pace = Pace::default();
            pass(&mut pace, commands, [0, 100, 200]);
            for _ in 0..MAX_UNAPPLIED {
                let number = pace.propose(commands, at(300));
                pace.commit(number, at(400));
            }
            assert_eq!(pace.next(at(5000)), next, "{commands} commands");
        }
    }

    #[test]
    fn callers_come_back_together_if_they_were_answered_together() {
        let mut pace = Pace::default();
        assert!(!pace.expects_more());
        pass(&mut pace, 7, [0, 1, 2]);
        assert!(pace.expects_more());
        pass(&mut pace, 1, [3, 4, 5]);
        assert!(!pace.expects_more());
    }
}
