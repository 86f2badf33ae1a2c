//! The grammar of quantities. [`Quantity`](crate::Quantity), the canonical spelling and CEL share it, and each calculates
//! with the precision that it needs.

/// The suffixes for 10⁻⁹ to 10¹⁸.
pub const DECIMAL: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];
/// The suffixes for 1024⁰ to 1024⁶.
pub const BINARY: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

/// The factor that follows a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suffix {
    /// A power of ten as a letter.
    Decimal(i32),
    /// A power of ten as `e3`.
    Exponent(i32),
    /// A power of 1024.
    Binary(usize),
}

impl Suffix {
    fn parse(text: &str) -> Option<Self> {
        if let Some((power, _)) = (-9..).step_by(3).zip(DECIMAL).find(|(_, name)| *name == text) {
            return Some(Self::Decimal(power));
        }
        match BINARY.iter().position(|name| *name == text) {
            Some(power) => Some(Self::Binary(power)),
            None => text.strip_prefix(['e', 'E'])?.parse().ok().map(Self::Exponent),
        }
    }
}

/// Skips the sign, and returns what is before the point, what is after it, and the suffix. Without a suffix, the text
/// is no quantity. With one, the other two are digits or empty.
#[must_use]
pub fn split(text: &str) -> (&str, &str, Option<Suffix>) {
    let rest = text.strip_prefix(['+', '-']).unwrap_or(text);
    let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
    let (number, suffix) = rest.split_at(end);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    (whole, fraction, Suffix::parse(suffix).filter(|_| !text.is_empty() && !fraction.contains('.')))
}
