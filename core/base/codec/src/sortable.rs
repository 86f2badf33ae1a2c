//! Times and decimals of other crates, in a form whose bytes sort as they do.
//!
//! Invariant: equal values have the same form, so an offset or a trailing zero is not part of it.

#[cfg(feature = "chrono")]
mod chrono;
#[cfg(any(feature = "rust_decimal", feature = "bigdecimal"))]
mod decimal;
#[cfg(feature = "jiff")]
mod jiff;
#[cfg(test)]
mod tests;
#[cfg(feature = "time")]
mod time;

use crate::key::Key;
use crate::shape::Place;
use serde::de::{self, DeserializeOwned};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};
use std::any::type_name;
use std::fmt::Debug;

/// A time or a decimal in a key, stored in a form whose bytes sort as the values do.
///
/// | feature | types |
/// |---|---|
/// | `chrono` | `DateTime` in `Utc` or with a `FixedOffset`, `NaiveDateTime`, `NaiveDate` |
/// | `jiff` | `Timestamp`, `Zoned`, `SignedDuration`, `civil::DateTime`, `civil::Date` |
/// | `time` | `OffsetDateTime`, `UtcDateTime`, `PrimitiveDateTime`, `Date` |
/// | `rust_decimal`, `bigdecimal` | `Decimal`, `BigDecimal` |
///
/// A key keeps only what `Ord` compares: a time is read back in UTC, and a decimal without trailing zeros. In rows and commands,
/// the value is written as it is without the wrapper.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sortable<T>(pub T);

/// A type that [`Sortable`] can wrap. Other crates cannot name it.
#[diagnostic::on_unimplemented(
    message = "`Sortable` cannot wrap `{Self}`",
    note = "it wraps the times and decimals of the crates `chrono`, `jiff`, `time`, `rust_decimal` and `bigdecimal`",
    note = "each needs the feature with the name of its crate"
)]
pub trait HasForm: Sized {
    /// What is stored in a key.
    type Form: Key;

    /// `None` if the value is out of the form's range.
    fn to_form(&self) -> Option<Self::Form>;

    /// `None` if no value has this form.
    fn from_form(form: Self::Form) -> Option<Self>;
}

impl<T: HasForm + Serialize> Serialize for Sortable<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return self.0.serialize(serializer);
        }
        let form = self.0.to_form().ok_or_else(|| ser::Error::custom(out_of_range::<T>()))?;
        form.serialize(serializer)
    }
}

impl<'de, T: HasForm + DeserializeOwned> Deserialize<'de> for Sortable<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            return T::deserialize(deserializer).map(Self);
        }
        let value = T::from_form(T::Form::deserialize(deserializer)?);
        value.map(Self).ok_or_else(|| de::Error::custom(out_of_range::<T>()))
    }
}

impl<T> Key for Sortable<T>
where
    T: HasForm + Serialize + DeserializeOwned + Ord + Clone + Debug + Send + Sync + 'static,
{
    fn describe(place: &mut Place<'_>) {
        T::Form::describe(place);
    }
}

impl<T> From<T> for Sortable<T> {
    fn from(value: T) -> Self {
        Self(value)
    }
}

fn out_of_range<T>() -> String {
    format!("the key is out of the range of a sortable `{}`", type_name::<T>())
}
