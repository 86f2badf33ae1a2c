//! Whether the running program becomes a shim if it is executed again.
//!
//! Invariant: a program is executed again only if the shim's constructor takes over in it, or if its
//! `main` has called [`crate::maybe_shim`] in time. Otherwise that `main` would run a second time.

use crate::shim::{constructor_address, has_markers, was_called_in_time};
use std::fs;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use thiserror::Error;

/// The running program, even after an upgrade has replaced its file.
pub(crate) const PROGRAM: &str = "/proc/self/exe";

/// Why the running program cannot be its own shim.
#[derive(Debug, Error)]
pub(crate) enum SelfExecError {
    #[error("Quorate is not part of its executable {0}, but loaded by it, as a shared library is")]
    Loaded(String),
    #[error("its executable has file capabilities, which a shim would lend to every user")]
    Capabilities,
    #[error("it was started as a shim itself, but with more privileges than its caller")]
    FailedShim,
    #[error("it cannot examine itself in /proc ({0})")]
    Unreadable(#[from] io::Error),
}

/// Fails if something keeps the running program from being its own shim.
pub(crate) fn check() -> Result<(), SelfExecError> {
    static EXAMINED: AtomicBool = AtomicBool::new(false);
    if !was_called_in_time() && !EXAMINED.load(Ordering::Relaxed) {
        examine()?;
        EXAMINED.store(true, Ordering::Relaxed);
    }
    Ok(())
}

fn examine() -> Result<(), SelfExecError> {
    if has_markers() {
        return Err(SelfExecError::FailedShim);
    }
    let program = fs::read_link(PROGRAM)?.to_string_lossy().into_owned();
    let maps = fs::read("/proc/self/maps")?;
    if !is_mapped_from(&String::from_utf8_lossy(&maps), constructor_address(), &program) {
        return Err(SelfExecError::Loaded(program));
    }
    let capabilities = rustix::fs::getxattr(PROGRAM, "security.capability", &mut [0; 64]);
    if capabilities.is_ok() { Err(SelfExecError::Capabilities) } else { Ok(()) }
}

/// Whether the memory at an address comes from a file, according to the text of `/proc/PID/maps`.
fn is_mapped_from(maps: &str, address: usize, file: &str) -> bool {
    // The file may have been replaced between reading its name and the maps.
    let plain = |path: &str| path.trim_end_matches(" (deleted)").replace('\n', "\\012");
    let mapped = maps.lines().find_map(|line| {
        let (start, end) = line.split_once(' ')?.0.split_once('-')?;
        let number = |text| usize::from_str_radix(text, 16).ok();
        (number(start)?..number(end)?).contains(&address).then(|| line.splitn(6, ' ').nth(5))?
    });
    mapped.is_some_and(|mapped| plain(mapped.trim_start()) == plain(file))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_belongs_to_the_file_of_its_range() {
        let maps = "1000-2000 r--p 00000000 fe:00 247030                     /opt/my app (deleted)\n\
                    2000-3000 r--p 00002000 fe:00 247031                     /usr/lib/plugin.so\n\
                    3000-4000 rw-p 00000000 00:00 0 \n";
        assert!(is_mapped_from(maps, 0x1fff, "/opt/my app"));
        for elsewhere in [0x2000, 0x3000, 0x4000] {
            assert!(!is_mapped_from(maps, elsewhere, "/opt/my app"), "{elsewhere:x}");
        }
    }
}
