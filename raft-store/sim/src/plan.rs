//! The plan of a run: sizes, durations and kinds of faults, all determined by the seed.

use quorate_raft::Timing;
use quorate_seams::{Choice, Random, SeededRandom};
use quorate_sim_hosts::{Distances, pick};
use std::time::Duration;

/// The kinds of faults in a run. Each is enabled independently, so that there are runs with rare combinations and runs
/// with a single kind.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Faults {
    pub(crate) partition: bool,
    pub(crate) loss: bool,
    pub(crate) delay: bool,
    pub(crate) duplicate: bool,
    pub(crate) crash: bool,
    pub(crate) power: bool,
    pub(crate) pause: bool,
    pub(crate) slow_disk: bool,
    pub(crate) sync_error: bool,
    pub(crate) full_disk: bool,
    pub(crate) rot: bool,
    /// Whole blocks of a log become zeros or garbage.
    pub(crate) bad_block: bool,
    pub(crate) skew: bool,
    pub(crate) transfer: bool,
    pub(crate) restart: bool,
    /// Members are added, removed and moved.
    pub(crate) members: bool,
    /// Disks are replaced by empty ones.
    pub(crate) wipe: bool,
    /// Disks are restored from older copies.
    pub(crate) rollback: bool,
    /// Connections are reset during transfers.
    pub(crate) reset: bool,
    /// The operator gives up on membership changes early, and repeats them at once.
    pub(crate) haste: bool,
    pub(crate) stalled_disk: bool,
    /// A member takes no calls, makes none, or loses one link.
    pub(crate) one_way: bool,
    pub(crate) large_packets: bool,
    /// Wall clocks are wrong by days.
    pub(crate) wrong_clock: bool,
    pub(crate) overload: bool,
}

/// All parameters of a run.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) members: u64,
    /// `None` if the members are in one rack.
    pub(crate) distances: Option<Distances>,
    /// How long faults are injected.
    pub(crate) chaos: Duration,
    pub(crate) clients: u64,
    pub(crate) keys: u64,
    /// Whether plain puts are commands of a state machine.
    pub(crate) has_commands: bool,
    /// The longest pause between two requests of a client while all clients are busy.
    pub(crate) think: Duration,
    pub(crate) watchers: u64,
    pub(crate) lease_holders: u64,
    pub(crate) timing: Timing,
    pub(crate) request_timeout: Duration,
    pub(crate) segment_bytes: u64,
    pub(crate) cache_bytes: usize,
    pub(crate) snapshot_after: u64,
    pub(crate) keep_entries: u64,
    pub(crate) ring_events: usize,
    pub(crate) compaction_step: usize,
    pub(crate) compact_every: Duration,
    pub(crate) choice: Choice,
    pub(crate) slack: Duration,
    pub(crate) faults: Faults,
    /// Mean time between two faults.
    pub(crate) fault_gap: Duration,
}

/// How long clients stay busy or quiet before this is decided again; also the longest pause of a quiet client.
const PHASE: Duration = Duration::from_millis(250);

impl Plan {
    /// The plan of a seed.
    pub(crate) fn of(seed: u64) -> Self {
        let random = SeededRandom::new(seed ^ 0x706c_616e);
        let random = &random;
        let ms = Duration::from_millis;
        let several = pick(random, &[3, 3, 3, 3, 3, 3, 3, 5, 5, 7]);
        // From a separate generator, like the newer kinds of faults.
        let alone = SeededRandom::new(seed ^ 0x736f_6c6f).below(10) == 0;
        let members = if alone { 1 } else { several };
        let mut plan = Self {
            seed,
            has_commands: SeededRandom::new(seed ^ 0x636d_6473).below(100) < 40,
            members,
            distances: None,
            chaos: ms(7000),
            clients: 3 + random.below(4),
            keys: pick(random, &[2, 3, 5, 8]),
            think: ms(pick(random, &[8, 15, 40])),
            watchers: 1 + random.below(3),
            lease_holders: 1 + random.below(2),
            timing: Timing::fast(),
            request_timeout: ms(pick(random, &[400, 1200])),
            segment_bytes: pick(random, &[4096, 8192, 65536]),
            cache_bytes: pick(random, &[0, 1024, 1 << 20]),
            snapshot_after: pick(random, &[8, 25, 100, 5000]),
            keep_entries: pick(random, &[1, 4, 20, 160]),
            ring_events: pick(random, &[4, 64, 16 * 1024]),
            compaction_step: pick(random, &[1, 16, 1024]),
            compact_every: ms(pick(random, &[150, 700, 4000])),
            choice: pick(random, &[Choice::Any, Choice::Any, Choice::Fifo, Choice::Lifo]),
            slack: Duration::from_micros(pick(random, &[1, 300, 3000])),
            faults: Self::faults(random, seed),
            fault_gap: ms(pick(random, &[120, 300, 900])),
        };
        if seed % 4 == 3 {
            plan.spread_out(random);
        }
        plan
    }

    /// Moves the members far apart. They get the default timing of `quorate-etcd` or of a server: nobody tunes it.
    fn spread_out(&mut self, random: &dyn Random) {
        let ms = Duration::from_millis;
        let server = Timing { election_min: ms(400), election_max: ms(900), ..Timing::default() };
        self.distances = Some(Distances::of(self.seed));
        self.timing = pick(random, &[server, Timing::default()]);
        self.request_timeout = self.timing.request_timeout();
        self.chaos *= 3;
        self.fault_gap = self.stretch(self.fault_gap);
        self.faults.rollback |= random.below(3) == 0;
    }

    /// What corresponds in this run to a time in a rack, where elections are that much quicker.
    pub(crate) fn stretch(&self, time: Duration) -> Duration {
        if self.distances.is_some() { time * 6 } else { time }
    }

    /// The longest pause of a client before its next request. For a quarter of the time all clients are busy; otherwise
    /// most requests find the store idle.
    pub(crate) fn pause(&self, now: Duration) -> Duration {
        let spell = u64::try_from(now.as_millis() / PHASE.as_millis()).unwrap_or(0);
        let is_busy = SeededRandom::new(self.seed ^ (spell << 32)).below(4) == 0;
        if is_busy { self.think } else { PHASE }
    }

    fn faults(random: &dyn Random, seed: u64) -> Faults {
        // These kinds of faults were added later. They have separate generators, so that the rest of existing plans did
        // not change.
        let apart = SeededRandom::new(seed ^ 0x6d65_6d62);
        let last = SeededRandom::new(seed ^ 0x7365_7462);
        let operator = SeededRandom::new(seed ^ 0x6f70_6572);
        let partial = SeededRandom::new(seed ^ 0x6861_6c66);
        let quiet = random.below(20) == 0;
        let on = |percent| !quiet && random.below(100) < percent;
        Faults {
            partition: on(50),
            loss: on(30),
            delay: on(35),
            duplicate: on(40),
            crash: on(60),
            power: on(40),
            pause: on(40),
            slow_disk: on(30),
            sync_error: on(25),
            full_disk: on(20),
            rot: on(15),
            bad_block: !quiet && SeededRandom::new(seed ^ 0x626c_6f63).below(100) < 30,
            skew: on(40),
            transfer: on(25),
            restart: on(20),
            members: !quiet && apart.below(100) < 35,
            wipe: !quiet && apart.below(100) < 25,
            rollback: !quiet && last.below(100) < 15,
            reset: !quiet && last.below(100) < 50,
            haste: operator.below(100) < 30,
            stalled_disk: !quiet && partial.below(100) < 25,
            one_way: !quiet && partial.below(100) < 25,
            large_packets: !quiet && partial.below(100) < 25,
            wrong_clock: !quiet && partial.below(100) < 25,
            overload: !quiet && partial.below(100) < 15,
        }
    }
}
