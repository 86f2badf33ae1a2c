//! Turns a query into a response. Pure.
//!
//! Of a packet that is not an ordinary query only the header is read; the record counts that it claims are not trusted.

#[cfg(test)]
mod tests;

use crate::dns::Zone;
use crate::dns::custom::Resolver;
use crate::dns::zone::{DOMAIN, Found, TTL, authority};
use hickory_proto::ProtoError;
use hickory_proto::op::{Edns, Message, Metadata, Query, ResponseCode};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use hickory_proto::serialize::binary::{BinEncodable, BinEncoder};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// Limit on a response over UDP: packets of this size are not fragmented on any common path.
const UDP_BYTES: u16 = 1232;
/// Limit on a response over UDP to clients that do not announce a buffer size by EDNS.
const OLD_UDP_BYTES: u16 = 512;
/// Limit on the length of a chain of CNAMEs.
const MAX_CNAME_CHAIN: usize = 8;
/// Limit on the additional records of a query: EDNS options and a signature.
const MAX_ADDITIONAL_RECORDS: u16 = 2;

/// Response codes of responses that consist of a header only.
const MALFORMED: u8 = 1;
pub(crate) const FAILED: u8 = 2;
const NOT_IMPLEMENTED: u8 = 4;
const REFUSED: u8 = 5;

/// The TC bit in the third byte of a header: records were left out.
pub(crate) const TRUNCATED: u8 = 0x02;

/// The transport over which a packet arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Udp,
    Tcp,
}

/// What to do about a packet.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Outcome {
    /// It is not a query: do nothing.
    Ignored,
    Answered(Vec<u8>),
    /// The name is not the cluster's: forward the query to the servers of its domain, or else to the upstream servers.
    Elsewhere(Option<Arc<[SocketAddr]>>),
    /// The name is an alias (CNAME) of a name outside the cluster, or is rewritten to one.
    Alias(Box<Alias>),
}

/// A response that still lacks the records of a name outside the cluster.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Alias {
    reply: Message,
    limit: u16,
    /// The query for the upstream servers.
    pub(crate) question: Query,
    /// The servers of the question's domain, if it has its own.
    pub(crate) servers: Option<Arc<[SocketAddr]>>,
    /// The name under which the client gets the records of the question's name.
    owner: Name,
}

/// A name that other servers have to resolve.
struct Outside {
    name: Name,
    /// The name before it was rewritten.
    owner: Name,
    servers: Option<Arc<[SocketAddr]>>,
}

impl Outside {
    fn new(owner: Name, rewritten: Option<Name>, servers: Option<Arc<[SocketAddr]>>) -> Self {
        Self { name: rewritten.unwrap_or_else(|| owner.clone()), owner, servers }
    }
}

impl Alias {
    /// Adds the records from an upstream server and encodes the response.
    pub(crate) fn complete(self, code: ResponseCode, mut records: Vec<Record>) -> Vec<u8> {
        for record in records.iter_mut().filter(|record| record.name == *self.question.name()) {
            record.name = self.owner.clone();
        }
        let mut reply = self.reply;
        reply.metadata.response_code = code;
        reply.answers.extend(records);
        encode(reply, self.limit)
    }
}

/// Decides what to do with a packet. `own` is the address of this server.
pub(crate) fn respond(zone: &Zone, own: IpAddr, packet: &[u8], transport: Transport) -> Outcome {
    let Some(header) = packet.first_chunk::<12>() else { return Outcome::Ignored };
    if header[2] & 0x80 != 0 {
        // It is a response; replying to it could start an endless loop.
        return Outcome::Ignored;
    }
    let refuse = |code| Outcome::Answered(refusal(header, code));
    if header[2] & 0x78 != 0 {
        return refuse(NOT_IMPLEMENTED);
    }
    if !is_question(header) {
        return refuse(MALFORMED);
    }
    let Ok(request) = Message::from_vec(packet) else { return refuse(MALFORMED) };
    let Some(question) = request.queries.first() else { return refuse(MALFORMED) };
    let transfer = matches!(question.query_type(), RecordType::AXFR | RecordType::IXFR);
    if transfer || !matches!(question.query_class(), DNSClass::IN | DNSClass::ANY) {
        return refuse(REFUSED);
    }
    let limit = match transport {
        Transport::Tcp => u16::MAX,
        Transport::Udp => request.max_payload().clamp(OLD_UDP_BYTES, UDP_BYTES),
    };
    let mut reply = reply_to(&request, question);
    if request.version() > 0 {
        reply.metadata.response_code = ResponseCode::BADVERS;
        return Outcome::Answered(encode(reply, limit));
    }
    match resolve(zone, own, question, &mut reply) {
        None => {
            spread(&mut reply);
            Outcome::Answered(encode(reply, limit))
        }
        Some(Outside { name, owner, servers }) if reply.answers.is_empty() && name == owner => {
            Outcome::Elsewhere(servers)
        }
        Some(Outside { name, owner, servers }) => {
            let question = Query::query(name, question.query_type());
            Outcome::Alias(Box::new(Alias { reply, limit, question, servers, owner }))
        }
    }
}

/// Whether a header announces exactly one question, and no more additional records than a query may have.
fn is_question(header: &[u8; 12]) -> bool {
    let count = |at: usize| u16::from_be_bytes([header[at], header[at + 1]]);
    let [questions, answers, authorities, additionals] = [4, 6, 8, 10].map(count);
    questions == 1 && answers == 0 && authorities == 0 && additionals <= MAX_ADDITIONAL_RECORDS
}

/// A response that consists of a header only.
pub(crate) fn refusal(header: &[u8; 12], code: u8) -> Vec<u8> {
    // Copies the ID, the opcode and the flag "recursion desired".
    let mut reply = vec![header[0], header[1], 0x80 | (header[2] & 0x79), code];
    reply.resize(header.len(), 0);
    reply
}

fn reply_to(request: &Message, question: &Query) -> Message {
    let mut reply = Message::response(request.metadata.id, request.metadata.op_code);
    reply.metadata = Metadata::response_from_request(&request.metadata);
    reply.metadata.recursion_available = true;
    reply.add_query(question.clone());
    if request.edns.is_some() {
        let mut edns = Edns::new();
        edns.set_max_payload(UDP_BYTES);
        reply.set_edns(edns);
    }
    reply
}

/// Adds all records that the zone has. Returns the name that is left for the upstream servers to resolve, if any.
fn resolve(zone: &Zone, own: IpAddr, question: &Query, reply: &mut Message) -> Option<Outside> {
    let wanted = question.query_type();
    let mut name = question.name().clone();
    for _ in 0..MAX_CNAME_CHAIN {
        let rewritten = zone.custom.rewritten(&name);
        let target = rewritten.as_ref().unwrap_or(&name);
        let Authoritative { found, apex } = match known(zone, own, target) {
            Some(known) => known,
            None => match zone.custom.resolver(&name, target) {
                Resolver::Nobody => Authoritative { found: None, apex: None },
                Resolver::Default => return Some(Outside::new(name, rewritten, None)),
                Resolver::Servers(own) => return Some(Outside::new(name, rewritten, Some(own))),
            },
        };
        if zone.is_unknown {
            break;
        }
        reply.metadata.authoritative = true;
        let exists = found.is_some();
        let Found { records, additionals } = found.unwrap_or_default();
        let alias = records.iter().find_map(|record| match record {
            RData::CNAME(alias) if !is_wanted(wanted, record) => Some(alias.0.clone()),
            _ => None,
        });
        let wanted = |record: &RData| alias.is_some() || is_wanted(wanted, record);
        let records: Vec<RData> = records.into_iter().filter(wanted).collect();
        let is_empty = records.is_empty();
        let record = |data| Record::from_rdata(name.clone(), TTL, data);
        reply.answers.extend(records.into_iter().map(record));
        if let Some(alias) = alias {
            name = alias;
            continue;
        }
        if is_empty {
            // The zone of a rewritten name says nothing about the name that was asked for.
            if rewritten.is_none() {
                let record = |(apex, data)| Record::from_rdata(apex, TTL, data);
                reply.authorities.extend(apex.zip(authority()).map(record));
            }
            reply.metadata.response_code =
                if exists { ResponseCode::NoError } else { ResponseCode::NXDomain };
        } else {
            let record = |(name, data)| Record::from_rdata(name, TTL, data);
            reply.additionals.extend(additionals.into_iter().map(record));
        }
        return None;
    }
    reply.answers.clear();
    reply.metadata.response_code = ResponseCode::ServFail;
    None
}

fn is_wanted(wanted: RecordType, record: &RData) -> bool {
    wanted == RecordType::ANY || wanted == record.record_type()
}

/// A name for which this server is authoritative.
struct Authoritative {
    /// `None` if it does not exist.
    found: Option<Found>,
    /// The name of the zone that contains it; `None` for the operator's hosts.
    apex: Option<Name>,
}

/// Looks up a name among the operator's hosts and in the cluster; `None` if it belongs to neither. A host replaces a
/// name of the cluster, but not the reverse name of a Service or an endpoint.
fn known(zone: &Zone, own: IpAddr, name: &Name) -> Option<Authoritative> {
    let Some(records) = zone.custom.host(name) else { return ours(zone, own, name) };
    let is_reverse = matches!(records[..], [RData::PTR(_)]);
    if is_reverse && let Some(of_the_cluster) = ours(zone, own, name) {
        return Some(of_the_cluster);
    }
    Some(Authoritative { found: Some(Found::of(records)), apex: None })
}

/// Looks up a name of the cluster; `None` if it is not one.
fn ours(zone: &Zone, own: IpAddr, name: &Name) -> Option<Authoritative> {
    let labels: Vec<String> =
        name.iter().map(|label| String::from_utf8_lossy(label).to_lowercase()).collect();
    let labels: Vec<&str> = labels.iter().map(String::as_str).collect();
    let domain: Vec<&str> = DOMAIN.split('.').collect();
    if let Some(below) = labels.strip_suffix(&domain[..]) {
        return Some(Authoritative {
            found: zone.find(below, own),
            apex: Some(name.trim_to(domain.len())),
        });
    }
    let address = address_of(name, &labels)?;
    let found = zone.called(address);
    // No other server knows names for the loopback addresses of this machine.
    let found = Some(found).filter(|found| !found.records.is_empty());
    (found.is_some() || address.is_loopback())
        .then(|| Authoritative { found, apex: Some(name.trim_to(name.iter().len().min(3))) })
}

/// The address that a reverse lookup (`in-addr.arpa`, `ip6.arpa`) asks about.
fn address_of(name: &Name, labels: &[&str]) -> Option<IpAddr> {
    if labels.last() != Some(&"arpa") {
        return None;
    }
    let network = name.parse_arpa_name().ok()?;
    (network.prefix_len() == network.max_prefix_len()).then(|| network.addr())
}

/// Rotates the records, because many clients use the first one only.
fn spread(reply: &mut Message) {
    let aliases = reply.answers.iter().take_while(|it| matches!(it.data, RData::CNAME(_))).count();
    let rest = &mut reply.answers[aliases..];
    if !rest.is_empty() {
        rest.rotate_left(usize::from(reply.metadata.id) % rest.len());
    }
}

/// Encodes a response. Records beyond the limit are left out and the TC bit makes the client retry over TCP.
fn encode(mut reply: Message, limit: u16) -> Vec<u8> {
    let bytes = fitting(&reply, limit);
    if reply.additionals.is_empty() || !bytes.as_ref().is_ok_and(|it| it[2] & TRUNCATED != 0) {
        return bytes.unwrap_or_else(|_| failure(&reply.metadata));
    }
    // The additional records are optional: drop them first.
    reply.additionals.clear();
    fitting(&reply, limit).unwrap_or_else(|_| failure(&reply.metadata))
}

fn fitting(reply: &Message, limit: u16) -> Result<Vec<u8>, ProtoError> {
    let mut bytes = Vec::new();
    let mut encoder = BinEncoder::new(&mut bytes);
    encoder.set_max_size(limit);
    reply.emit(&mut encoder)?;
    Ok(bytes)
}

fn failure(metadata: &Metadata) -> Vec<u8> {
    let [high, low] = metadata.id.to_be_bytes();
    let mut header = [0; 12];
    (header[0], header[1], header[2]) = (high, low, u8::from(metadata.recursion_desired));
    refusal(&header, FAILED)
}
