//! Randomness: the machine's entropy in production, a seed in tests and simulation.

use crate::sync::Mutex;
use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;

/// A source of random numbers.
pub trait Random: Send + Sync + fmt::Debug + 'static {
    /// The next 64 random bits.
    fn next_u64(&self) -> u64;

    /// The next 128 random bits.
    fn next_u128(&self) -> u128 {
        (u128::from(self.next_u64()) << 64) | u128::from(self.next_u64())
    }

    /// A number in `0..bound`; zero when the bound is zero.
    fn below(&self, bound: u64) -> u64 {
        if bound == 0 { 0 } else { self.next_u64() % bound }
    }

    /// A random suffix of five characters, as Kubernetes appends for `generateName`. It has no
    /// vowels, so that it spells no words.
    fn name_suffix(&self) -> String {
        const ALPHABET: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";
        let mut bits = self.next_u64();
        let mut draw = || {
            let size = ALPHABET.len() as u64;
            let at = usize::try_from(bits % size).unwrap_or(0);
            bits /= size;
            char::from(ALPHABET[at])
        };
        (0..5).map(|_| draw()).collect()
    }
}

/// Randomness that components share.
pub type SharedRandom = Arc<dyn Random>;

/// The operating system's entropy: good for tokens and keys.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsRandom;

impl Random for OsRandom {
    fn next_u64(&self) -> u64 {
        DRAWN.with_borrow_mut(|drawn| {
            if drawn.is_empty() {
                drawn.extend(draw());
            }
            // Removed from the buffer, so that no number is returned twice.
            drawn.pop().expect("it was filled just now")
        })
    }
}

thread_local! {
    /// Numbers drawn in advance, so that one system call serves many.
    static DRAWN: RefCell<Vec<u64>> = const { RefCell::new(Vec::new()) };
}

/// As many numbers as one system call is sure to return.
fn draw() -> [u64; 32] {
    let mut bytes = [0; 256];
    getrandom::fill(&mut bytes).expect("cannot get random numbers from the kernel");
    let (numbers, _) = bytes.as_chunks::<8>();
    std::array::from_fn(|at| u64::from_ne_bytes(numbers[at]))
}

/// The pseudo-random sequence of a seed (SplitMix64, Steele and others 2014).
#[derive(Debug)]
pub struct SeededRandom {
    state: Mutex<u64>,
}

impl SeededRandom {
    /// The sequence that starts from this seed.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self { state: Mutex::new(seed) }
    }
}

impl Random for SeededRandom {
    fn next_u64(&self) -> u64 {
        let mut state = self.state.lock();
        *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = *state;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_repeats_and_the_system_does_not() {
        let draw = |random: &dyn Random| (random.next_u64(), random.name_suffix());
        assert_eq!(draw(&SeededRandom::new(7)), draw(&SeededRandom::new(7)));
        assert_ne!(draw(&SeededRandom::new(7)), draw(&SeededRandom::new(8)));
        assert_ne!(OsRandom.next_u128(), OsRandom.next_u128());
    }
}
