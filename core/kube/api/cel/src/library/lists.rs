//! Functions on lists, and on lists as sets.

use super::Table;
use super::operators::add;
use crate::Value;
use crate::cost::{Cost, MAX_RESULT_BYTES};
use crate::error::{Error, Result};
use crate::value::SLOT;
use std::cmp::Ordering;

#[rustfmt::skip]
pub(super) const TABLE: Table = &[
    ("list<O>.isSorted() -> bool", Cost::Search, is_sorted),
    ("list<O>.min() -> O", Cost::Search, |a| extreme(&a[0], "min", Ordering::Less)),
    ("list<O>.max() -> O", Cost::Search, |a| extreme(&a[0], "max", Ordering::Greater)),
    ("list<int>.sum() -> int", Cost::Search, |a| sum(&a[0], Value::Int(0))),
    ("list<uint>.sum() -> uint", Cost::Search, |a| sum(&a[0], Value::Uint(0))),
    ("list<double>.sum() -> double", Cost::Search, |a| sum(&a[0], Value::Double(0.0))),
    ("list<duration>.sum() -> duration", Cost::Search, |a| sum(&a[0], Value::Duration(0))),
    ("list<A>.indexOf(A) -> int", Cost::Search, |a| Ok(index(a[0].items()?.iter().position(|it| *it == a[1])))),
    ("list<A>.lastIndexOf(A) -> int", Cost::Search, |a| Ok(index(a[0].items()?.iter().rposition(|it| *it == a[1])))),
    ("sets::contains(list<A>, list<A>) -> bool", Cost::Pairs(1), |a| Ok(covers(&a[0], &a[1])?.into())),
    ("sets::equivalent(list<A>, list<A>) -> bool", Cost::Pairs(2),
        |a| Ok((covers(&a[0], &a[1])? && covers(&a[1], &a[0])?).into())),
    ("sets::intersects(list<A>, list<A>) -> bool", Cost::Pairs(1), intersects),
    ("list<A>.distinct() -> list<A>", Cost::Pairs(2), distinct),
    ("list<A>.flatten() -> list<dyn>; list<A>.flatten(int) -> list<dyn>", Cost::Search, flatten),
    ("list<A>.reverse() -> list<A>", Cost::Search, |a| Ok(Value::list(a[0].items()?.iter().rev().cloned().collect()))),
    ("list<A>.slice(int, int) -> list<A>", Cost::Search, slice),
    ("list<O>.sort() -> list<O>", Cost::Pairs(2),
        |a| sort_by_keys(a[0].items()?.iter().map(|it| (it.clone(), it.clone())).collect())),
    ("lists::range(int) -> list<int>", Cost::Unit, range),
];

fn index(found: Option<usize>) -> Value {
    found.map_or(Value::Int(-1), Value::from)
}

fn is_sorted(operands: &[Value]) -> Result<Value> {
    for pair in operands[0].items()?.windows(2) {
        if pair[0].compare(&pair[1])?.is_gt() {
            return Ok(false.into());
        }
    }
    Ok(true.into())
}

pub(super) fn extreme(list: &Value, name: &str, better: Ordering) -> Result<Value> {
    let mut items = list.items()?.iter();
    let first =
        items.next().ok_or_else(|| Error::failed(format!("{name} called on empty list")))?;
    items
        .try_fold(first, |best, it| Ok(if it.compare(best)? == better { it } else { best }))
        .cloned()
}

fn sum(list: &Value, zero: Value) -> Result<Value> {
    list.items()?.iter().try_fold(zero, |sum, item| add(&sum, item))
}

fn covers(all: &Value, some: &Value) -> Result<bool> {
    let all = all.items()?;
    Ok(some.items()?.iter().all(|item| all.contains(item)))
}

fn intersects(operands: &[Value]) -> Result<Value> {
    let others = operands[1].items()?;
    Ok(operands[0].items()?.iter().any(|item| others.contains(item)).into())
}

fn distinct(operands: &[Value]) -> Result<Value> {
    let items = operands[0].items()?;
    let firsts = items.iter().enumerate().filter(|(index, item)| !items[..*index].contains(item));
    Ok(Value::list(firsts.map(|(_, item)| item.clone()).collect()))
}

fn flatten(operands: &[Value]) -> Result<Value> {
    fn append(items: &[Value], depth: u64, flat: &mut Vec<Value>) {
        for item in items {
            match item {
                Value::List(inner) if depth > 0 => append(&inner.items, depth - 1, flat),
                _ => flat.push(item.clone()),
            }
        }
    }
    let depth = u64::try_from(operands.get(1).map_or(Ok(1), Value::int)?);
    let mut flat = Vec::new();
    append(
        operands[0].items()?,
        depth.map_err(|_| Error::failed("level must be non-negative"))?,
        &mut flat,
    );
    Ok(Value::list(flat))
}

fn slice(operands: &[Value]) -> Result<Value> {
    let (items, start, end) = (operands[0].items()?, operands[1].int()?, operands[2].int()?);
    let bounds = usize::try_from(start).ok().zip(usize::try_from(end).ok());
    let part = bounds.and_then(|(start, end)| items.get(start..end));
    let failed =
        || Error::failed(format!("cannot slice({start}, {end}), list is length {}", items.len()));
    Ok(Value::list(part.ok_or_else(failed)?.to_vec()))
}

fn range(operands: &[Value]) -> Result<Value> {
    let end = operands[0].int()?;
    if u64::try_from(end).is_ok_and(|end| end > MAX_RESULT_BYTES / SLOT) {
        return Err(Error::CostLimit);
    }
    Ok(Value::list((0..end).map(Value::Int).collect()))
}

/// The first of each pair, sorted by the second.
pub(crate) fn sort_by_keys(mut pairs: Vec<(Value, Value)>) -> Result<Value> {
    for (_, key) in &pairs {
        if key.type_name() != pairs[0].1.type_name() {
            return Err(Error::failed("list elements must have the same type"));
        }
        key.compare(key)?;
    }
    pairs.sort_by(|(_, a), (_, b)| a.compare(b).unwrap_or(Ordering::Equal));
    Ok(Value::list(pairs.into_iter().map(|(item, _)| item).collect()))
}
