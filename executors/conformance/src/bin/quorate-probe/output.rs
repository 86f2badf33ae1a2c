//! The probe's output. Unbuffered, because a killed process would lose its buffers.

use std::io::{self, Write};

/// Writes to standard output immediately.
pub(crate) fn out(bytes: &[u8]) -> Result<(), String> {
    write(io::stdout().lock(), bytes)
}

/// Writes to standard error immediately.
pub(crate) fn err(bytes: &[u8]) -> Result<(), String> {
    write(io::stderr().lock(), bytes)
}

/// Prints a line to standard output.
pub(crate) fn say(text: &str) -> Result<(), String> {
    out(format!("{text}\n").as_bytes())
}

/// Prints a line to standard error.
pub(crate) fn log_error(text: &str) {
    // If this fails, there is no other way to report it.
    let _ = err(format!("probe: {text}\n").as_bytes());
}

fn write(mut to: impl Write, bytes: &[u8]) -> Result<(), String> {
    to.write_all(bytes).and_then(|()| to.flush()).map_err(|error| error.to_string())
}
