//! Optional values.

use super::Table;
use crate::Value;
use crate::cost::Cost;
use crate::error::{Error, Result};

#[rustfmt::skip]
pub(super) const TABLE: Table = &[
    ("optional::of(A) -> optional<A>", Cost::Unit, |a| Ok(Value::optional(Some(a[0].clone())))),
    ("optional::ofNonZeroValue(A) -> optional<A>", Cost::Unit,
        |a| Ok(Value::optional((!is_zero(&a[0])).then(|| a[0].clone())))),
    ("optional::none() -> optional<A>", Cost::Unit, |_| Ok(Value::Optional(None))),
    ("optional<A>.hasValue() -> bool", Cost::Unit, |a| Ok(a[0].present()?.is_some().into())),
    ("optional<A>.value() -> A", Cost::Unit,
        |a| a[0].present()?.cloned().ok_or_else(|| Error::failed("optional.none() dereference"))),
    // The interpreter calls these only if the receiver has no value.
    ("optional<A>.or(optional<A>) -> optional<A>; optional<A>.orValue(A) -> A", Cost::Unit, |a| Ok(a[1].clone())),
    ("list<A>.first() -> optional<A>", Cost::Unit, |a| Ok(Value::optional(a[0].items()?.first().cloned()))),
    ("list<A>.last() -> optional<A>", Cost::Unit, |a| Ok(Value::optional(a[0].items()?.last().cloned()))),
    ("optional::unwrap(list<optional<A>>) -> list<A>; list<optional<A>>.unwrapOpt() -> list<A>", Cost::Fixed(1), unwrap),
];

fn is_zero(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) | Value::Duration(0) => true,
        _ => value.size() == 0 || value.whole() == Some(0),
    }
}

fn unwrap(operands: &[Value]) -> Result<Value> {
    let present = operands[0].items()?.iter().filter_map(|item| item.present().transpose());
    Ok(Value::list(present.collect::<Result<Vec<_>>>()?.into_iter().cloned().collect()))
}
