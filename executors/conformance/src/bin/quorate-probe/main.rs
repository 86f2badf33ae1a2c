//! The workload of the conformance suite: runs the steps that its arguments list, in order.
//!
//! It is a separate program, built natively for processes, without a C library for images, and for
//! WASI as a module and as a component (see `quorate_conformance::Probe`). To build with `rustc`
//! alone for any target, it uses only the standard library and a few functions that every libc has
//! or, for WASI, two functions of the host (`sys`).
//!
//! A step is `name` or `name=value`; the module `step` lists them. An unknown step or a failure
//! ends the program with exit code 97 and a message on standard error, so that a mistake in a case
//! cannot look like the exit that the case expects.

mod family;
mod output;
mod step;
#[cfg_attr(target_os = "wasi", path = "sys_wasi.rs")]
mod sys;

use std::process::ExitCode;

fn main() -> ExitCode {
    let mut args = std::env::args().skip(1);
    while let Some(arg) = args.next() {
        let (name, value) = arg.split_once('=').unwrap_or((&arg, ""));
        match step::run(name, value, &mut args) {
            Ok(step::Next::Step) => {}
            Ok(step::Next::Exit(code)) => sys::exit(code),
            Err(reason) => {
                output::log_error(&format!("step {arg:?}: {reason}"));
                return ExitCode::from(97);
            }
        }
    }
    ExitCode::SUCCESS
}
