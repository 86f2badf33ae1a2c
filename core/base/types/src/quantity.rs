//! Resource quantities: `250m`, `64Mi`, `1.5`, `2e3`.
//!
//! Source of the grammar: Kubernetes' "Quantity" documentation. Values are kept in thousandths as
//! `i128`; finer input rounds up, as Kubernetes does below nano, and larger input than Kubernetes
//! allows counts as the largest amount. The original text is not kept: `0.5` is written as `500m`.

use crate::quantity_syntax::{Suffix, split};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::str::FromStr;
use thiserror::Error;

/// The largest amount, in thousandths.
const MAX_MILLIS: i128 = i64::MAX as i128 * 1000;
/// How many decimals are read. The others only decide whether the amount is rounded up.
const DECIMALS: usize = 15;

/// An amount of a resource, such as `250m` of cpu.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Quantity {
    milli: i128,
}

/// Why a text is not a quantity.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{text:?} is not a quantity: {reason} (examples: 250m, 0.5, 64Mi, 2Gi)")]
pub struct QuantityError {
    text: String,
    reason: &'static str,
}

impl Quantity {
    /// Zero of anything.
    pub const ZERO: Self = Self { milli: 0 };

    /// From thousandths: `Quantity::from_milli(250)` is `250m`.
    #[must_use]
    pub const fn from_milli(milli: i128) -> Self {
        Self { milli }
    }

    /// From whole units.
    #[must_use]
    pub const fn from_units(units: i64) -> Self {
        Self { milli: units as i128 * 1000 }
    }

    /// In thousandths: millicores for cpu.
    #[must_use]
    pub const fn milli(self) -> i128 {
        self.milli
    }

    /// In whole units, rounded up: bytes for memory.
    #[must_use]
    pub const fn units(self) -> i128 {
        self.milli.div_euclid(1000) + (self.milli.rem_euclid(1000) != 0) as i128
    }

    /// Sum, saturating at the ends of the range.
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self { milli: self.milli.saturating_add(other.milli) }
    }

    /// Difference, saturating at the ends of the range.
    #[must_use]
    pub const fn minus(self, other: Self) -> Self {
        Self { milli: self.milli.saturating_sub(other.milli) }
    }
}

/// A number times a power of ten, in thousandths; `None` if that overflows.
fn with_exponent(whole: &str, fraction: &str, power: i32) -> Option<i128> {
    let digits = format!("{whole}{fraction}");
    let point = i64::try_from(whole.len()).ok()? + i64::from(power) + 3;
    let point = usize::try_from(point).unwrap_or(0);
    let (kept, finer) = digits.split_at(point.min(digits.len()));
    let milli = match kept.trim_start_matches('0') {
        "" => 0,
        number => {
            let zeros = u32::try_from(point - kept.len()).ok()?;
            number.parse::<i128>().ok()?.checked_mul(10i128.checked_pow(zeros)?)?
        }
    };
    milli.checked_add(finer.bytes().any(|digit| digit != b'0').into())
}

/// A number times `factor / divisor`; `None` if that overflows.
fn with_factor(whole: &str, fraction: &str, factor: i128, divisor: i128) -> Option<i128> {
    // Programs that calculate with floating-point numbers write `0.30000000000000004`.
    let (fraction, finer) = fraction.split_at(fraction.len().min(DECIMALS));
    let is_finer = finer.bytes().any(|digit| digit != b'0');
    let divisor = divisor * 10i128.pow(u32::try_from(fraction.len()).unwrap_or(0));
    let product = format!("{whole}{fraction}").parse::<i128>().ok()?.checked_mul(factor)?;
    (product / divisor).checked_add((is_finer || product % divisor != 0).into())
}

impl FromStr for Quantity {
    type Err = QuantityError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let fail = |reason| QuantityError { text: text.to_owned(), reason };
        let (whole, fraction, suffix) = split(text);
        if whole.is_empty() && fraction.is_empty() {
            return Err(fail("no digits"));
        }
        if fraction.contains('.') {
            return Err(fail("not a number"));
        }
        let ten = |power: i32| 10i128.pow(power.max(0).unsigned_abs());
        let milli = match suffix {
            Some(Suffix::Exponent(power)) => with_exponent(whole, fraction, power),
            Some(Suffix::Decimal(power)) => {
                with_factor(whole, fraction, ten(power + 3), ten(-power - 3))
            }
            Some(Suffix::Binary(power)) => with_factor(whole, fraction, 1000 << (10 * power), 1),
            None => {
                return Err(fail(
                    "unknown suffix, use n u m k M G T P E Ki Mi Gi Ti Pi Ei or e<n>",
                ));
            }
        };
        let milli = milli.unwrap_or(MAX_MILLIS).min(MAX_MILLIS);
        Ok(Self { milli: if text.starts_with('-') { -milli } else { milli } })
    }
}

impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.milli % 1000 != 0 {
            return write!(f, "{}m", self.milli);
        }
        let units = self.milli / 1000;
        for (suffix, shift) in
            [("Ei", 60), ("Pi", 50), ("Ti", 40), ("Gi", 30), ("Mi", 20), ("Ki", 10)]
        {
            if units != 0 && units % (1i128 << shift) == 0 {
                return write!(f, "{}{suffix}", units >> shift);
            }
        }
        write!(f, "{units}")
    }
}

impl Serialize for Quantity {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Quantity {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn milli(text: &str) -> i128 {
        text.parse::<Quantity>().unwrap().milli()
    }

    #[test]
    fn suffixes_scale_as_published() {
        assert_eq!(milli("250m"), 250);
        assert_eq!(milli("0.5"), 500);
        assert_eq!(milli("64Mi"), 64 * 1024 * 1024 * 1000);
        assert_eq!(milli("1k"), 1_000_000);
        assert_eq!(milli("2e3"), 2_000_000);
        assert_eq!(milli("1.5Gi"), 3 * 512 * 1024 * 1024 * 1000);
        assert_eq!(milli("-1"), -1000);
        assert_eq!(milli("1n"), 1, "below a thousandth rounds up");
    }

    #[test]
    fn long_numbers_are_rounded_up_and_capped() {
        assert_eq!(milli("0.30000000000000004"), 301);
        assert_eq!(milli("0.30000000000000000"), 300);
        assert_eq!(milli("1.00000000000000000001Ki"), 1_024_001);
        assert_eq!(milli("9223372036854775807"), MAX_MILLIS);
        assert_eq!(milli("-999999999999999Ei"), -MAX_MILLIS);
        assert_eq!(milli(&"9".repeat(50)), MAX_MILLIS);
    }

    #[test]
    fn every_exponent_is_read() {
        for text in ["1e19", "1e30", "0.1E+40", "1e2147483647"] {
            assert_eq!(milli(text), MAX_MILLIS, "{text}");
        }
        assert_eq!(milli("0e2147483647"), 0);
        assert_eq!(milli("1e-2147483648"), 1);
        assert_eq!(milli("-12.3451e0"), -12_346);
        assert_eq!(milli("0.00000000000000000005e20"), 5000);
        assert_eq!(milli(&format!("7{}e-50", "0".repeat(50))), 7000);
    }

    #[test]
    fn invalid_quantities_are_refused_with_their_text() {
        for text in ["", "abc", "1.2.3", "1Qi", "10 Mi", "--1"] {
            let error = text.parse::<Quantity>().unwrap_err().to_string();
            assert!(error.contains(&format!("{text:?}")), "{error}");
        }
    }

    proptest! {
        #[test]
        fn text_form_reads_back(milli in -1_000_000_000_000i128..1_000_000_000_000) {
            let quantity = Quantity::from_milli(milli);
            prop_assert_eq!(quantity.to_string().parse::<Quantity>().unwrap(), quantity);
        }
    }
}
