use super::{HasForm, Sortable};
use crate::key;
use std::fmt::Debug;
use std::str::FromStr;

fn sort_and_are_read_back<T: HasForm + Ord + Debug>(values: &[T]) {
    let encode = |value: &T| key::to_vec(&value.to_form().unwrap()).unwrap();
    for value in values {
        let read = T::from_form(key::from_slice(&encode(value)).unwrap());
        assert_eq!(read.as_ref(), Some(value));
        for other in values {
            assert_eq!(encode(value).cmp(&encode(other)), value.cmp(other), "{value:?}, {other:?}");
        }
    }
}

fn parsed<T: FromStr<Err: Debug>>(texts: &str) -> Vec<T> {
    texts.split_whitespace().map(|text| text.parse().unwrap()).collect()
}

const INSTANTS: &str = "1969-12-31T23:59:59.25Z 1969-12-31T23:59:59.5Z 1970-01-01T00:00:00Z 2026-01-01T12:00:00Z \
    2026-01-01T13:00:00+01:00 2026-01-01T12:30:00+01:00 2026-01-01T12:00:00.5Z 2016-12-31T23:59:60Z 2017-01-01T00:00:00Z";
const DATES: &str = "0001-01-01 1969-12-31 2024-02-29 2024-12-31 2025-01-01";

#[test]
fn times_of_chrono() {
    use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, Utc};
    let mut times: Vec<DateTime<Utc>> = parsed(INSTANTS);
    times.extend([DateTime::<Utc>::MIN_UTC, DateTime::<Utc>::MAX_UTC]);
    sort_and_are_read_back(&times);
    sort_and_are_read_back::<NaiveDateTime>(&Vec::from_iter(times.iter().map(DateTime::naive_utc)));
    sort_and_are_read_back::<DateTime<FixedOffset>>(&parsed(INSTANTS));
    sort_and_are_read_back(&[parsed(DATES), vec![NaiveDate::MIN, NaiveDate::MAX]].concat());
}

#[test]
fn times_of_jiff() {
    use jiff::civil::{Date, DateTime};
    use jiff::tz::{TimeZone, offset};
    use jiff::{SignedDuration, Timestamp};
    let times: Vec<Timestamp> = parsed(INSTANTS);
    let zoned = Vec::from_iter(times.iter().map(|it| it.to_zoned(TimeZone::fixed(offset(2)))));
    let civil = Vec::from_iter(zoned.iter().map(jiff::Zoned::datetime));
    sort_and_are_read_back(&[times, vec![Timestamp::MIN, Timestamp::MAX]].concat());
    sort_and_are_read_back(&zoned);
    sort_and_are_read_back(&[civil, vec![DateTime::MIN, DateTime::MAX]].concat());
    sort_and_are_read_back(&[parsed(DATES), vec![Date::MIN, Date::MAX]].concat());
    sort_and_are_read_back(&[-1500, -1000, -1, 0, 999, 1000].map(SignedDuration::from_millis));
}

#[test]
fn times_of_time() {
    use time::{Date, Duration, OffsetDateTime, PrimitiveDateTime, UtcDateTime, UtcOffset};
    let at = |(milliseconds, hours)| {
        let offset = UtcOffset::from_hms(hours, 0, 0).unwrap();
        (OffsetDateTime::UNIX_EPOCH + Duration::milliseconds(milliseconds)).to_offset(offset)
    };
    let times = [(-1500, 0), (-1, 5), (0, 0), (0, -3), (1, -8), (1 << 41, 1)].map(at);
    sort_and_are_read_back(&times);
    sort_and_are_read_back(&times.map(UtcDateTime::from));
    sort_and_are_read_back(&[PrimitiveDateTime::MIN, PrimitiveDateTime::MAX]);
    sort_and_are_read_back(&[Date::MIN, times[0].date(), times[2].date(), Date::MAX]);
}

#[test]
fn decimals() {
    let numbers = "-79228162514264337593543950335 -100 -10.5 -10 -9.99 -0.01 -0 0 0.00 0.0000000000000000000000000001 \
        0.1 0.101 1 1.0 1.00 1.5 9 10 10.01 1200 79228162514264337593543950335";
    sort_and_are_read_back::<rust_decimal::Decimal>(&parsed(numbers));
    sort_and_are_read_back::<bigdecimal::BigDecimal>(&parsed(&format!("{numbers} 1e100 -1e-100")));
}

#[test]
fn a_row_has_the_value_as_without_the_wrapper() {
    let time: chrono::DateTime<chrono::FixedOffset> = "2026-01-01T13:00:00+01:00".parse().unwrap();
    assert_eq!(crate::to_vec(&Sortable(time)), crate::to_vec(&time));
    assert_eq!(key::to_vec_checked(&Sortable(time)), key::to_vec(&(time.timestamp(), 0_u32)));
}
