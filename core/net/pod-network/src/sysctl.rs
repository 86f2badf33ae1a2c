//! Kernel settings below `/proc/sys/net/ipv4`, in the network namespace of the calling thread.

use std::fs;
use std::io;

/// Changes a setting, unless it has the value already: in a container the files may be read-only.
pub(crate) fn set(name: &str, value: &str) -> io::Result<()> {
    let path = format!("/proc/sys/net/ipv4/{name}");
    if fs::read_to_string(&path)?.split_whitespace().eq(value.split_whitespace()) {
        return Ok(());
    }
    fs::write(path, value)
}
