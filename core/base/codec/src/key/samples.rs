//! Makes up keys of a type, to test its `Ord` with.
//!
//! Each part of the type takes all its [candidates](super::candidates) in turn, while the others keep a value that the type
//! accepts. A walk that changes one part at a time then combines them.
//!
//! Invariant: the samples depend on nothing but the type and the patterns.

use super::candidates::Candidates;
use super::generator::{Choices, Part, generate, mix};
use super::{Key, to_vec_checked};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Recursive types have no end of parts.
const MAX_PARTS: usize = 256;
const MAX_DEPTH: usize = 12;
/// How often a key is tried again with other values for its new parts.
const MAX_ATTEMPTS: usize = 20_000;
/// Fewer values of a string say too little about its order.
const MIN_STRINGS: usize = 4;
const WALK_STEPS: u64 = 512;

pub(super) struct Sample<K> {
    pub(super) bytes: Vec<u8>,
    pub(super) key: K,
}

/// The type accepts too few candidates for one of its parts.
struct TooFew;

struct Sampler<K> {
    candidates: Candidates,
    /// An accepted choice for each part, where that is not the first.
    defaults: Choices,
    /// The parts that have been in a sample.
    seen: BTreeSet<u64>,
    /// The parts that are yet to be varied, each with the choices that lead to it.
    pending: VecDeque<(Part, Choices)>,
    keys: BTreeMap<Vec<u8>, K>,
}

/// Samples in the order of their bytes; `None` if there are too few. The strings of real keys can serve as patterns.
pub(super) fn of<K: Key>(patterns: &[Value]) -> Option<Vec<Sample<K>>> {
    let mut sampler = Sampler {
        candidates: Candidates::new(patterns),
        defaults: Choices::new(),
        seen: BTreeSet::new(),
        pending: VecDeque::new(),
        keys: BTreeMap::new(),
    };
    sampler.run().ok()?;
    Some(sampler.keys.into_iter().map(|(bytes, key)| Sample { bytes, key }).collect())
}

impl<K: Key> Sampler<K> {
    fn run(&mut self) -> Result<(), TooFew> {
        self.sample(&Choices::new())?.ok_or(TooFew)?;
        let mut varied = Vec::new();
        while varied.len() < MAX_PARTS
            && let Some((part, choices)) = self.pending.pop_front()
        {
            varied.push((part.id, self.vary(part, choices)?));
        }
        varied.retain(|(_, accepted)| !accepted.is_empty());
        if varied.len() > 1 {
            self.walk(&varied);
        }
        Ok(())
    }

    /// Returns the choices for a part that give distinct keys.
    fn vary(&mut self, part: Part, mut choices: Choices) -> Result<Vec<usize>, TooFew> {
        let mut accepted = BTreeMap::new();
        for choice in 0..part.choices {
            choices.insert(part.id, choice);
            if let Some(bytes) = self.sample(&choices)? {
                accepted.insert(bytes, choice);
            }
        }
        if part.is_string && accepted.len() < MIN_STRINGS {
            return Err(TooFew);
        }
        Ok(accepted.into_values().collect())
    }

    fn walk(&mut self, varied: &[(u64, Vec<usize>)]) {
        let pick = |random: u64, count: usize| usize::try_from(random >> 40).unwrap_or(0) % count;
        let mut choices = Choices::new();
        for step in 0..WALK_STEPS {
            let (id, accepted) = &varied[pick(mix(step, 0), varied.len())];
            let mut next = choices.clone();
            next.insert(*id, accepted[pick(mix(step, 1), accepted.len())]);
            if matches!(self.sample(&next), Ok(Some(_))) {
                choices = next;
            }
        }
    }

    /// Adds the key with these choices and returns its bytes, unless the type refuses it.
    fn sample(&mut self, choices: &Choices) -> Result<Option<Vec<u8>>, TooFew> {
        for _ in 0..MAX_ATTEMPTS {
            let (key, parts) = generate::<K>(&self.candidates, choices, &self.defaults);
            if let Some(key) = key {
                return Ok(self.add(key, &parts, choices));
            }
            // A type checks a value as soon as it has read it, so the last part is to blame.
            let Some(part) = parts.last().filter(|part| !self.seen.contains(&part.id)) else {
                return Ok(None);
            };
            let choice = self.defaults.entry(part.id).or_default();
            *choice += 1;
            if *choice >= part.choices {
                break;
            }
        }
        Err(TooFew)
    }

    fn add(&mut self, key: K, parts: &[Part], choices: &Choices) -> Option<Vec<u8>> {
        for part in parts {
            if self.seen.insert(part.id) && part.depth <= MAX_DEPTH {
                self.pending.push_back((*part, choices.clone()));
            }
        }
        let bytes = to_vec_checked(&key).ok()?;
        self.keys.insert(bytes.clone(), key);
        Some(bytes)
    }
}
