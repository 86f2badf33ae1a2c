//! Opens TCP connections to hosts with several addresses, by Happy Eyeballs (RFC 8305).
//!
//! The connector of `hyper-util` races only the two families, so a dead address would still hold up others of its own.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_seams::{SystemClock, timeout};
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::{TcpStream, lookup_host};

/// How long an attempt has before the next one starts beside it.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connects to a host, which is a name or an IP address, as [`dial_any`] does.
///
/// # Errors
/// The name is unknown, or no address accepts the connection.
pub async fn dial(host: &str, port: u16) -> io::Result<TcpStream> {
    let addresses = lookup_host((host.trim_matches(['[', ']']), port)).await?.collect();
    dial_any(addresses).await
}

/// Connects to the address that accepts first, and sets `TCP_NODELAY`. Attempts start in the given order, except
/// that IPv4 and IPv6 take turns. The caller sets the time limit.
///
/// # Errors
/// No address accepts the connection. A refusal is reported rather than a family without a route.
pub async fn dial_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let (mut untried, mut attempts) = (interleave(addresses), FuturesUnordered::new());
    let mut failure = io::Error::new(io::ErrorKind::InvalidInput, "the host has no address");
    loop {
        attempts.extend(untried.pop_front().map(TcpStream::connect));
        let ended = match untried.is_empty() {
            true => Some(attempts.next().await),
            false => timeout(&*SystemClock::shared(), ATTEMPT_DELAY, attempts.next()).await,
        };
        match ended {
            Some(Some(Ok(stream))) => return stream.set_nodelay(true).map(|()| stream),
            Some(Some(Err(error))) if failure.kind() != io::ErrorKind::ConnectionRefused => {
                failure = error;
            }
            Some(None) => return Err(failure),
            _ => {}
        }
    }
}

fn interleave(addresses: Vec<SocketAddr>) -> VecDeque<SocketAddr> {
    let preferred = addresses.first().is_some_and(SocketAddr::is_ipv6);
    let (first, second): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|it| it.is_ipv6() == preferred);
    let pairs = (0..first.len().max(second.len())).flat_map(|at| [first.get(at), second.get(at)]);
    pairs.flatten().copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpSocket;

    /// It refuses connections until it listens.
    fn bound() -> (SocketAddr, TcpSocket) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        (socket.local_addr().unwrap(), socket)
    }

    #[tokio::test]
    async fn a_silent_address_does_not_hold_up_the_others() {
        let ((silent, full), (refusing, _closed), (good, open)) = (bound(), bound(), bound());
        let _listeners = (full.listen(0).unwrap(), open.listen(8).unwrap());
        // The kernel drops further handshakes while this one waits to be accepted.
        let _queued = TcpStream::connect(silent).await.unwrap();
        // One after another, these would take ten minutes.
        let addresses = [[silent; 5].as_slice(), &[refusing, good]].concat();
        let stream = dial_any(addresses).await.unwrap();
        assert_eq!((stream.peer_addr().unwrap(), stream.nodelay().unwrap()), (good, true));
    }

    #[tokio::test]
    async fn a_failure_keeps_its_kind() {
        let (refusing, _closed) = bound();
        let error = dial("127.0.0.1", refusing.port()).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
        assert_eq!(dial_any(Vec::new()).await.unwrap_err().kind(), io::ErrorKind::InvalidInput);
    }

    #[test]
    fn the_families_take_turns() {
        let addresses =
            ["[::1]:1", "[::1]:3", "[::1]:4", "127.0.0.1:2"].map(|it| it.parse().unwrap());
        let ports: Vec<u16> = interleave(addresses.into()).iter().map(SocketAddr::port).collect();
        assert_eq!(ports, [1, 2, 3, 4]);
    }
}
