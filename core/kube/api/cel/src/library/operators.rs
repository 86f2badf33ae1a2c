//! Operators, indexes and `size`.

use super::Table;
use crate::Value;
use crate::ast::Selection;
use crate::cost::Cost;
use crate::error::{Error, Result};
use std::cmp::Ordering;

/// The signatures of a comparison whose cost does not depend on its operands. Numbers of all types can be compared.
macro_rules! scalar {
    ($name:literal) => {
        scalar!($name: "bool, bool" "int, int" "int, uint" "int, double" "uint, uint" "uint, int"
            "uint, double" "double, double" "double, int" "double, uint" "duration, duration")
    };
    ($name:literal: $($pair:literal)*) => {
        concat!($($name, "(", $pair, ") -> bool; ",)* $name, "(timestamp, timestamp) -> bool")
    };
}

#[rustfmt::skip]
pub(super) const TABLE: Table = &[
    ("_==_(A, A) -> bool", Cost::Compare, |a| Ok((a[0] == a[1]).into())),
    ("_!=_(A, A) -> bool", Cost::Compare, |a| Ok((a[0] != a[1]).into())),
    (scalar!("_<_"), Cost::Unit, |a| ordered(a, Ordering::is_lt)),
    (scalar!("_<=_"), Cost::Unit, |a| ordered(a, Ordering::is_le)),
    (scalar!("_>_"), Cost::Unit, |a| ordered(a, Ordering::is_gt)),
    (scalar!("_>=_"), Cost::Unit, |a| ordered(a, Ordering::is_ge)),
    ("_<_(string, string) -> bool; _<_(bytes, bytes) -> bool", Cost::Compare, |a| ordered(a, Ordering::is_lt)),
    ("_<=_(string, string) -> bool; _<=_(bytes, bytes) -> bool", Cost::Compare, |a| ordered(a, Ordering::is_le)),
    ("_>_(string, string) -> bool; _>_(bytes, bytes) -> bool", Cost::Compare, |a| ordered(a, Ordering::is_gt)),
    ("_>=_(string, string) -> bool; _>=_(bytes, bytes) -> bool", Cost::Compare, |a| ordered(a, Ordering::is_ge)),
    ("!_(bool) -> bool", Cost::Unit, |a| Ok((!a[0].bool()?).into())),
    ("-_(int) -> int", Cost::Unit, |a| subtract(&Value::Int(0), &a[0])),
    ("-_(double) -> double", Cost::Unit, |a| multiply(&Value::Double(-1.0), &a[0])),
    ("_+_(int, int) -> int; _+_(uint, uint) -> uint; _+_(double, double) -> double; \
      _+_(duration, duration) -> duration; _+_(duration, timestamp) -> timestamp; \
      _+_(timestamp, duration) -> timestamp", Cost::Unit, |a| add(&a[0], &a[1])),
    ("_+_(string, string) -> string; _+_(bytes, bytes) -> bytes", Cost::ConcatStrings, |a| add(&a[0], &a[1])),
    ("_+_(list<A>, list<A>) -> list<A>", Cost::ConcatLists, |a| add(&a[0], &a[1])),
    ("_-_(int, int) -> int; _-_(uint, uint) -> uint; _-_(double, double) -> double; \
      _-_(duration, duration) -> duration; _-_(timestamp, duration) -> timestamp; \
      _-_(timestamp, timestamp) -> duration", Cost::Unit, |a| subtract(&a[0], &a[1])),
    ("_*_(int, int) -> int; _*_(uint, uint) -> uint; _*_(double, double) -> double", Cost::Unit,
        |a| multiply(&a[0], &a[1])),
    ("_/_(int, int) -> int; _/_(uint, uint) -> uint; _/_(double, double) -> double", Cost::Unit, divide),
    ("_%_(int, int) -> int; _%_(uint, uint) -> uint", Cost::Unit, remainder),
    ("@in(A, list<A>) -> bool", Cost::InList, |a| Ok(a[1].items()?.contains(&a[0]).into())),
    ("@in(A, map<A, B>) -> bool", Cost::Unit, |a| select(&a[1], &a[0], Selection::Presence)),
    ("_[_](list<A>, int) -> A; _[_](map<A, B>, A) -> B; _[_](optional<list<A>>, int) -> optional<A>; \
      _[_](optional<map<A, B>>, A) -> optional<B>", Cost::Index, |a| select(&a[0], &a[1], Selection::Required)),
    ("_[?_](list<A>, int) -> optional<A>; _[?_](optional<list<A>>, int) -> optional<A>; \
      _[?_](map<A, B>, A) -> optional<B>; _[?_](optional<map<A, B>>, A) -> optional<B>", Cost::Index,
        |a| select(&a[0], &a[1], Selection::Optional)),
    ("size(string) -> int; size(bytes) -> int; size(list<A>) -> int; size(map<A, B>) -> int; \
      string.size() -> int; bytes.size() -> int; list<A>.size() -> int; map<A, B>.size() -> int", Cost::Unit,
        |a| Ok(a[0].size().into())),
];

fn ordered(operands: &[Value], holds: fn(Ordering) -> bool) -> Result<Value> {
    Ok(holds(operands[0].compare(&operands[1])?).into())
}

/// A field, an entry or an item. Within an optional value, every selection is optional.
pub(crate) fn select(container: &Value, key: &Value, selection: Selection) -> Result<Value> {
    let (inner, is_optional) = match container {
        Value::Optional(inner) => (inner.as_deref(), true),
        _ => (Some(container), false),
    };
    let found = match inner {
        Some(Value::Map(map)) => map.get(key),
        Some(Value::List(list)) => {
            let unsupported =
                || Error::failed(format!("unsupported index type '{}' in list", key.type_name()));
            usize::try_from(key.whole().ok_or_else(unsupported)?)
                .ok()
                .and_then(|it| list.items.get(it))
        }
        _ => None,
    };
    match (selection, container, key.whole()) {
        (Selection::Presence, ..) => Ok(found.is_some().into()),
        _ if is_optional || selection == Selection::Optional => Ok(Value::optional(found.cloned())),
        (_, Value::List(_), Some(index)) if found.is_none() => {
            Err(Error::failed(format!("index out of bounds: {index}")))
        }
        _ => found.cloned().ok_or_else(|| key.no_such_key()),
    }
}

pub(super) fn add(left: &Value, right: &Value) -> Result<Value> {
    match (left, right) {
        (Value::String(a), Value::String(b)) => Ok([&**a, b].concat().into()),
        (Value::Bytes(a), Value::Bytes(b)) => Ok(Value::Bytes([&**a, b].concat().into())),
        (Value::List(a), Value::List(b)) => Ok(a.concat(&b.items)),
        (Value::Timestamp(time), Value::Duration(span))
        | (Value::Duration(span), Value::Timestamp(time)) => time.plus((*span).into()),
        _ => arithmetic(left, right, i128::checked_add, |a, b| a + b),
    }
}

fn subtract(left: &Value, right: &Value) -> Result<Value> {
    match (left, right) {
        (Value::Timestamp(time), Value::Duration(span)) => time.plus(-i128::from(*span)),
        (Value::Timestamp(a), Value::Timestamp(b)) => {
            i64::try_from(a.nanos() - b.nanos()).map(Value::Duration).map_err(|_| overflow())
        }
        _ => arithmetic(left, right, i128::checked_sub, |a, b| a - b),
    }
}

fn multiply(left: &Value, right: &Value) -> Result<Value> {
    arithmetic(left, right, i128::checked_mul, |a, b| a * b)
}

fn divide(operands: &[Value]) -> Result<Value> {
    match operands[1] {
        Value::Int(0) | Value::Uint(0) => Err(Error::failed("division by zero")),
        _ => arithmetic(&operands[0], &operands[1], i128::checked_div, |a, b| a / b),
    }
}

fn remainder(operands: &[Value]) -> Result<Value> {
    match operands {
        [_, Value::Int(0) | Value::Uint(0)] => Err(Error::failed("modulus by zero")),
        [Value::Int(i64::MIN), Value::Int(-1)] => Err(overflow()),
        _ => arithmetic(&operands[0], &operands[1], i128::checked_rem, |a, b| a % b),
    }
}

/// An operation on two numbers or durations of one type.
fn arithmetic(
    left: &Value,
    right: &Value,
    whole: fn(i128, i128) -> Option<i128>,
    double: fn(f64, f64) -> f64,
) -> Result<Value> {
    let signed = |a: i64, b: i64| whole(a.into(), b.into()).and_then(|it| it.try_into().ok());
    let result = match (left, right) {
        (Value::Int(a), Value::Int(b)) => signed(*a, *b).map(Value::Int),
        (Value::Duration(a), Value::Duration(b)) => signed(*a, *b).map(Value::Duration),
        (Value::Uint(a), Value::Uint(b)) => {
            whole((*a).into(), (*b).into()).and_then(|it| it.try_into().ok()).map(Value::Uint)
        }
        (Value::Double(a), Value::Double(b)) => Some(Value::Double(double(*a, *b))),
        _ => return Err(Error::no_overload()),
    };
    result.ok_or_else(overflow)
}

pub(super) fn overflow() -> Error {
    Error::failed("integer overflow")
}
