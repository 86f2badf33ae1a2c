//! C functions that the standard library does not expose.
//!
//! They are declared here instead of taken from a crate, so that a single call of `rustc` builds
//! the probe.

#![allow(unsafe_code, reason = "signals and sessions have no safe form in the standard library")]

use std::sync::atomic::{AtomicI32, Ordering};

const IGNORE: usize = 1;

/// The exit code after a trapped signal.
static CODE: AtomicI32 = AtomicI32::new(0);

unsafe extern "C" {
    fn signal(number: i32, action: usize) -> usize;
    fn kill(pid: i32, number: i32) -> i32;
    fn getpid() -> i32;
    fn getuid() -> u32;
    fn setsid() -> i32;
    fn syscall(number: isize, ...) -> isize;
    fn _exit(code: i32) -> !;
}

/// Ignores a signal.
pub(crate) fn ignore(number: i32) {
    // SAFETY: `SIG_IGN` is a valid action for any number; a bad number is an error without effect.
    unsafe { signal(number, IGNORE) };
}

/// Exits with a code when a signal arrives.
pub(crate) fn trap(number: i32, code: i32) {
    CODE.store(code, Ordering::SeqCst);
    let action = leave as extern "C" fn(i32);
    // SAFETY: the handler has the signature that `signal` expects, and calls only async-signal-safe
    // functions.
    unsafe { signal(number, action as usize) };
}

/// Ends the program with a code.
pub(crate) fn exit(code: i32) -> ! {
    std::process::exit(code)
}

/// Nothing to do: signals are delivered without polling.
pub(crate) fn poll_stop() {}

/// Blocks; signal handlers still run.
pub(crate) fn rest() {
    std::thread::park();
}

/// Sends this process a signal.
pub(crate) fn raise(number: i32) {
    // SAFETY: neither call accesses this program's memory.
    unsafe { kill(getpid(), number) };
}

/// The user that this process runs as.
pub(crate) fn user() -> u32 {
    // SAFETY: does not access this program's memory.
    unsafe { getuid() }
}

/// Leaves the parent's session and process group.
pub(crate) fn leave_session() {
    // SAFETY: does not access this program's memory. For a group leader, this is an error without
    // effect.
    unsafe { setsid() };
}

/// Makes a system call whose further arguments are all -1. Returns 0 if it succeeds.
pub(crate) fn errno_of(number: isize, first: isize) -> i32 {
    // SAFETY: -1 is no address of this program, and no case passes one as the first argument.
    match unsafe { syscall(number, first, -1_isize, -1_isize, -1_isize, -1_isize, -1_isize) } {
        -1 => std::io::Error::last_os_error().raw_os_error().unwrap_or(-1),
        _ => 0,
    }
}

extern "C" fn leave(_number: i32) {
    // SAFETY: `_exit` is async-signal-safe.
    unsafe { _exit(CODE.load(Ordering::SeqCst)) }
}
