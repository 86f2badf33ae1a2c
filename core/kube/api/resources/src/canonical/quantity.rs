//! The canonical spelling of quantities: without a fraction, with the largest suffix of the same family that loses
//! nothing. `0.5` is `500m`, `1024Mi` is `1Gi`. Amounts are rounded up to `1n`.
//!
//! The calculation is in decimal digits, so that it is exact.

use quorate_types::quantity_syntax::{BINARY, DECIMAL, Suffix, split};

/// The exponent of the smallest amount.
const NANO: i64 = -9;
/// The most digits of an amount. Go calculates with all of them, so that `1e2000000000` would stall its clients.
const MAX_DIGITS: i64 = 1000;

/// Respells a quantity; `None` if the text is none.
pub(super) fn respell(text: &mut String) -> Option<()> {
    let given = text.trim();
    let sign = if given.starts_with('-') { "-" } else { "" };
    let (whole, fraction, suffix) = split(given);
    let suffix = suffix?;
    let (power, doublings) = match suffix {
        Suffix::Decimal(power) | Suffix::Exponent(power) => (i64::from(power), 0),
        Suffix::Binary(doublings) => (0, doublings),
    };
    if i64::try_from(whole.len()).ok()? + power.max(0) > MAX_DIGITS {
        return None;
    }
    let exponent = power - i64::try_from(fraction.len()).ok()?;
    let is_kept = match suffix {
        Suffix::Binary(power) => {
            given.len() == whole.len() + BINARY[power].len()
                && is_small(whole)
                && power < BINARY.len() - 1
        }
        _ => looks_canonical(whole.trim_start_matches('0'), fraction, exponent),
    };
    if is_kept && given.len() == text.len() {
        return Some(());
    }
    let digits = whole.bytes().chain(fraction.bytes()).rev().map(|digit| digit - b'0').collect();
    let mut amount = Amount { digits, exponent };
    (0..doublings).for_each(|_| amount.multiply(1024));
    amount.round_up();
    match amount.spell(suffix) {
        Some(spelled) if spelled == "0" => *text = spelled,
        Some(spelled) => *text = format!("{sign}{spelled}"),
        None => *text = given.to_owned(),
    }
    Some(())
}

/// Whether digits are a number from 1 to 999 without leading zeros.
fn is_small(digits: &str) -> bool {
    (1..=3).contains(&digits.len()) && !digits.starts_with('0')
}

/// Whether Kubernetes keeps a decimal text as it is. Its test lets a few others pass, such as `1.500` and `+1`.
fn looks_canonical(whole: &str, fraction: &str, exponent: i64) -> bool {
    let last = if fraction.is_empty() { whole } else { fraction };
    !whole.is_empty()
        && whole.len() + fraction.len() <= 18
        && exponent >= NANO
        && exponent % 3 == 0
        && !last.ends_with("000")
}

/// Digits, the lowest first, times a power of ten.
struct Amount {
    digits: Vec<u8>,
    exponent: i64,
}

impl Amount {
    fn multiply(&mut self, factor: u32) {
        let lowest = |number: u32| u8::try_from(number % 10).unwrap_or_default();
        let mut carry = 0;
        for digit in &mut self.digits {
            carry += u32::from(*digit) * factor;
            (*digit, carry) = (lowest(carry), carry / 10);
        }
        while carry > 0 {
            self.digits.push(lowest(carry));
            carry /= 10;
        }
    }

    /// Rounds up to the smallest amount, and removes the zeros at both ends.
    fn round_up(&mut self) {
        self.trim();
        if self.exponent < NANO && !self.digits.is_empty() {
            let cut = usize::try_from(NANO - self.exponent).unwrap_or(usize::MAX);
            self.digits.drain(..cut.min(self.digits.len()));
            self.digits.push(0);
            let nines = self.digits.iter().take_while(|digit| **digit == 9).count();
            self.digits[..nines].fill(0);
            self.digits[nines] += 1;
            self.exponent = NANO;
            self.trim();
        }
    }

    fn trim(&mut self) {
        while self.digits.last() == Some(&0) {
            self.digits.pop();
        }
        let zeros = self.digits.iter().take_while(|digit| **digit == 0).count();
        self.digits.drain(..zeros);
        self.exponent += i64::try_from(zeros).unwrap_or_default();
    }

    /// The whole units, at most the largest 64-bit integer, which is the limit of binary quantities.
    fn units(&self) -> i64 {
        let fraction = usize::try_from(-self.exponent).unwrap_or(0);
        let append = |sum: i64, digit: &u8| sum.saturating_mul(10).saturating_add((*digit).into());
        let whole = self.digits.iter().skip(fraction).rev().fold(0, append);
        whole.saturating_mul(10_i64.saturating_pow(u32::try_from(self.exponent).unwrap_or(0)))
    }

    /// `None` if no suffix is large enough.
    fn spell(&self, suffix: Suffix) -> Option<String> {
        if self.digits.is_empty() {
            return Some("0".to_owned());
        }
        let units = self.units();
        let is_whole = units == i64::MAX || (self.exponent >= 0 && units >= 1024);
        if matches!(suffix, Suffix::Binary(_)) && is_whole {
            let power = units.trailing_zeros() / 10;
            let name = BINARY.get(usize::try_from(power).ok()?)?;
            return Some(format!("{}{name}", units >> (10 * power)));
        }
        let zeros = self.exponent.rem_euclid(3);
        let exponent = self.exponent - zeros;
        let digits = self.digits.iter().rev().map(|digit| char::from(b'0' + digit));
        let number: String = digits.chain((0..zeros).map(|_| '0')).collect();
        Some(match suffix {
            Suffix::Exponent(_) if exponent != 0 => format!("{number}e{exponent}"),
            _ => number + *DECIMAL.get(usize::try_from((exponent - NANO) / 3).ok()?)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use quorate_types::Quantity;

    fn respelled(text: &str) -> Option<String> {
        let mut text = text.to_owned();
        respell(&mut text).map(|()| text)
    }

    #[test]
    fn quantities_are_spelled_as_kubernetes_spells_them() {
        let cases = "0.5=500m 1.0=1 1000=1k 1500=1500 1000m=1 0.1m=100u -0.5=-500m -0=0 0Gi=0 Mi=0 \
            1.500=1.500 +1=+1 1024Mi=1Gi 1.5Gi=1536Mi 0.1Ki=102400m 0.5Ki=512 1000Ki=1000Ki 1e3=1e3 \
            1000e0=1e3 12e4=120e3 1e-10=1e-9 1e-2000000000=1e-9 1.2345678912=1234567892n \
            0.9999999999=1 9Ei=9223372036854775807 1000E=1000E";
        for (given, expected) in cases.split(' ').map(|case| case.split_once('=').unwrap()) {
            assert_eq!(respelled(given).as_deref(), Some(expected), "{given}");
        }
        assert_eq!(respelled(" 1 ").as_deref(), Some("1"));
        for text in ["", "1e", "1GB", "1.2.3", "1 Mi", "--1", "é"] {
            assert_eq!(respelled(text), None, "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// Quotas, limits and the scheduler take what they cannot read for nothing.
        #[test]
        fn whatever_is_stored_can_be_counted(
            text in " ?[-+]?[0-9]{0,45}(\\.[0-9]{0,25})?(n||E|Ei|[eE][-+]?[0-9]{1,3})",
        ) {
            if let Some(stored) = respelled(&text) {
                prop_assert!(stored.parse::<Quantity>().is_ok(), "{}", stored);
            }
        }

        #[test]
        fn the_amount_is_unchanged_and_the_spelling_final(
            text in "-?[0-9]{1,6}(\\.[0-9]{0,5})?(n|u|m||k|G|Ki|Mi|Gi|e-?[0-4])",
        ) {
            let once = respelled(&text).unwrap();
            prop_assert_eq!(once.parse::<Quantity>().unwrap(), text.parse::<Quantity>().unwrap());
            // Kubernetes spells 2.9296875Ki as 3000, and that as 3k.
            if !text.ends_with('i') {
                prop_assert_eq!(respelled(&once), Some(once.clone()));
            }
        }
    }
}
