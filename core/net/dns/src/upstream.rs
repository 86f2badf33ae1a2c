//! Forwards queries for names outside the cluster to other DNS servers.

use crate::ResolvConf;
use crate::respond::{TRUNCATED, Transport};
use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::Record;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, Seams, timeout};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

/// Limit on the servers that are tried, one after another; the C library's resolver has the same.
const MAX_SERVERS: usize = 3;
/// How long the contents of `/etc/resolv.conf` are cached.
const RESOLV_CONF_TTL: Duration = Duration::from_secs(5);
/// Limit on the records of an upstream response that completes an alias.
const MAX_RECORDS: u32 = 256;
/// The port of DNS.
const PORT: u16 = 53;

/// The servers that resolve names outside the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Upstreams {
    /// The machine's own resolvers: the current `nameserver` lines of `/etc/resolv.conf`.
    #[default]
    Machine,
    /// These servers. With an empty list, names outside the cluster cannot be resolved.
    Given(Vec<SocketAddr>),
}

/// Forwards queries to the upstream servers.
#[derive(Debug)]
pub(crate) struct Forwarder {
    upstreams: Upstreams,
    /// The address of this server, which must not forward to itself.
    own: SocketAddr,
    upstream_timeout: Duration,
    seams: Seams,
    machine: Mutex<Option<(Monotonic, Vec<SocketAddr>)>>,
}

impl Forwarder {
    pub(crate) fn new(
        upstreams: Upstreams,
        own: SocketAddr,
        upstream_timeout: Duration,
        seams: Seams,
    ) -> Self {
        Self { upstreams, own, upstream_timeout, seams, machine: Mutex::default() }
    }

    /// The response of the first server that answers; `None` if none does.
    pub(crate) async fn ask(&self, request: &[u8], transport: Transport) -> Option<Vec<u8>> {
        for server in self.servers() {
            let answer = async {
                match transport {
                    Transport::Udp => over_udp(server, request).await,
                    Transport::Tcp => over_tcp(server, request).await,
                }
            };
            match timeout(&*self.seams.clock, self.upstream_timeout, answer).await {
                Some(Ok(answer)) => return Some(answer),
                Some(Err(error)) => tracing::debug!(%server, %error, "upstream name server failed"),
                None => tracing::debug!(%server, "upstream name server timed out"),
            }
        }
        None
    }

    /// Resolves a question: the response code and the records.
    pub(crate) async fn look_up(&self, question: Query) -> (ResponseCode, Vec<Record>) {
        let failed = (ResponseCode::ServFail, Vec::new());
        let [high, low, ..] = self.seams.random.next_u64().to_be_bytes();
        let id = u16::from_be_bytes([high, low]);
        let mut request = Message::new(id, MessageType::Query, OpCode::Query);
        request.metadata.recursion_desired = true;
        request.add_query(question);
        let Ok(request) = request.to_vec() else { return failed };
        let mut answer = self.ask(&request, Transport::Udp).await;
        if answer.as_ref().is_some_and(|answer| answer[2] & TRUNCATED != 0) {
            answer = self.ask(&request, Transport::Tcp).await;
        }
        let Some(answer) = answer else { return failed };
        if !is_small(&answer) {
            return failed;
        }
        match Message::from_vec(&answer) {
            Ok(answer) => (answer.metadata.response_code, answer.answers),
            Err(_) => failed,
        }
    }

    fn servers(&self) -> Vec<SocketAddr> {
        let mut servers = match &self.upstreams {
            Upstreams::Given(servers) => servers.clone(),
            Upstreams::Machine => self.machine_servers(),
        };
        servers.retain(|server| *server != self.own);
        servers.truncate(MAX_SERVERS);
        servers
    }

    fn machine_servers(&self) -> Vec<SocketAddr> {
        let now = self.seams.clock.now();
        let mut known = self.machine.lock();
        match &*known {
            Some((read, servers)) if now < *read + RESOLV_CONF_TTL => servers.clone(),
            _ => {
                let servers = servers_of(Path::new("/etc/resolv.conf"));
                *known = Some((now, servers.clone()));
                servers
            }
        }
    }
}

fn servers_of(file: &Path) -> Vec<SocketAddr> {
    let settings = ResolvConf::parse(&std::fs::read_to_string(file).unwrap_or_default());
    let addresses = settings.nameservers.iter().filter_map(|it| it.parse::<IpAddr>().ok());
    addresses.map(|address| SocketAddr::new(address, PORT)).collect()
}

/// Whether a response announces no more than [`MAX_RECORDS`] records.
fn is_small(answer: &[u8]) -> bool {
    let Some(header) = answer.first_chunk::<12>() else { return false };
    let counts =
        header[4..].chunks_exact(2).map(|it| u32::from(u16::from_be_bytes([it[0], it[1]])));
    counts.sum::<u32>() <= MAX_RECORDS
}

/// Whether a packet is the response to this request and not one from somebody else.
fn answers(answer: &[u8], request: &[u8]) -> bool {
    answer.len() >= 12 && answer[..2] == request[..2] && answer[2] & 0x80 != 0
}

async fn over_udp(server: SocketAddr, request: &[u8]) -> io::Result<Vec<u8>> {
    let any: IpAddr = match server {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    // A random source port for each request makes spoofed responses harder.
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(request).await?;
    let mut answer = vec![0; 4096];
    loop {
        let length = socket.recv(&mut answer).await?;
        if answers(&answer[..length], request) {
            answer.truncate(length);
            return Ok(answer);
        }
    }
}

async fn over_tcp(server: SocketAddr, request: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(server).await?;
    write_message(&mut stream, request).await?;
    let answer = read_message(&mut stream).await?;
    match answers(&answer, request) {
        true => Ok(answer),
        false => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// Reads one message in the framing of DNS over TCP: a length of two bytes, then the message.
pub(crate) async fn read_message(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut message = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

pub(crate) async fn write_message(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    // Length and message in one write: some clients read only once.
    stream.write_all(&[&length.to_be_bytes()[..], message].concat()).await
}
