//! `soak`: puts of 4 KiB for minutes. A server may postpone work such as merging, compaction and
//! writing back, but has to catch up while more requests arrive.

use super::bench::{Bench, KEYS};
use super::phase::Phases;
use super::table::Floor;
use super::wire::{Call, Method, Put, Requests};
use crate::Outcome;
use crate::usage::resident_mib;
use quorate_seams::{Monotonic, SharedClock};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const CLIENTS: usize = 256;
const VALUE: usize = 4096;
/// The initial phase, in which servers can postpone work.
const INITIAL_PHASE: Duration = Duration::from_secs(40);
/// The history is compacted every minute, and only the disk limits its size.
const FLAGS: [&str; 6] = [
    "--quota-backend-bytes",
    "100000000000",
    "--auto-compaction-mode",
    "periodic",
    "--auto-compaction-retention",
    "1m",
];

/// The times at which clients received responses.
struct Answers {
    clock: SharedClock,
    began: Monotonic,
    /// Microseconds since the start: of the last response, and the longest gap between two.
    last: AtomicU64,
    longest: AtomicU64,
    /// Duration of the initial phase, and the number of responses in it.
    beginning: Duration,
    early: AtomicU64,
}

impl Answers {
    fn new(clock: &SharedClock, beginning: Duration) -> Self {
        Self {
            clock: SharedClock::clone(clock),
            began: clock.now(),
            last: AtomicU64::default(),
            longest: AtomicU64::default(),
            beginning,
            early: AtomicU64::default(),
        }
    }

    fn note(&self) {
        let since = self.clock.now() - self.began;
        let now = u64::try_from(since.as_micros()).unwrap_or(u64::MAX);
        let last = self.last.swap(now, Ordering::Relaxed);
        self.longest.fetch_max(now.saturating_sub(last), Ordering::Relaxed);
        self.early.fetch_add(u64::from(since < self.beginning), Ordering::Relaxed);
    }
}

/// The puts of a connection. Each client sends the next one after the response to the previous one.
struct Puts {
    put: Put,
    answers: Arc<Answers>,
}

impl Requests for Puts {
    fn next(&mut self, _: usize, message: &mut Vec<u8>) -> Call {
        self.answers.note();
        let key = self.put.random() % KEYS;
        message.extend_from_slice(self.put.message(key));
        Call { method: Method::Put, class: 0 }
    }
}

#[allow(clippy::cast_precision_loss, reason = "figures to print")]
pub(crate) async fn run(bench: &mut Bench) -> Outcome<()> {
    let whole = bench.options.duration(60, 600);
    let beginning = INITIAL_PHASE.min(whole / 3);
    let figure = format!("put of 4 KiB, gRPC, {CLIENTS} clients, 1 member, {} s", whole.as_secs());
    for program in bench.programs.clone() {
        bench.say(&format!("{figure}: {}", program.name));
        let side = bench.side_with(&program, 1, &FLAGS).await?;
        let answers = Arc::new(Answers::new(&bench.clock, beginning));
        let mut drive = bench.drive(CLIENTS);
        drive.phases = Phases { warm: beginning, measured: whole - beginning };
        let puts = |connection: usize| Puts {
            put: Put::of(connection as u64 + 1, VALUE),
            answers: Arc::clone(&answers),
        };
        let sample = drive.run(&side.servers, side.leader, &bench.clock, puts).await?;
        let early = answers.early.load(Ordering::Relaxed) as f64 / beginning.as_secs_f64();
        let longest = answers.longest.load(Ordering::Relaxed) as f64 / 1e3;
        let rate = [Floor::TimesAtLeast(&[("3.", 1.5)])];
        bench.add(format!("{figure}: rate at first"), "/s", &[], &side.name, early);
        bench.add_sample(&figure, &side, &sample, &rate, &[]);
        let gap = format!("{figure}: longest time without an answer");
        bench.add(gap, "ms", &[Floor::AtMost(500.0)], &side.name, longest);
        let memory = resident_mib(&side.servers.pids())?;
        bench.add(format!("{figure}: RSS after"), "MiB", &[], &side.name, memory);
    }
    Ok(())
}
