//! Lets other threads interrupt a thread with long work sooner.
//!
//! Used by [`workers`](crate::flow_control::workers).
//!
//! Whatever its priority, a thread that wakes up waits until the running one has used up its time slice, and Linux
//! checks that only at the next scheduler tick, which can be 4 ms later. A short request needs several threads, and
//! each of them waits. Only a thread with a longer slice than the one that wakes up is preempted at once; its share
//! of the processor stays the same. Threads can choose their slice since Linux 6.12. On older kernels, this module
//! has no effect.
#![allow(unsafe_code, reason = "there is no safe form of these two system calls")]

use libc::{SYS_sched_getattr, SYS_sched_setattr, sched_attr, syscall};

/// Nanoseconds: longer than the default slice, which is at most 3 ms. The longer it is, the longer a thread waits for
/// its first turn on a busy machine.
const LONG_SLICE_NANOS: u64 = 4_000_000;
/// The default policy. A thread with another one was given it on purpose and stays as it is.
const SCHED_OTHER: u32 = 0;
/// `SCHED_ATTR_SIZE_VER0`: the kernel also accepts longer versions of the structure.
const SIZE: u32 = 48;
const _: () = assert!(size_of::<sched_attr>() == SIZE as usize);
/// `SCHED_FLAG_RESET_ON_FORK`: threads that this one starts have the default slice.
const RESET_ON_FORK: u64 = 1;

/// From now on, threads that wake up preempt this one.
pub(crate) fn lengthen() {
    if let Some(own) = with_default_policy() {
        let sched_flags = own.sched_flags | RESET_ON_FORK;
        set(sched_attr { sched_runtime: LONG_SLICE_NANOS, sched_flags, ..own });
    }
}

/// Runs a function during which threads that wake up preempt this one.
pub(crate) fn lengthened<T>(work: impl FnOnce() -> T) -> T {
    let before = with_default_policy();
    if let Some(before) = before {
        set(sched_attr { sched_runtime: LONG_SLICE_NANOS, ..before });
    }
    let _restored = Restored(before);
    work()
}

/// Restores the attributes of this thread on drop, so also after a panic.
struct Restored(Option<sched_attr>);

impl Drop for Restored {
    fn drop(&mut self) {
        if let Some(before) = self.0 {
            set(before);
        }
    }
}

/// The scheduling attributes of this thread, if it has the default policy.
fn with_default_policy() -> Option<sched_attr> {
    own().filter(|own| own.sched_policy == SCHED_OTHER)
}

/// The scheduling attributes of this thread; `None` if they cannot be read.
fn own() -> Option<sched_attr> {
    let mut own = sched_attr {
        size: SIZE,
        sched_policy: SCHED_OTHER,
        sched_flags: 0,
        sched_nice: 0,
        sched_priority: 0,
        sched_runtime: 0,
        sched_deadline: 0,
        sched_period: 0,
    };
    // SAFETY: the structure has the size that is passed, and the kernel writes no more.
    let done = unsafe { syscall(SYS_sched_getattr, 0, &raw mut own, SIZE, 0) };
    (done == 0).then_some(own)
}

/// Sets the scheduling attributes of this thread. If that is not allowed, others wait a little longer.
fn set(own: sched_attr) {
    // SAFETY: the structure has the size that it states, and the kernel only reads it.
    let _ = unsafe { syscall(SYS_sched_setattr, 0, &raw const own, 0) };
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slice() -> u64 {
        own().expect("every thread may know").sched_runtime
    }

    /// Kernels without slices for threads report zero.
    fn longer_than(before: u64) -> u64 {
        if before == 0 { 0 } else { LONG_SLICE_NANOS }
    }

    #[test]
    fn a_thread_has_a_longer_slice_once_it_asks_for_one() {
        let chosen = std::thread::spawn(|| {
            let before = slice();
            lengthen();
            let started = std::thread::spawn(slice).join();
            [before, slice(), started.expect("nothing panics")]
        });
        let [before, after, started] = chosen.join().expect("nothing panics");
        assert_eq!(after, longer_than(before));
        assert_eq!(started, before, "it is for no other thread");
    }

    #[test]
    fn a_slice_is_longer_only_during_the_work_that_it_is_for() {
        let before = slice();
        assert_eq!(lengthened(slice), longer_than(before));
        assert_eq!(slice(), before);
    }
}
