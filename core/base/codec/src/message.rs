//! The requests and answers of calls. They have the bytes of [`crate::to_vec`], but are mostly written in one pass.
//!
//! A message is read back, as a stored value is, unless messages of the same type have shown that this is needless:
//!
//! - [`WARM_UP`] of them were read back as they were written;
//! - between them, they had every type, variant and skipped field that this message has;
//! - decoding them never let the bytes choose the type, as an untagged enum does;
//! - and this message has no `Some(None)`, and is not too deep.

mod strict;

use crate::Error;
use crate::canonical::Observer;
use crate::value::{MAX_DEPTH, to_vec, to_vec_observed};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::type_name;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::RwLock;

/// Enough for tests to find most mistakes in a hand-written `Serialize`.
const WARM_UP: u32 = 100;
/// A variant with fields is two levels of MessagePack, and no part is more.
const MAX_NESTED_PARTS: usize = MAX_DEPTH / 2;

/// The name of a type, a variant or a field, by its address and its length, which are quick to compare.
type Part = (usize, usize);

/// By the type of the whole message.
static RECORDS: RwLock<BTreeMap<Part, Record>> = RwLock::new(BTreeMap::new());

/// What the messages of one type have shown.
#[derive(Default)]
struct Record {
    read_back: u32,
    parts: BTreeSet<Part>,
    /// Whether a message could be read as another value than was written.
    is_ambiguous: bool,
}

/// What one message consists of.
#[derive(Default)]
struct Trace {
    parts: Vec<Part>,
    depth: usize,
    is_within_some: bool,
    has_some_null: bool,
}

thread_local! {
    static TRACE: RefCell<Trace> = RefCell::default();
}

/// Encodes a value that is sent, but not stored.
///
/// # Errors
/// As [`to_vec`].
pub fn to_message<T: Serialize + DeserializeOwned>(value: &T) -> Result<Vec<u8>, Error> {
    let kind = part(type_name::<T>());
    if has_record(kind, |record| record.is_ambiguous) {
        return to_vec(value);
    }
    // A `Serialize` may encode another message.
    let outer = TRACE.take();
    let written = to_vec_observed(value, Tracer);
    let trace = TRACE.replace(outer);
    let bytes = match written {
        Ok(bytes) if !trace.has_some_null => bytes,
        _ => return to_vec(value),
    };
    if has_record(kind, |record| record.covers(&trace)) {
        return Ok(bytes);
    }
    let checked = to_vec(value);
    let is_exact = checked.as_ref() == Ok(&bytes) && strict::decodes::<T>(&bytes);
    learn(kind, trace, is_exact);
    checked
}

fn part(name: &'static str) -> Part {
    (name.as_ptr().addr(), name.len())
}

fn has_record(kind: Part, holds: impl FnOnce(&Record) -> bool) -> bool {
    RECORDS.read().is_ok_and(|records| records.get(&kind).is_some_and(holds))
}

fn learn(kind: Part, trace: Trace, is_exact: bool) {
    let Ok(mut records) = RECORDS.write() else { return };
    let record = records.entry(kind).or_default();
    record.is_ambiguous |= !is_exact;
    record.read_back = record.read_back.saturating_add(1);
    record.parts.extend(trace.parts);
}

impl Record {
    fn covers(&self, trace: &Trace) -> bool {
        !self.is_ambiguous
            && self.read_back >= WARM_UP
            && trace.parts.iter().all(|part| self.parts.contains(part))
    }
}

impl Trace {
    fn add(&mut self, name: &'static str) {
        if !self.parts.contains(&part(name)) {
            self.parts.push(part(name));
        }
    }
}

/// Fills the [`TRACE`] of its thread.
#[derive(Clone, Copy)]
struct Tracer;

impl Observer for Tracer {
    #[inline]
    fn enter(self, type_name: &'static str) -> bool {
        is_byte(type_name)
            || TRACE.with_borrow_mut(|trace| {
                trace.add(type_name);
                trace.depth += 1;
                trace.depth <= MAX_NESTED_PARTS
            })
    }

    #[inline]
    fn leave(self, type_name: &'static str) {
        if !is_byte(type_name) {
            TRACE.with_borrow_mut(|trace| trace.depth -= 1);
        }
    }

    fn choice(self, name: &'static str) {
        TRACE.with_borrow_mut(|trace| trace.add(name));
    }

    fn within_some(self, is_within: bool) {
        TRACE.with_borrow_mut(|trace| trace.is_within_some = is_within);
    }

    fn null(self) {
        TRACE.with_borrow_mut(|trace| trace.has_some_null |= trace.is_within_some);
    }
}

/// The items of a `Vec<u8>` are too many to be traced.
#[inline]
fn is_byte(name: &str) -> bool {
    name == type_name::<&u8>()
}

#[cfg(test)]
mod tests;
