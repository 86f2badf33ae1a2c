//! The forms of the times of the crate `time`.

use super::HasForm;
use time::{Date, OffsetDateTime, PrimitiveDateTime, UtcDateTime};

/// Seconds since 1970, and nanoseconds.
impl HasForm for OffsetDateTime {
    type Form = (i64, u32);

    fn to_form(&self) -> Option<Self::Form> {
        Some((self.unix_timestamp(), self.nanosecond()))
    }

    fn from_form((seconds, nanoseconds): Self::Form) -> Option<Self> {
        Self::from_unix_timestamp(seconds).ok()?.replace_nanosecond(nanoseconds).ok()
    }
}

impl HasForm for UtcDateTime {
    type Form = (i64, u32);

    fn to_form(&self) -> Option<Self::Form> {
        OffsetDateTime::from(*self).to_form()
    }

    fn from_form(form: Self::Form) -> Option<Self> {
        OffsetDateTime::from_form(form).map(Self::from)
    }
}

impl HasForm for PrimitiveDateTime {
    type Form = (i64, u32);

    fn to_form(&self) -> Option<Self::Form> {
        self.assume_utc().to_form()
    }

    fn from_form(form: Self::Form) -> Option<Self> {
        OffsetDateTime::from_form(form).map(|time| Self::new(time.date(), time.time()))
    }
}

/// The year, and the day in it.
impl HasForm for Date {
    type Form = (i32, u16);

    fn to_form(&self) -> Option<Self::Form> {
        Some(self.to_ordinal_date())
    }

    fn from_form((year, day): Self::Form) -> Option<Self> {
        Self::from_ordinal_date(year, day).ok()
    }
}
