//! Conversions between types.

use super::Table;
use super::operators::overflow;
use super::time::{self, Timestamp};
use crate::Value;
use crate::cost::Cost;
use crate::error::{Error, Result};
use crate::types::{DURATION, TIMESTAMP};
use crate::value::Extension;
use quorate_types::go_duration;

#[rustfmt::skip]
pub(super) const TABLE: Table = &[
    ("dyn(A) -> dyn", Cost::Identity, |a| Ok(a[0].clone())),
    ("type(A) -> type", Cost::Unit, |a| Ok(Value::Type(a[0].type_name()))),
    ("bool(bool) -> bool; bytes(bytes) -> bytes; double(double) -> double; duration(duration) -> duration; \
      int(int) -> int; string(string) -> string; timestamp(timestamp) -> timestamp; uint(uint) -> uint",
        Cost::Unit, |a| Ok(a[0].clone())),
    ("bool(string) -> bool", Cost::Unit, |a| parsed(&a[0], "bool", parse_bool)),
    ("bytes(string) -> bytes", Cost::Copy { factor: 4, extra: 0 },
        |a| Ok(Value::Bytes(a[0].text()?.as_bytes().into()))),
    ("double(int) -> double; double(uint) -> double", Cost::Unit,
        |a| a[0].double().map(Value::Double).ok_or_else(Error::no_overload)),
    ("double(string) -> double", Cost::Unit, |a| parsed(&a[0], "double", |it| parse_double(it).map(Value::Double))),
    ("int(uint) -> int; int(double) -> int; int(duration) -> int; int(timestamp) -> int", Cost::Unit,
        |a| truncated(&a[0]).and_then(|it| it.try_into().ok()).map(Value::Int).ok_or_else(overflow)),
    ("int(string) -> int", Cost::Unit, |a| parsed(&a[0], "int", |it| it.parse().ok().map(Value::Int))),
    ("uint(int) -> uint; uint(double) -> uint", Cost::Unit, |a| to_uint(&a[0]).ok_or_else(overflow)),
    ("uint(string) -> uint", Cost::Unit, |a| parsed(&a[0], "uint", |it| it.parse().ok().map(Value::Uint))),
    ("string(bool) -> string; string(int) -> string; string(uint) -> string; string(double) -> string; \
      string(duration) -> string; string(timestamp) -> string; string(IP) -> string; string(CIDR) -> string",
        Cost::Unit, |a| to_text(&a[0]).map(Value::from)),
    ("string(bytes) -> string", Cost::COPY, |a| to_text(&a[0]).map(Value::from)),
    ("duration(string) -> duration", Cost::Unit,
        |a| parsed(&a[0], DURATION, |it| go_duration::parse_nanos(it).map(Value::Duration))),
    ("timestamp(string) -> timestamp", Cost::Unit,
        |a| parsed(&a[0], TIMESTAMP, |it| Timestamp::parse(it).map(Value::Timestamp))),
    ("timestamp(int) -> timestamp", Cost::Unit, |a| Timestamp::EPOCH.plus(i128::from(a[0].int()?) * time::SECOND)),
];

fn parsed(text: &Value, target: &str, parse: fn(&str) -> Option<Value>) -> Result<Value> {
    let failed = || Error::failed(format!("type conversion error from 'string' to '{target}'"));
    parse(text.text()?).ok_or_else(failed)
}

fn parse_bool(text: &str) -> Option<Value> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true.into()),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false.into()),
        _ => None,
    }
}

/// Reads a number as Go does: digits may be grouped by underscores, and be hexadecimal with a binary exponent.
fn parse_double(text: &str) -> Option<f64> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let hex = unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X"));
    let is_digit = |c: char| c.is_digit(if hex.is_some() { 16 } else { 10 });
    let is_between_digits = |(at, _): (usize, &str)| {
        (text[..at].ends_with(is_digit) || hex.is_some() && text[..at].ends_with(['x', 'X']))
            && text[at + 1..].starts_with(is_digit)
    };
    if !text.match_indices('_').all(is_between_digits) {
        return None;
    }
    let Some(hex) = hex else { return text.replace('_', "").parse().ok() };
    let hex = hex.replace('_', "");
    let (mantissa, exponent) = hex.split_once(['p', 'P'])?;
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = Some([whole, fraction].concat()).filter(|it| it.chars().all(is_digit))?;
    let shift = i32::try_from(fraction.len()).ok()?.checked_mul(4)?;
    let power = exponent.parse::<i32>().ok()?.checked_sub(shift)?;
    // In two steps, because the power alone may be out of range.
    let number = u128::from_str_radix(&digits, 16).ok()? as f64
        * 2f64.powi(power / 2)
        * 2f64.powi(power - power / 2);
    Some(if text.starts_with('-') { -number } else { number }).filter(|it| it.is_finite())
}

fn truncated(value: &Value) -> Option<i128> {
    match value {
        // The smallest integer may be the rounded form of a smaller number.
        Value::Double(number) => {
            Value::Double(number.trunc()).whole().filter(|it| *it > i64::MIN.into())
        }
        Value::Duration(nanos) => Some((*nanos).into()),
        Value::Timestamp(time) => Some(time.nanos().div_euclid(time::SECOND)),
        _ => value.whole(),
    }
}

fn to_uint(value: &Value) -> Option<Value> {
    let number = truncated(value).filter(|_| value.double().is_some_and(|it| it >= 0.0))?;
    number.try_into().ok().map(Value::Uint)
}

/// `string(value)`
pub(crate) fn to_text(value: &Value) -> Result<String> {
    Ok(match (value, value.extension()) {
        (Value::Bool(flag), _) => flag.to_string(),
        (Value::Int(number), _) => number.to_string(),
        (Value::Uint(number), _) => number.to_string(),
        (Value::Double(number), _) => double_text(*number),
        (Value::String(text), _) => text.to_string(),
        (Value::Bytes(bytes), _) => String::from_utf8(bytes.to_vec())
            .map_err(|_| Error::failed("invalid UTF-8 in bytes, cannot convert to string"))?,
        (Value::Duration(nanos), _) => format!("{}s", *nanos as f64 / 1e9),
        (Value::Timestamp(time), _) => time.to_string(),
        (Value::Type(name), _) => (*name).to_owned(),
        (_, Some(Extension::Ip(address))) => address.to_string(),
        (_, Some(Extension::Cidr(network))) => network.to_string(),
        _ => return Err(Error::no_overload()),
    })
}

/// The mantissa and the exponent of a finite number that Rust has formatted with `{:e}`.
pub(super) fn split_exponent(scientific: &str) -> (&str, i32) {
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((scientific, ""));
    (mantissa, exponent.parse().unwrap_or(0))
}

/// As Go's `%g`.
fn double_text(number: f64) -> String {
    if number.is_infinite() {
        return if number > 0.0 { "+Inf" } else { "-Inf" }.to_owned();
    }
    match split_exponent(&format!("{number:e}")) {
        (_, -4..6) => number.to_string(),
        (mantissa, exponent) => format!("{mantissa}e{exponent:+03}"),
    }
}
