//! Sockets that keep the boundaries of messages and do not block. Reapers and the shim for jobs use them.

use super::scm_rights;
use rustix::io::Result;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
use std::os::fd::{AsFd, OwnedFd};

/// Two connected sockets.
pub(crate) fn pair() -> Result<(OwnedFd, OwnedFd)> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, flags, None)
}

/// Receives a message and its descriptors. A length of zero means that the peer is gone, and that all its messages
/// have been received.
pub(crate) fn receive(socket: impl AsFd, buffer: &mut [u8]) -> Result<(usize, Vec<OwnedFd>)> {
    match scm_rights::receive(&socket, buffer)? {
        // Linux checks the queue first and the peer second. If the peer sends a message and closes its socket between
        // the two checks, Linux reports the end although that message is queued. No message can arrive after that.
        (0, _) => scm_rights::receive(&socket, buffer),
        message => Ok(message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::io::Errno;
    use std::sync::mpsc;
    use std::thread;

    /// The race needs a receiver that is interrupted inside the system call, so it takes thousands of rounds.
    #[test]
    fn the_last_message_of_a_peer_arrives_before_the_end() {
        let (peers, to_close) = mpsc::channel::<OwnedFd>();
        thread::spawn(move || {
            for peer in to_close {
                scm_rights::send(peer, b"last", &[]).unwrap();
            }
        });
        for round in 0..50_000 {
            let (ours, theirs) = pair().unwrap();
            peers.send(theirs).unwrap();
            let length = loop {
                match receive(&ours, &mut [0; 8]) {
                    Err(Errno::AGAIN) => {}
                    received => break received.unwrap().0,
                }
            };
            assert_eq!(length, 4, "round {round}");
        }
    }
}
