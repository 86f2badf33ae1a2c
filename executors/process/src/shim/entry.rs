//! How a process finds out that it was started as a shim: before `main`, or in [`maybe_shim`].
//!
//! The loader calls [`before_main`] in every program that links this crate. In an ordinary start it
//! reads the beginning of the command line and returns, without allocating memory.
//!
//! A shim never reaches `main`, so it does without what Rust's runtime and later constructors set
//! up. It reads its arguments from `/proc`, because only glibc passes them to constructors. It
//! ignores SIGPIPE itself, checks that its standard streams are open, and exits without running
//! exit handlers.
#![allow(unsafe_code, reason = "a constructor is an entry in a section of the program file")]

use super::{
    JOBS, MARKER, REFUSAL_PROBE, USERNS_PROBE, WATCHDOG, container_watchdog, jobs, setup, sys,
};
use rustix::fs::{Mode, OFlags, open};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::OnceLock;

/// The beginning of a shim's command line: [`MARKER`] as the program's name and first argument.
const MARKERS: &[u8; 26] = b"quorate-shim\0quorate-shim\0";
const COMMAND_LINE: &str = "/proc/self/cmdline";

/// The constructor. 101 is the first priority that is not reserved for the toolchain, so it runs
/// before those of the program and its static libraries, which may start threads.
#[used]
#[unsafe(link_section = ".init_array.00101")]
static CONSTRUCTOR: extern "C" fn() = before_main;

/// Whether the process was single-threaded when [`maybe_shim`] was first called.
static WAS_SINGLE_THREADED: OnceLock<bool> = OnceLock::new();

extern "C" fn before_main() {
    if !has_markers() {
        return;
    }
    // A shim executes whatever its caller asks for, so only `main` may decide to lend it file
    // capabilities. A set-user-ID process is refused by `setup`.
    if sys::has_gained_privileges() && !setup::is_set_id() {
        return;
    }
    let line = std::fs::read(COMMAND_LINE).unwrap_or_default();
    let dir = line.split(|byte| *byte == 0).nth(2).unwrap_or_default();
    sys::exit_now(setup::run(Path::new(OsStr::from_bytes(dir))));
}

/// Whether this process has the command line of a shim.
pub(crate) fn has_markers() -> bool {
    let mut line = [0; MARKERS.len()];
    let file = open(COMMAND_LINE, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty());
    file.and_then(|file| rustix::io::read(file, &mut line)).is_ok() && line == *MARKERS
}

/// Where the constructor is in memory. Using this also makes every linker keep it.
pub(crate) fn constructor_address() -> usize {
    std::ptr::from_ref(&CONSTRUCTOR).addr()
}

/// Turns this process into a shim and never returns, if it was started for that purpose; otherwise
/// returns immediately.
///
/// Most programs need not call it, because the same happens before `main`. It is for a program that
/// has file capabilities, that links this crate through a shared library, or that a script starts
/// as a shim under another name. Call it as the first statement of `main` then, before starting
/// threads: the shim forks, which is only safe in a single-threaded process.
pub fn maybe_shim() {
    WAS_SINGLE_THREADED.get_or_init(sys::is_single_threaded);
    let mut args = std::env::args_os().skip(1);
    if args.next().is_none_or(|marker| marker != MARKER) {
        return;
    }
    let Some(dir) = args.next() else { return };
    // Otherwise the marker is just a word that a user has passed.
    let has_socket = if dir == JOBS { jobs::has_socket() } else { setup::has_listener() };
    let is_watchdog = dir == WATCHDOG && container_watchdog::has_directory();
    if dir == REFUSAL_PROBE
        || dir == USERNS_PROBE
        || dir == super::CONFINE_PROBE
        || has_socket
        || is_watchdog
    {
        sys::exit_now(setup::run(Path::new(&dir)));
    }
}

/// Whether `main` has called [`maybe_shim`] before it started threads.
pub(crate) fn was_called_in_time() -> bool {
    WAS_SINGLE_THREADED.get() == Some(&true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_of_a_shim_has_the_marker_twice() {
        assert_eq!(format!("{MARKER}\0{MARKER}\0").as_bytes(), MARKERS);
    }
}
