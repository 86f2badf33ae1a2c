//! Resource quantities. Expressions can tell billionths apart, which `quorate_types::Quantity` rounds up.

use super::Table;
use crate::Value;
use crate::cost::Cost;
use crate::error::{Error, Result};
use crate::value::Extension;
use quorate_types::quantity_syntax::{Suffix, split};

pub(crate) const QUANTITY: &str = "kubernetes.Quantity";
const ONE: i128 = 1_000_000_000;
/// How many digits are read; of further ones, only their number and whether all are zero count.
const DIGITS: usize = 19;

#[rustfmt::skip]
pub(super) const TABLE: Table = &[
    ("quantity(string) -> Quantity", Cost::Scan(1), to_quantity),
    ("isQuantity(string) -> bool", Cost::Scan(1), |a| Ok(Quantity::parse(a[0].text()?).is_some().into())),
    ("sign(Quantity) -> int", Cost::Unit, sign),
    ("Quantity.isGreaterThan(Quantity) -> bool", Cost::Unit, |a| Ok((nanos(&a[0])? > nanos(&a[1])?).into())),
    ("Quantity.isLessThan(Quantity) -> bool", Cost::Unit, |a| Ok((nanos(&a[0])? < nanos(&a[1])?).into())),
    ("Quantity.compareTo(Quantity) -> int", Cost::Unit, |a| Ok(Value::Int(nanos(&a[0])?.cmp(&nanos(&a[1])?) as i64))),
    ("Quantity.asApproximateFloat() -> double", Cost::Unit, |a| Ok(Value::Double(nanos(&a[0])? as f64 / 1e9))),
    ("Quantity.isInteger() -> bool", Cost::Unit, |a| Ok(quantity(&a[0])?.integer().is_some().into())),
    ("Quantity.asInteger() -> int", Cost::Unit,
        |a| quantity(&a[0])?.integer().ok_or_else(|| Error::failed("cannot convert value to integer"))),
    ("Quantity.add(Quantity) -> Quantity; Quantity.add(int) -> Quantity", Cost::Unit, |a| combine(a, i128::saturating_add)),
    ("Quantity.sub(Quantity) -> Quantity; Quantity.sub(int) -> Quantity", Cost::Unit, |a| combine(a, i128::saturating_sub)),
];

#[derive(Clone, Copy, Debug)]
pub(crate) struct Quantity {
    /// Saturates at about 10^29 units.
    pub(crate) nanos: i128,
    /// Whether Kubernetes keeps it as an integer. That depends on how it was written: `1000m` and `1.5Gi` are none.
    is_integral: bool,
}

impl Quantity {
    fn parse(text: &str) -> Option<Self> {
        let (whole, fraction, suffix) = split(text);
        let (twos, tens) = match suffix? {
            Suffix::Binary(power) => (10 * power, 0),
            Suffix::Decimal(power) | Suffix::Exponent(power) => (0, power),
        };
        let scale = i64::from(tens) - i64::try_from(fraction.len()).ok()?;
        let written = whole.trim_start_matches('0').len().max(1) + fraction.len();
        let is_integral = scale >= 0
            && written <= if twos == 0 { 18 } else { 14_usize.saturating_sub(twos * 3 / 10) };
        let digits = format!("{whole}{fraction}");
        let digits = digits.trim_start_matches('0');
        let (read, finer) = digits.split_at(digits.len().min(DIGITS));
        let mantissa = read.parse::<i128>().unwrap_or(0) + i128::from(finer.contains(|c| c != '0'));
        let mut nanos = shifted(mantissa << twos, scale + 9 + i64::try_from(finer.len()).ok()?);
        if twos > 0 {
            nanos = nanos.min(i128::from(i64::MAX) * ONE);
        }
        Some(Self { nanos: if text.starts_with('-') { -nanos } else { nanos }, is_integral })
    }

    fn integer(self) -> Option<Value> {
        i64::try_from(self.nanos / ONE).ok().filter(|_| self.is_integral).map(Value::Int)
    }
}

/// A number times a power of ten, rounded up.
fn shifted(number: i128, tens: i64) -> i128 {
    let factor = 10_i128.saturating_pow(tens.unsigned_abs().try_into().unwrap_or(u32::MAX));
    if tens >= 0 {
        number.saturating_mul(factor)
    } else {
        number / factor + i128::from(number % factor != 0)
    }
}

fn quantity(value: &Value) -> Result<Quantity> {
    match value.extension() {
        Some(Extension::Quantity(quantity)) => Ok(*quantity),
        _ => Ok(Quantity { nanos: i128::from(value.int()?) * ONE, is_integral: true }),
    }
}

fn nanos(value: &Value) -> Result<i128> {
    Ok(quantity(value)?.nanos)
}

pub(super) fn sign(operands: &[Value]) -> Result<Value> {
    Ok(Value::Int(nanos(&operands[0])?.cmp(&0) as i64))
}

fn to_quantity(operands: &[Value]) -> Result<Value> {
    let failed = || {
        Error::failed(
            "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'",
        )
    };
    Ok(Extension::Quantity(Quantity::parse(operands[0].text()?).ok_or_else(failed)?).into())
}

fn combine(operands: &[Value], operation: fn(i128, i128) -> i128) -> Result<Value> {
    let (a, b) = (quantity(&operands[0])?, quantity(&operands[1])?);
    let result = Quantity {
        nanos: operation(a.nanos, b.nanos),
        is_integral: a.is_integral && b.is_integral,
    };
    Ok(Extension::Quantity(result).into())
}
