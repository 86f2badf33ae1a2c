//! Kernel settings below `/proc/sys/net/ipv4`, in the network namespace of the calling thread.

use std::fs;
use std::io;

/// The value of a setting.
pub(crate) fn get(name: &str) -> io::Result<String> {
    fs::read_to_string(path(name)).map(|value| value.trim_end().to_owned())
}

/// Changes a setting, unless it has the value already: in a container the files may be read-only.
pub(crate) fn set(name: &str, value: &str) -> io::Result<()> {
    if get(name)?.split_whitespace().eq(value.split_whitespace()) {
        return Ok(());
    }
    fs::write(path(name), value)
}

fn path(name: &str) -> String {
    format!("/proc/sys/net/ipv4/{name}")
}
