//! The schedules of cron jobs: five fields or a name, in a time zone.
//!
//! Validation rejects what cannot be parsed here; the controller calculates the next time.
//!
//! ```
//! use quorate_kinds::cron::Schedule;
//! let schedule = Schedule::parse("30 9 * * mon-fri", Some("Europe/Berlin"))?;
//! assert_eq!(schedule.next_after(1_767_225_600), Some(1_767_256_200)); // 2026-01-01 and a Thursday
//! # Ok::<(), quorate_kinds::cron::ScheduleError>(())
//! ```

#[doc(inline)]
pub use quorate_cron::{Schedule, ScheduleError};
