//! The forms of chrono's times.

use super::HasForm;
use chrono::{DateTime, Datelike, FixedOffset, NaiveDate, NaiveDateTime, Utc};

/// Seconds since 1970, and nanoseconds. In a leap second, these exceed a second.
impl HasForm for DateTime<Utc> {
    type Form = (i64, u32);

    fn to_form(&self) -> Option<Self::Form> {
        Some((self.timestamp(), self.timestamp_subsec_nanos()))
    }

    fn from_form((seconds, nanoseconds): Self::Form) -> Option<Self> {
        Self::from_timestamp(seconds, nanoseconds)
    }
}

impl HasForm for DateTime<FixedOffset> {
    type Form = (i64, u32);

    fn to_form(&self) -> Option<Self::Form> {
        self.to_utc().to_form()
    }

    fn from_form(form: Self::Form) -> Option<Self> {
        Some(DateTime::<Utc>::from_form(form)?.fixed_offset())
    }
}

impl HasForm for NaiveDateTime {
    type Form = (i64, u32);

    fn to_form(&self) -> Option<Self::Form> {
        self.and_utc().to_form()
    }

    fn from_form(form: Self::Form) -> Option<Self> {
        Some(DateTime::<Utc>::from_form(form)?.naive_utc())
    }
}

/// The year, and the day in it.
impl HasForm for NaiveDate {
    type Form = (i32, u16);

    fn to_form(&self) -> Option<Self::Form> {
        Some((self.year(), self.ordinal().try_into().ok()?))
    }

    fn from_form((year, day): Self::Form) -> Option<Self> {
        Self::from_yo_opt(year, day.into())
    }
}
