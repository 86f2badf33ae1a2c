//! Notifies systemd about the state of a service with `Type=notify`; without a notification,
//! systemd stops it after a timeout.

use std::ffi::OsStr;
use std::io;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// Sends `READY=1` or `STOPPING=1` if systemd listens.
pub(crate) fn notify(state: &str) {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty()) else {
        return;
    };
    match send(&socket, state) {
        Ok(_) => tracing::info!("notified init daemon: {state}"),
        Err(error) => tracing::error!(%error, "failed to notify init daemon: {state}"),
    }
}

fn send(name: &OsStr, state: &str) -> io::Result<usize> {
    UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address(name)?)
}

fn address(name: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = name.as_encoded_bytes().strip_prefix(b"@") {
        return <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name);
    }
    SocketAddr::from_pathname(name)
}
