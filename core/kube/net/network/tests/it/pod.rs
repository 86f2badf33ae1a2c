//! Pods that answer with their names.

use super::machine::{Host, inside};
use quorate_test_support::until;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

/// The port on which they listen, for TCP and UDP.
pub(crate) const PORT: u16 = 8080;

const LIMIT: Duration = Duration::from_secs(5);
/// After this time, a first packet counts as dropped. The kernel answers within the call that sends it.
pub(crate) const DROPPED: Duration = Duration::from_millis(30);

/// Sends its name to each client that connects, and then echoes its input, or answers `?` with the
/// client's address. Datagrams are returned with the name in front.
pub(crate) struct Pod {
    host: Option<Host>,
    stop: Arc<AtomicBool>,
}

impl Pod {
    pub(crate) fn start(name: &'static str) -> Self {
        let (stop, (ready, is_ready)) = (Arc::new(AtomicBool::new(false)), channel());
        let stopped = Arc::clone(&stop);
        let host = Host::run(move || {
            let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).unwrap();
            let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT)).unwrap();
            ready.send(()).unwrap();
            std::thread::scope(|scope| {
                scope.spawn(|| {
                    let mut datagram = [0; 64];
                    while let Ok((length, from)) = socket.recv_from(&mut datagram) {
                        if stopped.load(Ordering::SeqCst) {
                            return;
                        }
                        let answer = [name.as_bytes(), &datagram[..length]].concat();
                        // The client may be gone.
                        let _ = socket.send_to(&answer, from);
                    }
                });
                while let Ok((client, _)) = listener.accept() {
                    if stopped.load(Ordering::SeqCst) {
                        return;
                    }
                    // The thread ends with its client.
                    std::thread::spawn(move || echo(client, name));
                }
            });
        });
        is_ready.recv().unwrap();
        Self { host, stop }
    }

    pub(crate) fn namespace(&self) -> &File {
        &self.host.as_ref().unwrap().namespace
    }

    /// Runs a function in the pod's network namespace.
    pub(crate) fn visit<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        inside(self.namespace(), work)
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        // A connection wakes the listener, so that it sees the end.
        self.visit(|| {
            let here = (Ipv4Addr::LOCALHOST, PORT);
            let _ = TcpStream::connect(here);
            let _ = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|it| it.send_to(&[0], here));
        });
        if let Some(host) = self.host.take() {
            host.ended();
        }
    }
}

fn echo(mut client: TcpStream, name: &str) -> io::Result<()> {
    client.write_all(name.as_bytes())?;
    let mut heard = [0; 64];
    loop {
        match client.read(&mut heard)? {
            0 => return Ok(()),
            1 if heard[0] == b'?' => {
                let from = client.peer_addr()?.ip();
                client.write_all(format!("{from:15}").as_bytes())?;
            }
            length => client.write_all(&heard[..length])?,
        }
    }
}

/// A client that sends datagrams to an address.
pub(crate) fn client(address: SocketAddrV4) -> UdpSocket {
    let client = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
    client.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
    client.connect(address).unwrap();
    client
}

/// The answer to a datagram, if there is one.
pub(crate) fn ask(client: &UdpSocket) -> Option<String> {
    let mut answer = [0; 8];
    // A refused datagram is reported by the next call.
    let length = client.send(b"?").and_then(|_| client.recv(&mut answer));
    length.ok().map(|length| String::from_utf8_lossy(&answer[..length]).into_owned())
}

/// Waits until this pod answers the datagrams of a client.
pub(crate) fn hear(client: &UdpSocket, pod: char) {
    until(&format!("{pod} answers"), || ask(client) == Some(format!("{pod}?")));
}

/// How a handshake fails, if it does. One whose first packet is dropped times out.
pub(crate) fn handshake(address: SocketAddrV4) -> Result<(), io::ErrorKind> {
    TcpStream::connect_timeout(&address.into(), DROPPED).map(drop).map_err(|error| error.kind())
}

/// A connection to a pod, which has sent its name of one letter.
pub(crate) struct Call {
    stream: TcpStream,
    pub(crate) name: char,
}

impl Call {
    /// Connects from the caller's host.
    pub(crate) fn to(address: SocketAddrV4) -> io::Result<Self> {
        Self::within(address, LIMIT)
    }

    /// The same with another limit for the handshake.
    pub(crate) fn within(address: SocketAddrV4, limit: Duration) -> io::Result<Self> {
        let mut stream = TcpStream::connect_timeout(&SocketAddr::V4(address), limit)?;
        stream.set_read_timeout(Some(LIMIT))?;
        let mut name = [0];
        stream.read_exact(&mut name)?;
        Ok(Self { stream, name: char::from(name[0]) })
    }

    /// The local port of the connection.
    pub(crate) fn port(&self) -> u16 {
        self.stream.local_addr().unwrap().port()
    }

    /// The address that the pod sees.
    pub(crate) fn seen_as(&mut self) -> Ipv4Addr {
        let mut heard = [0; 15];
        self.stream.write_all(b"?").unwrap();
        self.stream.read_exact(&mut heard).unwrap();
        String::from_utf8_lossy(&heard).trim().parse().unwrap()
    }

    /// Whether the pod still answers.
    pub(crate) fn answers(&mut self) -> bool {
        let mut heard = [0; 5];
        let asked = self.stream.write_all(b"hello");
        asked.and_then(|()| self.stream.read_exact(&mut heard)).is_ok() && heard == *b"hello"
    }
}
