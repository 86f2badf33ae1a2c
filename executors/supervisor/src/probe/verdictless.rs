//! Recognizes attempts that have failed for the checker's own reasons, and so say nothing about the program.

use quorate_seams::Clock;
use quorate_types::ContextError;
use rustix::io::Errno;
use std::error::Error;
use std::future::pending;
use std::io;
use std::iter::successors;
use std::time::Duration;

/// The checker lacks descriptors, memory or ports.
const SHORTAGES: [Errno; 5] =
    [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::NOBUFS, Errno::ADDRNOTAVAIL];
/// How often during an attempt the checker notes whether it runs. It may be late by one such step in all.
const STEPS: u32 = 4;

/// Whether an attempt has failed because the checker lacks something, or cannot ask the executor.
pub(super) fn is_of_checker(error: &ContextError) -> bool {
    successors(error.source(), |cause| (*cause).source()).any(|cause| {
        let errno = cause.downcast_ref::<io::Error>().and_then(Errno::from_io_error);
        errno.is_some_and(|errno| SHORTAGES.contains(&errno))
            || matches!(cause.downcast_ref(), Some(quorate_executor::Error::Unreachable { .. }))
    })
}

/// Resolves if the checker is kept from running for a good part of an attempt's timeout, and never otherwise.
pub(super) async fn stall(clock: &dyn Clock, timeout: Duration) -> Duration {
    let step = timeout / STEPS;
    let began = clock.now();
    let mut lost = Duration::ZERO;
    for number in 1..=STEPS {
        let due = (began + step * number).max(clock.now());
        clock.sleep_until(due).await;
        lost += clock.now() - due;
        if lost > step {
            return lost;
        }
    }
    pending().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use quorate_seams::ManualClock;

    #[test]
    fn only_a_checker_that_wakes_late_has_stalled() {
        for (steps, is_stalled) in
            [(vec![500; 4], false), (vec![1900, 100], true), (vec![5000], true)]
        {
            let clock = ManualClock::default();
            let mut stall = Box::pin(stall(&clock, Duration::from_secs(2)));
            let mut lost = stall.as_mut().now_or_never();
            for step in steps {
                clock.advance(Duration::from_millis(step));
                lost = lost.or_else(|| stall.as_mut().now_or_never());
            }
            assert_eq!(lost.is_some(), is_stalled);
        }
    }
}
