//! Whether the time of day is set, and kept right.

use crate::doctor::{Check, Finding};
use quorate_seams::WallTime;
use std::time::Duration;

/// The start of 2026. A clock that shows an earlier time has not been set.
const EARLIEST: WallTime = WallTime(Duration::from_secs(1_767_225_600));
const REMEDY: &str = "run 'timedatectl set-ntp true', or start chrony or another NTP client";

pub(crate) fn check(now: WallTime) -> Finding {
    judge(now, is_synchronized())
}

fn judge(now: WallTime, is_synchronized: Option<bool>) -> Finding {
    if now < EARLIEST {
        let cause =
            "the clock is not set: this machine and others reject each other's certificates";
        return Check::Clock.failure(cause, REMEDY);
    }
    match is_synchronized {
        Some(true) => Check::Clock.ok("synchronized"),
        Some(false) => Check::Clock.warning(
            "nothing synchronizes the clock: if it drifts, certificates and tokens expire at the \
             wrong time",
            REMEDY,
        ),
        None => Check::Clock.ok("set; the kernel does not tell whether it is synchronized"),
    }
}

/// Whether an NTP client keeps the kernel's estimate of the error below its maximum, which is also
/// how `timedatectl` tells. The flag `STA_UNSYNC` is no guide: clients may leave it set on purpose.
#[expect(unsafe_code, reason = "there is no safe form of this system call")]
fn is_synchronized() -> Option<bool> {
    // SAFETY: the structure consists of integers, for which zero is valid.
    let mut state: libc::timex = unsafe { std::mem::zeroed() };
    // SAFETY: the pointer is valid. With `modes` zero, the call changes nothing.
    let outcome = unsafe { libc::adjtimex(&raw mut state) };
    (outcome >= 0).then_some(state.maxerror < 16_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::Severity;

    #[test]
    fn a_clock_that_is_not_set_fails_and_one_that_may_drift_warns() {
        assert_eq!(judge(WallTime(Duration::from_secs(600)), None).severity, Severity::Failure);
        assert_eq!(judge(EARLIEST, Some(false)).severity, Severity::Warning);
        assert_eq!(judge(EARLIEST, Some(true)).severity, Severity::Ok);
    }
}
