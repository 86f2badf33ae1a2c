//! The form of decimals, which is the same for each crate.

use super::HasForm;
use crate::Descending;
use serde::{Deserialize, Serialize};

/// A number by its sign and its [`Magnitude`].
#[derive(Clone, Debug, PartialEq, Eq, crate::Key, Serialize, Deserialize)]
#[key(crate = "crate")]
pub enum Number {
    Negative(Descending<Magnitude>),
    Zero,
    Positive(Magnitude),
}

/// An exponent and digits, for `0.digits * 10^exponent`. Neither the first nor the last digit is 0.
type Magnitude = (i16, Vec<u8>);

impl Number {
    /// The number `integer / 10^scale`.
    fn new(integer: &str, scale: i64) -> Option<Self> {
        let unsigned = integer.trim_start_matches('-');
        let digits: Vec<u8> = unsigned.trim_end_matches('0').bytes().map(|it| it - b'0').collect();
        if digits.is_empty() {
            return Some(Self::Zero);
        }
        let exponent = i64::try_from(unsigned.len()).ok()?.checked_sub(scale)?;
        let magnitude = (exponent.try_into().ok()?, digits);
        if integer.starts_with('-') {
            Some(Self::Negative(Descending(magnitude)))
        } else {
            Some(Self::Positive(magnitude))
        }
    }

    /// The integer and the scale, as [`Number::new`] takes them.
    fn into_parts(self) -> Option<(String, i64)> {
        let (sign, (exponent, digits)) = match self {
            Self::Negative(Descending(magnitude)) => ("-", magnitude),
            Self::Zero => return Some(("0".to_owned(), 0)),
            Self::Positive(magnitude) => ("", magnitude),
        };
        let scale = i64::try_from(digits.len()).ok()? - i64::from(exponent);
        let digits = digits.iter().map(|&digit| char::from_digit(digit.into(), 10));
        Some(([sign, &digits.collect::<Option<String>>()?].concat(), scale))
    }
}

#[cfg(feature = "rust_decimal")]
impl HasForm for rust_decimal::Decimal {
    type Form = Number;

    fn to_form(&self) -> Option<Number> {
        Number::new(&self.mantissa().to_string(), self.scale().into())
    }

    fn from_form(form: Number) -> Option<Self> {
        let (integer, scale) = form.into_parts()?;
        let zeros = 10_i128.checked_pow((-scale).max(0).try_into().ok()?)?;
        let mantissa = integer.parse::<i128>().ok()?.checked_mul(zeros)?;
        Self::try_from_i128_with_scale(mantissa, scale.max(0).try_into().ok()?).ok()
    }
}

#[cfg(feature = "bigdecimal")]
impl HasForm for bigdecimal::BigDecimal {
    type Form = Number;

    fn to_form(&self) -> Option<Number> {
        let (integer, scale) = self.as_bigint_and_exponent();
        Number::new(&integer.to_string(), scale)
    }

    fn from_form(form: Number) -> Option<Self> {
        let (integer, scale) = form.into_parts()?;
        Some(Self::new(integer.parse().ok()?, scale))
    }
}
