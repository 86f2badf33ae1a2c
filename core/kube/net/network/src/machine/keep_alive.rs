//! TCP keep-alive: detects that the peer of an idle connection is gone, because its machine or link
//! is down.

use rustix::net::sockopt::{
    set_socket_keepalive, set_tcp_keepcnt, set_tcp_keepidle, set_tcp_keepintvl,
};
use std::io;
use std::os::fd::AsFd;
use std::time::Duration;

/// Idle time before the first probe.
const IDLE: Duration = Duration::from_secs(25);
/// The number of probes, and the time between them.
const PROBES: (u32, Duration) = (5, Duration::from_secs(5));

/// Makes an idle TCP connection fail within a minute if the peer is gone. Without this, an idle
/// connection to a lost peer stays open forever.
///
/// # Errors
/// The socket is not a TCP connection.
pub fn keep_alive(stream: impl AsFd) -> io::Result<()> {
    let stream = stream.as_fd();
    set_tcp_keepidle(stream, IDLE)?;
    set_tcp_keepcnt(stream, PROBES.0)?;
    set_tcp_keepintvl(stream, PROBES.1)?;
    Ok(set_socket_keepalive(stream, true)?)
}
