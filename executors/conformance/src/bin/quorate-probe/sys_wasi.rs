//! The replacement for signals under WASI: the guest asks its host whether it should stop.
//!
//! The two imports are declared by hand, with the type information that a component needs
//! (`WORLD`), so that a single call of `rustc` builds the probe for WASI as well.

#![allow(unsafe_code, reason = "imports from the host have no safe form")]

use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

const TERM: i32 = 15;

/// The reaction to a stop request: none, because the program does not ask; ignore it; or exit with
/// a code.
static ON_STOP: AtomicI32 = AtomicI32::new(UNHANDLED);
const UNHANDLED: i32 = -2;
const IGNORED: i32 = -1;

/// Interval between two checks for a stop request.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long to sleep if the program does not check for stop requests.
const IDLE_SLEEP: Duration = Duration::from_secs(3600);

#[link(wasm_import_module = "quorate:task/control@0.1.0")]
unsafe extern "C" {
    #[link_name = "stop-requested"]
    fn stop_requested() -> i32;
}

#[cfg(target_env = "p2")]
#[link(wasm_import_module = "wasi:cli/exit@0.2.12")]
unsafe extern "C" {
    #[link_name = "exit-with-code"]
    fn exit_with_code(code: i32);
}

/// The two imports as a world of the component model, in binary form:
///
/// ```wit
/// interface control { stop-requested: func() -> bool; } // quorate:task@0.1.0
/// interface exit { exit: func(status: result); exit-with-code: func(status-code: u8); } // wasi:cli@0.2.12
/// world probe { import control; import exit; }
/// ```
#[used]
#[unsafe(link_section = "component-type:quorate-probe")]
static WORLD: [u8; 236] = *b"\
    \0asm\x0d\0\x01\0\0\x19\x16wit-component-encoding\x04\0\x07\xb9\x01\x01A\x02\x01A\
    \x04\x01B\x02\x01@\0\0\x7f\x04\0\x0estop-requested\x01\0\x03\0\x1aquorate:task/contr\
    ol@0.1.0\x05\0\x01B\x05\x01j\0\0\x01@\x01\x06status\0\x01\0\x04\0\x04exit\x01\x01\
    \x01@\x01\x0bstatus-code}\x01\0\x04\0\x0eexit-with-code\x01\x02\x03\0\x14wasi:cli/ex\
    it@0.2.12\x05\x01\x04\0\x19quorate:probe/probe@0.1.0\x04\0\x0b\x0b\x01\0\x05probe\
    \x03\0\0\
    ";

/// Exits with a code. In a component, the standard library supports only 0 and 1.
pub(crate) fn exit(code: i32) -> ! {
    #[cfg(target_env = "p2")]
    // SAFETY: the host ends the program without accessing its memory.
    unsafe {
        exit_with_code(code);
    }
    std::process::exit(code)
}

/// Ignores stop requests. SIGTERM is the only signal that has an equivalent here.
pub(crate) fn ignore(number: i32) {
    if number == TERM {
        set_stop_action(IGNORED);
    }
}

/// Exits with a code on a stop request.
pub(crate) fn trap(number: i32, code: i32) {
    if number == TERM {
        set_stop_action(code);
    }
}

fn set_stop_action(answer: i32) {
    ON_STOP.store(answer, Ordering::SeqCst);
    poll_stop();
}

/// Reacts to a stop request, if there is one.
pub(crate) fn poll_stop() {
    let answer = ON_STOP.load(Ordering::SeqCst);
    // SAFETY: the host returns a number without accessing this program's memory.
    if answer != UNHANDLED && unsafe { stop_requested() } != 0 && answer != IGNORED {
        exit(answer);
    }
}

/// Sleeps until the next check for a stop request.
#[allow(clippy::disallowed_methods, reason = "a program of its own, outside any simulated world")]
pub(crate) fn rest() {
    let asked = ON_STOP.load(Ordering::SeqCst) != UNHANDLED;
    std::thread::sleep(if asked { POLL_INTERVAL } else { IDLE_SLEEP });
    poll_stop();
}

/// WASI has no signals.
pub(crate) fn raise(_number: i32) {}

/// WASI has no users.
pub(crate) fn user() -> u32 {
    0
}

/// WASI has no sessions.
pub(crate) fn leave_session() {}
