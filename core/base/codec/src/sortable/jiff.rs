//! The forms of jiff's times.

use super::HasForm;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp, Zoned};

const NANOSECONDS_PER_SECOND: u32 = 1_000_000_000;

/// Seconds, rounded down, and nanoseconds.
impl HasForm for SignedDuration {
    type Form = (i64, u32);

    fn to_form(&self) -> Option<Self::Form> {
        let seconds = self.as_nanos().div_euclid(NANOSECONDS_PER_SECOND.into());
        let nanoseconds = self.as_nanos().rem_euclid(NANOSECONDS_PER_SECOND.into());
        Some((seconds.try_into().ok()?, nanoseconds.try_into().ok()?))
    }

    fn from_form((seconds, nanoseconds): Self::Form) -> Option<Self> {
        Self::from_secs(seconds).checked_add(Self::from_nanos(nanoseconds.into()))
    }
}

/// The time since 1970.
impl HasForm for Timestamp {
    type Form = (i64, u32);

    fn to_form(&self) -> Option<Self::Form> {
        self.as_duration().to_form()
    }

    fn from_form(form: Self::Form) -> Option<Self> {
        let since = SignedDuration::from_form(form)?;
        Self::new(since.as_secs(), since.subsec_nanos()).ok()
    }
}

impl HasForm for Zoned {
    type Form = (i64, u32);

    fn to_form(&self) -> Option<Self::Form> {
        self.timestamp().to_form()
    }

    fn from_form(form: Self::Form) -> Option<Self> {
        Some(Timestamp::from_form(form)?.to_zoned(TimeZone::UTC))
    }
}

impl HasForm for DateTime {
    type Form = (i64, u32);

    fn to_form(&self) -> Option<Self::Form> {
        self.duration_since(EPOCH).to_form()
    }

    fn from_form(form: Self::Form) -> Option<Self> {
        EPOCH.checked_add(SignedDuration::from_form(form)?).ok()
    }
}

const EPOCH: DateTime = DateTime::from_parts(Date::constant(1970, 1, 1), Time::midnight());

/// The year, and the day in it.
impl HasForm for Date {
    type Form = (i32, u16);

    fn to_form(&self) -> Option<Self::Form> {
        Some((self.year().into(), self.day_of_year().try_into().ok()?))
    }

    fn from_form((year, day): Self::Form) -> Option<Self> {
        let first = Self::new(year.try_into().ok()?, 1, 1).ok()?;
        first.with().day_of_year(day.try_into().ok()?).build().ok()
    }
}
