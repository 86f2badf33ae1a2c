//! Feeds a function with the committed corpus of a target, with mutations of it, and with random
//! bytes.
//!
//! An ordinary test run uses
//! a few thousand inputs, which are the same each time. `QUORATE_FUZZ=30` runs for thirty seconds,
//! `QUORATE_FUZZ_INPUTS=10000000` for ten million inputs, and both together until one of the limits
//! is reached. These runs use a new seed unless `QUORATE_SEED` is set. If `QUORATE_FUZZ_TARGETS` is
//! set, targets that it does not list only get the committed corpus. An input that violates an
//! invariant is saved in `fuzz/artifacts`.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Maximum length of an input.
const MAX_INPUT_BYTES: usize = 1 << 16;
/// Number of violations after which a run stops.
const MAX_FAILURES: u64 = 10;
/// Interval between progress reports, and maximum time for one input.
const PERIOD: Duration = Duration::from_secs(60);

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../fuzz");

/// Runs a target. `words` are parts of its language that random bytes would hardly ever contain.
#[allow(clippy::disallowed_methods, reason = "real time is what the run is bounded by")]
pub fn feed(target: &str, rounds: u64, words: &[&str], run: impl Fn(&[u8])) {
    let files = fs::read_dir(format!("{FOLDER}/corpus/{target}")).expect("a corpus");
    let mut files: Vec<_> = files.map(|file| file.expect("an input").path()).collect();
    files.sort();
    let inputs: Vec<Vec<u8>> = files.iter().map(|file| fs::read(file).expect("an input")).collect();
    assert!(!inputs.is_empty(), "no corpus for {target}");
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let limit = number("QUORATE_FUZZ").map(Duration::from_secs);
    let asked = number("QUORATE_FUZZ_INPUTS").or(limit.map(|_| u64::MAX));
    let seed = number("QUORATE_SEED").unwrap_or_else(|| match asked {
        Some(_) => SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs(),
        None => 1,
    });
    let targets = std::env::var("QUORATE_FUZZ_TARGETS").ok();
    let is_picked = targets.is_none_or(|all| all.split_whitespace().any(|one| one == target));
    let rounds = if is_picked { asked.unwrap_or(rounds) } else { 0 };
    let (mut random, begin) = (Random(seed), Instant::now());
    let progress = Progress {
        target,
        seed,
        done: AtomicU64::new(0),
        broken: AtomicU64::new(0),
        input: Mutex::default(),
    };
    std::thread::scope(|scope| {
        // This is dropped when the target has finished.
        let (_running, ended) = channel::<()>();
        let progress = &progress;
        scope.spawn(move || progress.watch(&ended, begin));
        inputs.iter().for_each(|input| progress.run(input, &run));
        while progress.broken() < MAX_FAILURES
            && progress.done() < rounds
            && limit.is_none_or(|limit| begin.elapsed() < limit)
        {
            progress.run(&varied(&inputs, words, &mut random), &run);
        }
    });
    if is_picked {
        println!("{}, ended after {:.1?}", progress.so_far(begin), begin.elapsed());
    }
    assert_eq!(progress.broken(), 0, "{target}: number of failing inputs");
}

/// The progress of a target.
struct Progress<'a> {
    target: &'a str,
    seed: u64,
    done: AtomicU64,
    broken: AtomicU64,
    /// The current input.
    input: Mutex<Vec<u8>>,
}

impl Progress<'_> {
    fn done(&self) -> u64 {
        self.done.load(Ordering::Relaxed)
    }

    fn broken(&self) -> u64 {
        self.broken.load(Ordering::Relaxed)
    }

    /// Runs the function, and saves the input if it panics. The run continues, because other inputs
    /// may violate other invariants.
    fn run(&self, input: &[u8], run: &impl Fn(&[u8])) {
        let mut now = self.input.lock().expect("no panic while it is held");
        now.clear();
        now.extend_from_slice(input);
        drop(now);
        if catch_unwind(AssertUnwindSafe(|| run(input))).is_err() {
            keep(self.target, input);
            self.broken.fetch_add(1, Ordering::Relaxed);
        }
        self.done.fetch_add(1, Ordering::Relaxed);
    }

    /// Reports the progress until the target has finished. If an input takes too long, it aborts
    /// the whole program, because there is no other way to stop it.
    fn watch(&self, ended: &Receiver<()>, begin: Instant) {
        let mut before = u64::MAX;
        while ended.recv_timeout(PERIOD) == Err(RecvTimeoutError::Timeout) {
            if self.done() == before {
                keep(self.target, &self.input.lock().expect("no panic while it is held"));
                println!("the input has taken more than {PERIOD:?}");
                std::process::abort();
            }
            before = self.done();
            println!("{}", self.so_far(begin));
        }
    }

    /// The progress in the format that `fuzz/run` evaluates.
    fn so_far(&self, begin: Instant) -> String {
        let each = begin.elapsed().as_nanos() / u128::from(self.done().max(1));
        format!("{}: {} inputs, {each} ns each, seed {}", self.target, self.done(), self.seed)
    }
}

/// Saves an input that violates an invariant, and prints its path.
fn keep(target: &str, input: &[u8]) {
    let sum = input.iter().fold(0_u32, |sum, byte| sum.rotate_left(5) ^ u32::from(*byte));
    let file = Path::new(FOLDER).join("artifacts").join(target).join(format!("{sum:08x}"));
    let written = file.parent().map_or(Ok(()), fs::create_dir_all);
    let written = written.and_then(|()| fs::write(&file, input));
    let saved = written.map_or_else(|error| format!("not saved: {error}"), |()| "saved".to_owned());
    println!("failing input: {} ({saved})", file.display());
    println!("{}", input.escape_ascii());
}

/// A mutation of a random input, or random bytes.
fn varied(inputs: &[Vec<u8>], words: &[&str], random: &mut Random) -> Vec<u8> {
    let mut input = inputs[random.below(inputs.len())].clone();
    if random.below(16) == 0 {
        input = vec![0; random.below(300)];
        input.iter_mut().for_each(|byte| *byte = random.byte());
    }
    for _ in 0..=random.below(6) {
        let at = random.below(input.len() + 1);
        let end = at + random.below((input.len() - at).min(32) + 1);
        let other = &inputs[random.below(inputs.len())];
        match random.below(9) {
            0 | 1 if at < input.len() => input[at] = random.byte(),
            2 if at < input.len() => input[at] ^= 1 << random.below(8),
            3 => drop(input.drain(at..end)),
            4 => {
                let again = input[at..end].repeat(1 + random.below(8));
                drop(input.splice(at..at, again));
            }
            5 => {
                input.truncate(at);
                input.extend_from_slice(&other[random.below(other.len() + 1)..]);
            }
            _ if words.is_empty() => input.insert(at, random.byte()),
            _ => {
                let word = words[random.below(words.len())];
                drop(input.splice(at..end, word.bytes()));
            }
        }
        input.truncate(MAX_INPUT_BYTES);
    }
    input
}

/// The random number generator SplitMix64.
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn byte(&mut self) -> u8 {
        self.next().to_le_bytes()[0]
    }

    /// A number below the bound, which must not be zero.
    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.next() % (bound as u64)).unwrap_or(0)
    }
}
