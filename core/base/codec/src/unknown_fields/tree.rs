//! The maps and lists of an encoded value. Everything else stays the bytes that it is.

use crate::scan::{Head, head, skip};
use std::collections::BTreeMap;

/// More than any encoded value has.
const MAX_DEPTH: usize = 80;

pub(super) struct Value<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) content: Content<'a>,
}

pub(super) enum Content<'a> {
    Scalar,
    List(Vec<Value<'a>>),
    /// With encoded keys.
    Map(Vec<(&'a [u8], Value<'a>)>),
}

impl<'a> Value<'a> {
    pub(super) fn parse(mut bytes: &'a [u8]) -> Option<Self> {
        Self::take(&mut bytes, MAX_DEPTH)
    }

    /// Its bytes, with something else in the place of some values, which are slices of them.
    pub(super) fn with_replaced(&self, values: &[&[u8]], replacement: &[u8]) -> Vec<u8> {
        let start = |value: &[u8]| value.as_ptr().addr() - self.bytes.as_ptr().addr();
        let mut values = values.to_vec();
        values.sort_by_key(|value| start(value));
        let mut bytes = Vec::with_capacity(self.bytes.len());
        let mut copied = 0;
        for value in values {
            bytes.extend_from_slice(&self.bytes[copied..start(value)]);
            bytes.extend_from_slice(replacement);
            copied = start(value) + value.len();
        }
        bytes.extend_from_slice(&self.bytes[copied..]);
        bytes
    }

    pub(super) fn is_nil(&self) -> bool {
        self.bytes == [rmp::Marker::Null.to_u8()]
    }

    /// An item, if this is a list.
    pub(super) fn item(&self, at: usize) -> Option<&Self> {
        match &self.content {
            Content::List(items) => items.get(at),
            _ => None,
        }
    }

    /// The entries, if this is a map.
    pub(super) fn entries(&self) -> BTreeMap<&'a [u8], &Self> {
        match &self.content {
            Content::Map(entries) => entries.iter().map(|(key, value)| (*key, value)).collect(),
            _ => BTreeMap::new(),
        }
    }

    /// Visits the entries of all maps, at any depth.
    pub(super) fn visit_fields(&self, visit: &mut dyn FnMut(&'a [u8], &Self)) {
        match &self.content {
            Content::Scalar => {}
            Content::List(items) => items.iter().for_each(|item| item.visit_fields(visit)),
            Content::Map(entries) => {
                for (name, value) in entries {
                    visit(name, value);
                    value.visit_fields(visit);
                }
            }
        }
    }

    fn take(rest: &mut &'a [u8], depth: usize) -> Option<Self> {
        let start = *rest;
        let depth = depth.checked_sub(1)?;
        let content = match head(rest)? {
            Head::Scalar => Content::Scalar,
            Head::List(count) => {
                Content::List((0..count).map(|_| Self::take(rest, depth)).collect::<Option<_>>()?)
            }
            Head::Map(count) => {
                let entry = |_| Some((skip(rest)?, Self::take(rest, depth)?));
                Content::Map((0..count).map(entry).collect::<Option<_>>()?)
            }
        };
        Some(Self { bytes: &start[..start.len() - rest.len()], content })
    }
}

/// A key of a map as a path shows it.
pub(super) fn text(key: &[u8]) -> &str {
    rmp::decode::read_str_from_slice(key).map_or("*", |(text, _)| text)
}

/// Whether `new` plainly has every field of `old`. This is the usual case, and allocates nothing.
#[must_use]
pub fn has_same_fields(mut old: &[u8], mut new: &[u8]) -> bool {
    match_fields(&mut old, &mut new, MAX_DEPTH).is_some()
}

fn match_fields(old: &mut &[u8], new: &mut &[u8], depth: usize) -> Option<()> {
    let depth = depth.checked_sub(1)?;
    let surplus = match head(old)? {
        Head::Scalar => 1,
        Head::Map(count) => {
            let Head::Map(new_count) = head(new)? else { return None };
            let added = new_count.checked_sub(count)?;
            for _ in 0..count {
                if skip(old)? != skip(new)? {
                    return None;
                }
                match_fields(old, new, depth)?;
            }
            added.checked_mul(2)?
        }
        Head::List(count) => {
            let Head::List(new_count) = head(new)? else { return None };
            for _ in 0..count.min(new_count) {
                match_fields(old, new, depth)?;
            }
            // An item that seems gone may have moved, so it must have no fields.
            for _ in new_count..count {
                if head(old)? != Head::Scalar {
                    return None;
                }
            }
            new_count.saturating_sub(count)
        }
    };
    (0..surplus).try_for_each(|_| skip(new).map(drop))
}
