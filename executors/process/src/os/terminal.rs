//! Pseudo-terminals: one end for a program, the other for its user.
#![allow(unsafe_code, reason = "unlocking a terminal and opening its other end are plain ioctls")]

use quorate_executor::TerminalSize;
use rustix::termios::{Winsize, tcsetwinsize};
use std::fs::OpenOptions;
use std::io;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;

/// Opens a new terminal. Returns the user's end and the program's end. It does not become a
/// controlling terminal.
pub(crate) fn open() -> io::Result<(OwnedFd, OwnedFd)> {
    let ours =
        OpenOptions::new().read(true).write(true).custom_flags(libc::O_NOCTTY).open("/dev/ptmx")?;
    let unlocked: libc::c_int = 0;
    // SAFETY: the descriptor is open, and the request reads one int, which outlives the call.
    if unsafe { libc::ioctl(ours.as_raw_fd(), libc::TIOCSPTLCK, &raw const unlocked) } != 0 {
        return Err(io::Error::last_os_error());
    }
    let flags = libc::O_RDWR | libc::O_NOCTTY | libc::O_CLOEXEC;
    // SAFETY: the descriptor is open, and the request takes its flags by value.
    let theirs = unsafe { libc::ioctl(ours.as_raw_fd(), libc::TIOCGPTPEER, flags) };
    if theirs < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the kernel has just created the descriptor, and nothing else owns it.
    Ok((ours.into(), unsafe { OwnedFd::from_raw_fd(theirs) }))
}

/// Sets the size of a terminal. The programs at its other end get SIGWINCH.
pub(crate) fn resize(terminal: impl AsFd, size: TerminalSize) -> io::Result<()> {
    let size = Winsize { ws_row: size.rows, ws_col: size.columns, ws_xpixel: 0, ws_ypixel: 0 };
    Ok(tcsetwinsize(terminal, size)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::File;
    use std::io::{Read, Write};

    #[test]
    fn a_pty_carries_data_and_its_size() {
        let (ours, theirs) = open().unwrap();
        resize(&ours, TerminalSize { columns: 91, rows: 17 }).unwrap();
        let size = rustix::termios::tcgetwinsize(&theirs).unwrap();
        assert_eq!((size.ws_col, size.ws_row), (91, 17));
        let (mut ours, mut theirs) = (File::from(ours), File::from(theirs));
        theirs.write_all(b"hello\n").unwrap();
        let mut buffer = [0; 16];
        let length = ours.read(&mut buffer).unwrap();
        assert_eq!(&buffer[..length], b"hello\r\n");
    }
}
