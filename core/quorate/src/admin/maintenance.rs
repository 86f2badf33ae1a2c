//! Members, disk space, compaction and integrity of the store.

use super::AdminClient;
use crate::{Result, StoreSize};
use quorate_api_client::Call;
use quorate_types::{MemberId, Revision};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::Duration;

/// How long a change may take. Servers may have to wait for a new leader, for example.
const CHANGE: Duration = Duration::from_secs(30);
/// How long a request may take that reads or writes the whole store.
const WHOLE_STORE: Duration = Duration::from_secs(3600);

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
}

/// Whether all members have the same data, see [`AdminClient::verify`].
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
#[derive(Deserialize)]
struct StoreStatus {
    sizes: Vec<Size>,
    alarms: Vec<String>,
}

#[derive(Deserialize)]
struct Size {
    #[serde(deserialize_with = "member_id")]
    member: MemberId,
    bytes: u64,
    quota: u64,
    full: bool,
}

#[derive(Deserialize)]
struct Compacted {
    revision: Revision,
}

/// Ids are sent as hexadecimal strings, because some JSON parsers lose precision in large numbers.
fn member_id<'de, D: Deserializer<'de>>(input: D) -> Result<MemberId, D::Error> {
    let text = String::deserialize(input)?;
    u64::from_str_radix(&text, 16).map(MemberId).map_err(serde::de::Error::custom)
}

impl AdminClient {
    /// All members of the store; voters come first. Empty if the store is kept in memory.
    ///
    /// # Errors
    /// The server does not answer.
    pub async fn members(&self) -> Result<Vec<MemberInfo>> {
        self.ask(&Call::get("/maintenance/members")).await
    }

    /// Adds a member, like [`Maintenance::add_member`](crate::Maintenance::add_member).
    ///
    /// # Errors
    /// The server rejects the change, or does not answer.
    pub async fn add_member(&self, name: &str, address: SocketAddr) -> Result<()> {
        self.change("add-member", json!({ "name": name, "address": address })).await
    }

    /// Replaces a member whose data directory is lost, like
    /// [`Maintenance::replace_member`](crate::Maintenance::replace_member).
    ///
    /// # Errors
    /// The server rejects the change, or does not answer.
    pub async fn replace_member(&self, name: &str, address: Option<SocketAddr>) -> Result<()> {
        self.change("replace-member", json!({ "name": name, "address": address })).await
    }

    /// Removes a member permanently: its data directory cannot be used again.
    ///
    /// # Errors
    /// The server rejects the change, or does not answer.
    pub async fn remove_member(&self, name: &str) -> Result<()> {
        self.change("remove-member", json!({ "name": name })).await
    }

    /// Transfers leadership to another member. Send this to the server that is the current leader.
    ///
    /// # Errors
    /// The server is not the leader, and names the one that is; or it does not answer.
    pub async fn move_leader(&self, name: &str) -> Result<()> {
        self.change("move-leader", json!({ "name": name })).await
    }

    /// The size and quota of the store on each member in the server's process.
    ///
    /// # Errors
    /// The server does not answer.
    pub async fn sizes(&self) -> Result<Vec<StoreSize>> {
        let size = |Size { member, bytes, quota, full }| StoreSize { member, bytes, quota, full };
        Ok(self.status().await?.sizes.into_iter().map(size).collect())
    }

    /// The alarms of all members, such as `NoSpace`.
    ///
    /// # Errors
    /// The server does not answer.
    pub async fn alarms(&self) -> Result<Vec<String>> {
        Ok(self.status().await?.alarms)
    }

    /// Compacts all history now, and returns the oldest revision that can still be read.
    ///
    /// # Errors
    /// The server rejects the request, or does not answer.
    pub async fn compact(&self) -> Result<Revision> {
        let Compacted { revision } = self.post("compact", &Value::Null, CHANGE).await?;
        Ok(revision)
    }

    /// Frees the disk space of deleted objects and compacted history, on the members in the server's process.
    ///
    /// # Errors
    /// The server rejects the request, or does not answer.
    pub async fn defragment(&self) -> Result<()> {
        self.post::<Value>("defragment", &Value::Null, WHOLE_STORE).await.map(drop)
    }

    /// Compares the data of all members. Each member reads its whole history for this, so do not call it often.
    ///
    /// # Errors
    /// The server rejects the request, or does not answer.
    pub async fn verify(&self) -> Result<IntegrityReport> {
        self.post("verify", &Value::Null, WHOLE_STORE).await
    }

    async fn status(&self) -> Result<StoreStatus> {
        self.ask(&Call::get("/maintenance/store")).await
    }

    async fn change(&self, action: &str, arguments: Value) -> Result<()> {
        self.post::<Value>(action, &arguments, CHANGE).await.map(drop)
    }

    async fn post<T: DeserializeOwned>(
        &self,
        action: &str,
        arguments: &Value,
        limit: Duration,
    ) -> Result<T> {
        let call = Call::post(format!("/maintenance/{action}"), arguments.to_string());
        self.ask(&call.timeout(limit)).await
    }
}
