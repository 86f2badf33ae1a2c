//! Queries DNS servers like the resolver of a C library: over UDP, and over TCP if the response is
//! truncated.

use crate::resolver::Settings;
use futures::future::join_all;
use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};
use quorate_seams::{Seams, timeout};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

/// Maximum size of a response over UDP in bytes.
const UDP_BYTES: usize = 4096;

/// Why a lookup has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The name does not exist, or has no such records.
    #[error("no such records")]
    Unknown,
    /// No server that might know the name gives an answer.
    #[error("no answer from the name servers")]
    Unanswered,
}

/// Why a query failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum QueryError {
    /// The servers respond with an error.
    Failed,
    /// No server responds.
    Silent,
}

/// The IPv4 and IPv6 addresses of a name.
///
/// # Errors
/// It has none, or no server answers.
pub async fn addresses(
    name: &Name,
    settings: &Settings,
    seams: &Seams,
) -> Result<Vec<IpAddr>, Error> {
    let found = search(name, &[RecordType::A, RecordType::AAAA], settings, seams).await?;
    Ok(found.iter().filter_map(RData::ip_addr).map(|address| address.to_canonical()).collect())
}

/// The hosts, without their final dots, and the ports in the SRV records of a name.
///
/// # Errors
/// It has none, or no server answers.
pub async fn services(
    name: &Name,
    settings: &Settings,
    seams: &Seams,
) -> Result<Vec<(String, u16)>, Error> {
    let found = search(name, &[RecordType::SRV], settings, seams).await?;
    let target = |data: RData| match data {
        // The root says that there is no such service.
        RData::SRV(record) if !record.target.is_root() => {
            Some((record.target.to_ascii().trim_end_matches('.').to_owned(), record.port))
        }
        _ => None,
    };
    Ok(found.into_iter().filter_map(target).collect())
}

/// Tries all full names that this name may stand for, and returns the records of the first that
/// has any of these types.
async fn search(
    name: &Name,
    types: &[RecordType],
    settings: &Settings,
    seams: &Seams,
) -> Result<Vec<RData>, Error> {
    let mut reason = Error::Unknown;
    for candidate in settings.candidates(name) {
        let mut queries = Vec::new();
        for kind in types {
            queries.push(ask(Query::query(candidate.clone(), *kind), settings, seams));
        }
        let answers = join_all(queries).await;
        let mut found: Vec<RData> = answers.iter().flatten().flatten().cloned().collect();
        found.retain(|data| types.contains(&data.record_type()));
        if !found.is_empty() {
            return Ok(found);
        }
        match answers.into_iter().find_map(Result::err) {
            None => {}
            // The servers may know the next name.
            Some(QueryError::Failed) => reason = Error::Unanswered,
            Some(QueryError::Silent) => return Err(Error::Unanswered),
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
) -> Result<Vec<RData>, QueryError> {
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
                return Ok(answer.answers.into_iter().map(|record| record.data).collect());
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
