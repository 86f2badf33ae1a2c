//! Forwards queries for names outside the cluster to other DNS servers.
//!
//! Servers are asked in their order. As in CoreDNS, a failure starts health checks of that server,
//! and it is asked last for as long as these fail. One slow name therefore changes nothing.

use crate::dns::ResolvConf;
use crate::dns::respond::{TRUNCATED, Transport};
use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, Record, RecordType};
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, Monotonic, Seams, Task, spawn, timeout};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

/// Limit on the servers that are tried, one after another; the C library's resolver has the same.
pub(crate) const MAX_SERVERS: usize = 3;
/// How long the contents of `/etc/resolv.conf` are cached.
const RESOLV_CONF_TTL: Duration = Duration::from_secs(5);
/// Time between two health checks of a server that does not answer.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A query without an answer is sent again after this time: either may have been lost.
const RETRANSMIT_INTERVAL: Duration = Duration::from_secs(1);
/// Limit on the records of an upstream response that completes an alias.
const MAX_RECORDS: u32 = 256;
/// The port of DNS.
pub(crate) const PORT: u16 = 53;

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
    checks: Mutex<BTreeMap<SocketAddr, HealthCheck>>,
}

/// Asks a server that has failed for the root's name servers, until it gives any answer.
#[derive(Debug)]
struct HealthCheck {
    is_down: Arc<AtomicBool>,
    task: Task<()>,
}

impl Forwarder {
    pub(crate) fn new(
        upstreams: Upstreams,
        own: SocketAddr,
        upstream_timeout: Duration,
        seams: Seams,
    ) -> Self {
        Self {
            upstreams,
            own,
            upstream_timeout,
            seams,
            machine: Mutex::default(),
            checks: Mutex::default(),
        }
    }

    /// A forwarder with the same settings, to other servers.
    pub(crate) fn with_servers(&self, servers: Vec<SocketAddr>) -> Self {
        Self::new(Upstreams::Given(servers), self.own, self.upstream_timeout, self.seams.clone())
    }

    /// The response of the first server that answers; `None` if none does.
    pub(crate) async fn ask(&self, request: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let (servers, clock) = (self.servers(), &*self.seams.clock);
        for &server in &servers {
            // With nobody else to ask, a late answer is better than none.
            let is_last = servers.last() == Some(&server);
            let limit = self.upstream_timeout.saturating_mul(if is_last { 2 } else { 1 });
            let answer = async {
                match transport {
                    Transport::Udp => over_udp(server, request, clock).await,
                    Transport::Tcp => over_tcp(server, request).await,
                }
            };
            match timeout(clock, limit, answer).await {
                Some(Ok(answer)) => {
                    self.checks.lock().remove(&server);
                    return Some(answer);
                }
                Some(Err(error)) => tracing::debug!(%server, %error, "upstream name server failed"),
                None => tracing::debug!(%server, "upstream name server timed out"),
            }
            self.check(server);
        }
        None
    }

    /// Starts health checks of a server, unless they are running.
    fn check(&self, server: SocketAddr) {
        let mut checks = self.checks.lock();
        if checks.get(&server).is_some_and(|check| !check.task.is_finished()) {
            return;
        }
        let Some(request) = self.request(Query::query(Name::root(), RecordType::NS)) else {
            return;
        };
        let (clock, limit) = (self.seams.clock.clone(), self.upstream_timeout);
        let is_down = Arc::new(AtomicBool::new(false));
        let down = Arc::clone(&is_down);
        let task = spawn(async move {
            while !matches!(
                timeout(&*clock, limit, over_udp(server, &request, &*clock)).await,
                Some(Ok(_))
            ) {
                if !down.swap(true, Ordering::Relaxed) {
                    tracing::info!(%server, "upstream name server does not answer, others are asked first");
                }
                clock.sleep(CHECK_INTERVAL).await;
            }
            down.store(false, Ordering::Relaxed);
        });
        checks.insert(server, HealthCheck { is_down, task });
    }

    fn request(&self, question: Query) -> Option<Vec<u8>> {
        let [high, low, ..] = self.seams.random.next_u64().to_be_bytes();
        let id = u16::from_be_bytes([high, low]);
        let mut request = Message::new(id, MessageType::Query, OpCode::Query);
        request.metadata.recursion_desired = true;
        request.add_query(question);
        request.to_vec().ok()
    }

    /// Resolves a question: the response code and the records.
    pub(crate) async fn look_up(&self, question: Query) -> (ResponseCode, Vec<Record>) {
        let failed = (ResponseCode::ServFail, Vec::new());
        let Some(request) = self.request(question) else { return failed };
        let mut answer = self.ask(&request, Transport::Udp).await;
        if answer.as_ref().is_some_and(|answer| answer[2] & TRUNCATED != 0) {
            answer = self.ask(&request, Transport::Tcp).await;
        }
        let Some(answer) = answer.filter(|answer| is_small(answer)) else { return failed };
        match Message::from_vec(&answer) {
            Ok(answer) => (answer.metadata.response_code, answer.answers),
            Err(_) => failed,
        }
    }

    /// The servers in the order in which they are asked.
    fn servers(&self) -> Vec<SocketAddr> {
        let mut servers = match &self.upstreams {
            Upstreams::Given(servers) => servers.clone(),
            Upstreams::Machine => self.machine_servers(),
        };
        servers.retain(|server| *server != self.own);
        servers.truncate(MAX_SERVERS);
        let mut checks = self.checks.lock();
        checks.retain(|server, _| servers.contains(server));
        let is_down = |server: &SocketAddr| {
            checks.get(server).is_some_and(|check| check.is_down.load(Ordering::Relaxed))
        };
        // Cached, because a check may end during the sort.
        servers.sort_by_cached_key(is_down);
        servers
    }

    fn machine_servers(&self) -> Vec<SocketAddr> {
        let now = self.seams.clock.now();
        let mut known = self.machine.lock();
        match &*known {
            Some((at, servers)) if now < *at + RESOLV_CONF_TTL => servers.clone(),
            _ => {
                let servers = servers_of(&read("/etc/resolv.conf"), || {
                    read("/proc/thread-self/net/if_inet6")
                });
                *known = Some((now, servers.clone()));
                servers
            }
        }
    }
}

/// The text of a file, whose comments may be in any encoding; empty if it cannot be read.
fn read(file: &str) -> String {
    String::from_utf8_lossy(&std::fs::read(file).unwrap_or_default()).into_owned()
}

/// The servers of a `resolv.conf`. A link-local address has a zone, as in `fe80::1%eth0`: the index
/// of an interface, or its name in the kernel's list of IPv6 addresses.
fn servers_of(resolv_conf: &str, if_inet6: impl Fn() -> String) -> Vec<SocketAddr> {
    let index_of = |name: &str| {
        let addresses = if_inet6();
        let line = addresses.lines().find(|line| line.split_whitespace().last() == Some(name))?;
        u32::from_str_radix(line.split_whitespace().nth(1)?, 16).ok()
    };
    let server = |text: &String| match text.split_once('%') {
        Some((address, zone)) => {
            let index = zone.parse().ok().or_else(|| index_of(zone))?;
            Some(SocketAddr::V6(SocketAddrV6::new(address.parse().ok()?, PORT, 0, index)))
        }
        None => Some(SocketAddr::new(text.parse().ok()?, PORT)),
    };
    ResolvConf::parse(resolv_conf).nameservers.iter().filter_map(server).collect()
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

async fn over_udp(server: SocketAddr, request: &[u8], clock: &dyn Clock) -> io::Result<Vec<u8>> {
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
        let Some(length) = timeout(clock, RETRANSMIT_INTERVAL, socket.recv(&mut answer)).await
        else {
            socket.send(request).await?;
            continue;
        };
        let length = length?;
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

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_test_support::eventually;

    #[test]
    fn a_link_local_server_has_the_zone_of_its_interface() {
        let file = "nameserver fe80::1%eth0\nnameserver fe80::2%7\nnameserver fe80::3%gone\nnameserver 192.0.2.1\n";
        let addresses = || "fe800000000000000000000000000009 1a 40 20 80     eth0\n".to_owned();
        let servers: Vec<String> =
            servers_of(file, addresses).iter().map(ToString::to_string).collect();
        assert_eq!(servers, ["[fe80::1%26]:53", "[fe80::2%7]:53", "192.0.2.1:53"]);
    }

    /// A server that, while it is up, returns each request as a response with a mark at its end.
    async fn server(mark: u8, is_up: Arc<AtomicBool>) -> (SocketAddr, Task<()>) {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        let serve = async move {
            let mut packet = [0; 512];
            loop {
                let (length, client) = socket.recv_from(&mut packet).await.unwrap();
                (packet[2], packet[length]) = (0x80, mark);
                if is_up.load(Ordering::Relaxed) {
                    socket.send_to(&packet[..=length], client).await.unwrap();
                }
            }
        };
        (address, spawn(serve))
    }

    #[tokio::test]
    async fn a_lost_query_is_sent_again_and_a_late_answer_counts() {
        let (socket, clock) =
            (UdpSocket::bind("127.0.0.1:0").await.unwrap(), quorate_seams::ManualClock::new());
        let (servers, own) =
            (Upstreams::Given(vec![socket.local_addr().unwrap()]), "127.0.0.1:0".parse().unwrap());
        let seams = Seams { clock: clock.clone(), ..Seams::system() };
        let forwarder = Forwarder::new(servers, own, 2 * RETRANSMIT_INTERVAL, seams);
        let _serving = spawn(async move {
            let mut packet = [0; 12];
            for _ in 0..3 {
                socket.recv_from(&mut packet).await.unwrap();
                clock.advance(RETRANSMIT_INTERVAL);
            }
            let (_, client) = socket.recv_from(&mut packet).await.unwrap();
            packet[2] = 0x80;
            socket.send_to(&packet, client).await.unwrap();
        });
        assert!(forwarder.ask(&[0; 12], Transport::Udp).await.is_some());
    }

    #[tokio::test]
    async fn a_dead_server_is_asked_last_until_it_answers_again() {
        let is_up = Arc::new(AtomicBool::new(false));
        let (first, _first) = server(1, Arc::clone(&is_up)).await;
        let (second, _second) = server(2, Arc::new(AtomicBool::new(true))).await;
        let (servers, own) =
            (Upstreams::Given(vec![first, second]), "127.0.0.1:0".parse().unwrap());
        let forwarder = Forwarder::new(servers, own, Duration::from_millis(100), Seams::system());
        // Asks until this server answers, and the next query would go there first.
        let until = async |server: SocketAddr, mark: u8| {
            let is_first = async || {
                let answer = forwarder.ask(&[0; 12], Transport::Udp).await.unwrap_or_default();
                answer.last() == Some(&mark) && forwarder.servers()[0] == server
            };
            eventually(&format!("server {mark} is asked first"), is_first).await;
        };
        until(second, 2).await;
        is_up.store(true, Ordering::Relaxed);
        until(first, 1).await;
    }
}
