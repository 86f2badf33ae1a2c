//! The address of the API server. It is bound before the cluster starts, so that an address in use is reported at once,
//! and accepts connections only when the server can answer.

use crate::serving::Error;
use std::io;
use std::net::SocketAddr;
use tokio::net::{TcpListener, TcpSocket, lookup_host};

/// The limit of connections that wait to be accepted.
const BACKLOG: u32 = 1024;

/// A bound socket that does not listen yet.
#[derive(Debug)]
pub(crate) struct Socket {
    socket: TcpSocket,
    address: SocketAddr,
}

impl Socket {
    /// Binds the first available address that the host name or address resolves to. An address that other machines can
    /// reach requires TLS.
    pub(crate) async fn bind(address: &str, tls: bool) -> Result<Self, Error> {
        let found = lookup_host(address).await.map_err(|error| {
            let reason =
                format!("{address:?} is not an address with a port, such as 127.0.0.1:8001");
            Error::Setting { field: "serve", reason: format!("{reason}: {error}") }
        })?;
        let found: Vec<SocketAddr> = found.collect();
        if let Some(open) = found.iter().find(|found| !tls && !found.ip().is_loopback()) {
            let reason = format!(
                "{open} is not a loopback address, and without TLS anyone who reaches it has full access: \
                 add ServeOptions::tls, or serve at 127.0.0.1"
            );
            return Err(Error::Setting { field: "serve", reason });
        }
        let mut failure: io::Error = io::ErrorKind::AddrNotAvailable.into();
        for address in found {
            match Self::take(address) {
                Ok(socket) => return Ok(socket),
                Err(error) => failure = error,
            }
        }
        let source = match failure.kind() {
            io::ErrorKind::AddrNotAvailable => format!(
                "{failure}: this machine does not have that address; serve at its present one, or at 0.0.0.0 for all"
            )
            .into(),
            _ => failure.into(),
        };
        Err(Error::Serve { address: address.to_owned(), source })
    }

    fn take(address: SocketAddr) -> io::Result<Self> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // Otherwise closed connections of an earlier server would keep the address in use for a while.
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        // With that option, somebody else could begin to listen here first, such as the proxy for a Service.
        socket.set_reuseaddr(false)?;
        Ok(Self { address: socket.local_addr()?, socket })
    }

    /// The bound address, with its actual port.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Starts to accept connections.
    pub(crate) fn listen(self) -> io::Result<TcpListener> {
        self.socket.set_reuseaddr(true)?;
        self.socket.listen(BACKLOG)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_bound_socket_refuses_connections_until_it_listens() {
        let socket = Socket::bind("localhost:0", false).await.unwrap();
        let address = socket.address();
        assert!(tokio::net::TcpStream::connect(address).await.is_err());
        let listener = socket.listen().unwrap();
        assert!(tokio::net::TcpStream::connect(address).await.is_ok());
        let error = Socket::bind(&address.to_string(), false).await.unwrap_err().to_string();
        assert!(error.contains(&address.to_string()) && error.contains("in use"), "{error}");
        drop(listener);
    }

    #[tokio::test]
    async fn nobody_else_can_listen_at_a_bound_address() {
        let socket = Socket::bind("127.0.0.1:0", false).await.unwrap();
        let refused = TcpListener::bind(socket.address()).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::AddrInUse);
        socket.listen().unwrap();
    }

    #[tokio::test]
    async fn non_loopback_addresses_need_tls() {
        let error = Socket::bind("0.0.0.0:0", false).await.unwrap_err().to_string();
        assert!(error.contains("0.0.0.0:0") && error.contains("ServeOptions::tls"), "{error}");
        let error = Socket::bind("127.0.0.1", true).await.unwrap_err().to_string();
        assert!(error.contains("with a port"), "{error}");
    }
}
