//! Queries DNS servers like the resolver of a C library: over UDP, and over TCP if the response is
//! truncated.

use super::Unresolved;
use super::settings::Settings;
use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use quorate_seams::{Seams, timeout};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

/// Maximum size of a response over UDP in bytes.
const UDP_BYTES: usize = 4096;

/// Why a query failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum QueryError {
    /// The servers respond with an error.
    Failed,
    /// No server responds.
    Silent,
}

/// Tries all full names that this name may stand for, and returns the addresses of the first that
/// has any.
pub(super) async fn resolve(
    name: &Name,
    settings: &Settings,
    seams: &Seams,
) -> Result<Vec<IpAddr>, Unresolved> {
    let mut reason = Unresolved::Unknown;
    for candidate in settings.candidates(name) {
        let (four, six) = tokio::join!(
            ask(Query::query(candidate.clone(), RecordType::A), settings, seams),
            ask(Query::query(candidate.clone(), RecordType::AAAA), settings, seams),
        );
        let found: Vec<IpAddr> = [&four, &six].into_iter().flatten().flatten().copied().collect();
        if !found.is_empty() {
            return Ok(found);
        }
        match four.and(six) {
            Ok(_) => {}
            // The servers may know the next name.
            Err(QueryError::Failed) => reason = Unresolved::Unanswered,
            Err(QueryError::Silent) => return Err(Unresolved::Unanswered),
        }
    }
    Err(reason)
}

/// Asks the servers in order, and returns the first definite result. It is empty if the name or
/// record does not exist.
async fn ask(
    question: Query,
    settings: &Settings,
    seams: &Seams,
) -> Result<Vec<IpAddr>, QueryError> {
    let [high, low, ..] = seams.random.next_u64().to_be_bytes();
    let id = u16::from_be_bytes([high, low]);
    let mut request = Message::new(id, MessageType::Query, OpCode::Query);
    request.metadata.recursion_desired = true;
    request.add_query(question);
    for _ in 0..settings.attempts {
        let mut has_answered = false;
        for server in &settings.servers {
            let answer = exchange(*server, &request);
            let answer = timeout(&*seams.clock, settings.timeout, answer).await;
            let Some(Ok(answer)) = answer else { continue };
            let code = answer.metadata.response_code;
            if matches!(code, ResponseCode::NoError | ResponseCode::NXDomain) {
                let addresses = answer.answers.iter().filter_map(|record| record.data.ip_addr());
                return Ok(addresses.map(|address| address.to_canonical()).collect());
            }
            has_answered = true;
        }
        if has_answered {
            return Err(QueryError::Failed);
        }
    }
    Err(QueryError::Silent)
}

async fn exchange(server: SocketAddr, request: &Message) -> io::Result<Message> {
    let packet = request.to_vec().map_err(|error| io::Error::other(error.to_string()))?;
    let answer = over_udp(server, request, &packet).await?;
    if answer.metadata.truncation {
        return over_tcp(server, request, &packet).await;
    }
    Ok(answer)
}

async fn over_udp(server: SocketAddr, request: &Message, packet: &[u8]) -> io::Result<Message> {
    let any: IpAddr = match server {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    // A new random port for each query makes it harder to forge a response.
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(packet).await?;
    let mut buffer = vec![0; UDP_BYTES];
    loop {
        let length = socket.recv(&mut buffer).await?;
        if let Some(answer) = answer_to(request, &buffer[..length]) {
            return Ok(answer);
        }
    }
}

async fn over_tcp(server: SocketAddr, request: &Message, packet: &[u8]) -> io::Result<Message> {
    let mut stream = TcpStream::connect(server).await?;
    let length = u16::try_from(packet.len()).map_err(io::Error::other)?;
    // In one write, because some servers read only once.
    stream.write_all(&[&length.to_be_bytes()[..], packet].concat()).await?;
    let mut buffer = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut buffer).await?;
    answer_to(request, &buffer).ok_or_else(|| io::ErrorKind::InvalidData.into())
}

/// Parses a response to this request. Returns `None` for other packets, because anybody can send
/// some.
fn answer_to(request: &Message, packet: &[u8]) -> Option<Message> {
    let answer = Message::from_vec(packet).ok()?;
    let is_answer = answer.metadata.message_type == MessageType::Response;
    let fits = answer.metadata.id == request.metadata.id && answer.queries == request.queries;
    (is_answer && fits).then_some(answer)
}
