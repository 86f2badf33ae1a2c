//! The answers of a server.

use quorate_types::{MemberId, Revision};
use serde::{Deserialize, Deserializer};
use std::time::Duration;

/// A member of the store, as reported by a server.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct MemberInfo {
    /// Its id.
    #[serde(deserialize_with = "member_id")]
    pub id: MemberId,
    /// Its name; empty until the member has published it.
    pub name: String,
    /// Its peer address.
    pub address: String,
    /// Whether it is a voter, as opposed to a learner.
    pub votes: bool,
    /// Whether it is the leader.
    pub leads: bool,
    /// Whether it answers the server that was asked; `None` if the response does not say.
    pub reachable: Option<bool>,
    /// The round trip from the server that was asked; `None` for its own member, and until it is measured.
    #[serde(default, rename = "roundTripMicros", deserialize_with = "micros")]
    pub round_trip: Option<Duration>,
}

/// Whether all members have the same data, see `AdminClient::verify`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct IntegrityReport {
    /// The revision at which they were compared.
    pub revision: Revision,
    /// Whether all members were reached and have the same data.
    pub same: bool,
    /// The result for each member.
    pub members: Vec<MemberHash>,
}

/// The hash of one member's data.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct MemberHash {
    /// The member.
    #[serde(deserialize_with = "member_id")]
    pub id: MemberId,
    /// CRC-32C over keys and history, like etcd's `HashKV`; `None` if the member could not be reached.
    pub hash: Option<u32>,
    /// Why it could not be reached.
    pub error: Option<String>,
}

/// Disk space and alarms, as reported by a server.
#[derive(Debug, Deserialize)]
#[non_exhaustive]
pub struct StoreStatus {
    /// The size on each member in the server's process.
    pub sizes: Vec<MemberSize>,
    /// The alarms of all members.
    pub alarms: Vec<String>,
    /// Whether the server reaches a majority; `None` if the response does not say.
    pub majority: Option<bool>,
}

/// The size of the store on one member.
#[derive(Debug, Deserialize)]
#[non_exhaustive]
pub struct MemberSize {
    /// The member.
    #[serde(deserialize_with = "member_id")]
    pub member: MemberId,
    /// Size of its state.
    pub bytes: u64,
    /// The size that its state may reach.
    pub quota: u64,
    /// Whether it has.
    pub full: bool,
}

/// The result of a compaction.
#[derive(Debug, Deserialize)]
#[non_exhaustive]
pub struct Compacted {
    /// The oldest revision that can still be read.
    pub revision: Revision,
}

/// Ids are sent as hexadecimal strings, because some JSON parsers lose precision in large numbers.
fn member_id<'de, D: Deserializer<'de>>(input: D) -> Result<MemberId, D::Error> {
    let text = String::deserialize(input)?;
    u64::from_str_radix(&text, 16).map(MemberId).map_err(serde::de::Error::custom)
}

fn micros<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Duration>, D::Error> {
    Ok(Option::deserialize(input)?.map(Duration::from_micros))
}
