//! Tells which item of a list has become which, although items have no identity.

use super::tree::{Content, Value};
use std::collections::{BTreeMap, VecDeque};

/// For each new item, the position of the old one that it continues: an equal one; or else the only one that had the same value in
/// some field, the first such field deciding; or else, if the length is the same, the one in its place.
pub(super) fn pair(old: &[Value<'_>], new: &[Value<'_>]) -> Vec<Option<usize>> {
    let mut by_bytes: BTreeMap<&[u8], VecDeque<usize>> = BTreeMap::new();
    let mut by_field = BTreeMap::new();
    for (at, item) in old.iter().enumerate() {
        by_bytes.entry(item.bytes).or_default().push_back(at);
        for field in fields(item) {
            by_field.entry(field).and_modify(|only| *only = None).or_insert(Some(at));
        }
    }
    let mut pairs: Vec<_> = new.iter().map(|it| by_bytes.get_mut(it.bytes)?.pop_front()).collect();
    let mut is_taken = vec![false; old.len()];
    for at in pairs.iter().flatten() {
        is_taken[*at] = true;
    }
    let mut take = |at: &usize| !std::mem::replace(&mut is_taken[*at], true);
    for (item, pair) in new.iter().zip(&mut pairs).filter(|(_, pair)| pair.is_none()) {
        *pair = fields(item).find_map(|field| *by_field.get(&field)?).filter(&mut take);
    }
    if old.len() == new.len() {
        for (at, pair) in pairs.iter_mut().enumerate().filter(|(_, pair)| pair.is_none()) {
            *pair = Some(at).filter(&mut take);
        }
    }
    pairs
}

fn fields<'a, 'v>(item: &'v Value<'a>) -> impl Iterator<Item = (&'a [u8], &'a [u8])> + use<'a, 'v> {
    let entries = match &item.content {
        Content::Map(entries) => &entries[..],
        Content::List(_) | Content::Scalar => &[],
    };
    entries.iter().map(|(name, value)| (*name, value.bytes))
}
