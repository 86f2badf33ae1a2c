//! A value in serde's data model, which tells apart what JSON does not.

use crate::json::error::Step;
use crate::json::tape::{
    BOOL, BYTES, FLOAT, LIST, MAP, NULL, SET, SIGNED, TEXT, Tape, UNSIGNED, WRAPPER,
};
use crate::json::{Error, ErrorKind};
use serde::Serialize;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

/// How the names of the structs begin in which `serde_json` passes JSON as text: raw values, and numbers of arbitrary precision.
const VERBATIM: &[u8] = b"$serde_json::";

/// A serialized value, for callers that decode its JSON themselves.
#[derive(Clone, Debug, Default)]
pub struct Tree {
    pub(crate) tag: u8,
    pub(crate) payload: Vec<u8>,
    pub(crate) children: Vec<Tree>,
    /// Whether serializing failed within this container.
    pub(crate) is_open: bool,
}

impl Tree {
    /// Serializes a value.
    ///
    /// # Errors
    /// Its `Serialize` fails.
    pub fn of<T: Serialize + ?Sized>(value: &T) -> Result<Self, Error> {
        Ok(Tape::of(value)?.to_tree())
    }

    /// Its JSON. Unlike with `serde_json::to_value`, an `f32` has its shortest form, and hash sets are sorted.
    #[must_use]
    pub fn to_value(&self) -> Value {
        let parsed = |text: &str| text.parse::<Value>().unwrap_or_default();
        match (self.tag, self.children.as_slice()) {
            (BOOL, _) => (self.payload == [1]).into(),
            (SIGNED | UNSIGNED, _) => parsed(&self.integer()),
            (FLOAT, _) => self.float().into(),
            (TEXT, _) => self.text().into(),
            (BYTES, _) => self.payload.as_slice().into(),
            (WRAPPER, [inner]) => inner.to_value(),
            (LIST, items) => items.iter().map(Self::to_value).collect(),
            (SET, items) => {
                let mut items: Vec<Value> = items.iter().map(Self::to_value).collect();
                items.sort_by_cached_key(Value::to_string);
                items.into()
            }
            (MAP, [_, json]) if self.payload.starts_with(VERBATIM) => parsed(&json.text()),
            (MAP, _) => self.entries().map(|(name, value)| (name, value.to_value())).collect(),
            _ => Value::Null,
        }
    }

    /// Removes a field of a struct or map.
    pub fn remove(&mut self, name: &str) -> Option<Self> {
        let at = 2 * self.entries().position(|(own, _)| own == name)?;
        self.children.drain(at..at + 2).next_back()
    }

    /// Compares the value with the one that its JSON was decoded to.
    ///
    /// # Errors
    /// The first field that differs.
    pub fn check_read_as(&self, read: &Self) -> Result<(), Error> {
        if self.fingerprint() == read.fingerprint() {
            return Ok(());
        }
        let (mut steps, mut pair) = (Vec::new(), [Some(self), Some(read)]);
        while let [Some(written), Some(read)] = pair
            && let Some((step, inner)) = written.differing_child(read)
        {
            steps.extend(step);
            pair = inner;
        }
        let message = match pair
            .map(|it| it.map_or_else(|| "an omitted field".to_owned(), Self::describe))
        {
            [written, read] if written == read => "would be read back as another value".to_owned(),
            [written, read] => format!("{written} would be read back as {read}"),
        };
        Err(Error::new(ErrorKind::Altered, &steps, message))
    }

    /// Like [`Tree::check_read_as`], if the JSON may have been decoded to another type, or not at all.
    ///
    /// # Errors
    /// The first field that differs, if both are the same struct. Otherwise the first float that is not finite.
    pub fn check_maybe_read_as(&self, read: Option<&Self>) -> Result<(), Error> {
        let written = self.unwrapped();
        match read.map(Self::unwrapped) {
            Some(read)
                if read.tag == MAP
                    && !read.payload.is_empty()
                    && read.payload == written.payload =>
            {
                written.check_read_as(read)
            }
            _ => written.check_read_as(&written.clone().finite()),
        }
    }

    /// The path to the value whose serialization failed.
    pub(crate) fn steps_to_gap(&self) -> Vec<Step> {
        let open = self.children.last().filter(|child| child.is_open);
        let complete = self.children.len() - usize::from(open.is_some());
        let step = match self.tag {
            LIST | SET => Some(Step::Item(complete)),
            MAP if complete % 2 == 1 => Some(Step::Field(self.children[complete - 1].key())),
            _ => None,
        };
        step.into_iter().chain(open.into_iter().flat_map(Self::steps_to_gap)).collect()
    }

    fn differing_child<'t>(
        &'t self,
        other: &'t Self,
    ) -> Option<(Option<Step>, [Option<&'t Self>; 2])> {
        let differs =
            |[a, b]: &[Option<&Self>; 2]| a.map(Self::fingerprint) != b.map(Self::fingerprint);
        let nth = |at: usize| [self.children.get(at), other.children.get(at)];
        match self.tag {
            _ if (self.tag, &self.payload) != (other.tag, &other.payload) => None,
            WRAPPER => Some((None, nth(0))),
            LIST => (0..self.children.len())
                .map(|at| (Some(Step::Item(at)), nth(at)))
                .find(|(_, pair)| differs(pair)),
            MAP if !self.payload.starts_with(VERBATIM) => {
                let mut pairs = BTreeMap::<String, [Option<&Self>; 2]>::new();
                for (side, map) in [self, other].into_iter().enumerate() {
                    for (name, value) in map.entries() {
                        pairs.entry(name).or_default()[side].get_or_insert(value);
                    }
                }
                let (name, pair) = pairs.into_iter().find(|(_, pair)| differs(pair))?;
                Some((Some(Step::Field(name)), pair))
            }
            _ => None,
        }
    }

    /// A hash that ignores the order of items and entries. JSON keeps that of lists, so only sets come back in another.
    fn fingerprint(&self) -> u64 {
        fn hash(value: impl Hash) -> u64 {
            let mut hasher = DefaultHasher::new();
            value.hash(&mut hasher);
            hasher.finish()
        }
        let parts = self.children.chunks(if self.tag == MAP { 2 } else { 1 });
        let parts =
            parts.map(|part| part.iter().fold(0, |sum: u64, it| hash((sum, it.fingerprint()))));
        hash((self.tag, &self.payload, parts.fold(0, u64::wrapping_add)))
    }

    /// Its type, for a message. Contents are left out, because they may be secret.
    fn describe(&self) -> String {
        let bits = 8 * self.payload.len();
        match (self.tag, self.children.as_slice()) {
            (BOOL, _) => "bool".to_owned(),
            (SIGNED, _) => format!("i{bits}"),
            (UNSIGNED, _) => format!("u{bits}"),
            (FLOAT, _) if self.float().is_finite() => format!("f{bits}"),
            (FLOAT, _) => self.float().to_string(),
            (TEXT, _) => "a string".to_owned(),
            (WRAPPER, [inner]) => format!("{}({})", self.text(), inner.describe()),
            (NULL | LIST | MAP, _) if !self.payload.is_empty() => self.text().into_owned(),
            (MAP, _) => "a map".to_owned(),
            _ => "a list".to_owned(),
        }
    }

    /// The same with null for the floats that JSON does not have.
    fn finite(self) -> Self {
        if self.tag == FLOAT && !self.float().is_finite() {
            return Self { tag: NULL, payload: b"null".to_vec(), ..self };
        }
        Self { children: self.children.into_iter().map(Self::finite).collect(), ..self }
    }

    fn unwrapped(&self) -> &Self {
        self.children.first().filter(|_| self.tag == WRAPPER).map_or(self, Self::unwrapped)
    }

    fn entries(&self) -> impl Iterator<Item = (String, &Self)> {
        let pairs = self.children.chunks_exact(2).filter(|_| self.tag == MAP);
        pairs.map(|pair| (pair[0].key(), &pair[1]))
    }

    fn key(&self) -> String {
        let key = self.unwrapped();
        match key.tag {
            TEXT => key.text().into_owned(),
            SIGNED | UNSIGNED => key.integer(),
            _ => key.to_value().to_string(),
        }
    }

    fn text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.payload)
    }

    fn integer(&self) -> String {
        let is_negative =
            self.tag == SIGNED && self.payload.last().is_some_and(|byte| *byte >= 0x80);
        let mut bytes = [if is_negative { 0xff } else { 0 }; 16];
        bytes[..self.payload.len()].copy_from_slice(&self.payload);
        match is_negative {
            true => i128::from_le_bytes(bytes).to_string(),
            false => u128::from_le_bytes(bytes).to_string(),
        }
    }

    #[expect(clippy::cast_possible_truncation, reason = "that is how serde reads an f32")]
    fn float(&self) -> f64 {
        let bytes = self.payload.as_slice();
        let Ok(single) = bytes.try_into().map(f32::from_le_bytes) else {
            return bytes.try_into().map_or(f64::NAN, f64::from_le_bytes);
        };
        let short = single.to_string().parse::<f64>().ok();
        short.filter(|short| *short as f32 == single).unwrap_or(single.into())
    }
}
