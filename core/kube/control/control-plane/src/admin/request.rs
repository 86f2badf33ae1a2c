//! The requests, as the client writes and the server reads them.

use quorate_api_client::Call;
use quorate_types::{ContextError, ErrorContext};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::Duration;

/// The prefix of all paths.
pub(crate) const ROOT: &str = "/maintenance/";
/// How long a change may take. Servers may have to wait for a new leader, for example.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a request may take that reads or writes the whole store.
const WHOLE_STORE_TIMEOUT: Duration = Duration::from_secs(3600);

/// A request that is answered with JSON. Members are given by name.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Request<'a> {
    /// Lists the members.
    Members,
    /// Reports disk space and alarms.
    Status,
    /// Adds a member with this peer address.
    AddMember(&'a str, SocketAddr),
    /// Replaces a member, at its old address unless one is given.
    ReplaceMember(&'a str, Option<SocketAddr>),
    /// Removes a member.
    RemoveMember(&'a str),
    /// Transfers leadership to a member.
    MoveLeader(&'a str),
    /// Compacts all history.
    Compact,
    /// Frees disk space.
    Defragment,
    /// Compares the data of all members.
    Verify,
    /// Admits another server. The request contains its token, and needs no other credentials.
    Join(&'a Value),
    /// Creates a token with which one server can join within this time.
    CreateServerToken(Duration),
    /// Replaces the authority of the peer certificates, and revokes the tokens of servers.
    RotatePeerAuthority,
}

impl<'a> Request<'a> {
    pub(crate) fn call(self) -> Call {
        let post = |action, body: Value, limit| {
            Call::post(format!("{ROOT}{action}"), body.to_string()).timeout(limit)
        };
        let change = |action, body| post(action, body, CHANGE_TIMEOUT);
        match self {
            Self::Members => Call::get(format!("{ROOT}members")),
            Self::Status => Call::get(format!("{ROOT}store")),
            Self::AddMember(name, address) => {
                change("add-member", json!({ "name": name, "address": address }))
            }
            Self::ReplaceMember(name, address) => {
                change("replace-member", json!({ "name": name, "address": address }))
            }
            Self::RemoveMember(name) => change("remove-member", json!({ "name": name })),
            Self::MoveLeader(name) => change("move-leader", json!({ "name": name })),
            Self::Join(request) => change("join", request.clone()),
            Self::CreateServerToken(ttl) => {
                change("server-tokens", json!({ "seconds": ttl.as_secs() }))
            }
            Self::RotatePeerAuthority => change("rotate-peer-authority", Value::Null),
            Self::Compact => change("compact", Value::Null),
            Self::Defragment => post("defragment", Value::Null, WHOLE_STORE_TIMEOUT),
            Self::Verify => post("verify", Value::Null, WHOLE_STORE_TIMEOUT),
        }
    }

    /// The request at a path below [`ROOT`]; `None` if there is none. The error is the message for the client.
    pub(crate) fn parse(
        method: &str,
        path: &str,
        body: &'a Value,
    ) -> Result<Option<Self>, ContextError> {
        let text = |field: &str| body.get(field).and_then(Value::as_str);
        let name = text("name").unwrap_or_default();
        let address = text("address").map(str::parse::<SocketAddr>).transpose();
        let address = address.context("address");
        Ok(Some(match (method, path) {
            ("GET", "members") => Self::Members,
            ("GET", "store") => Self::Status,
            ("POST", "add-member") => {
                Self::AddMember(name, address?.ok_or("address: must be set")?)
            }
            ("POST", "replace-member") => Self::ReplaceMember(name, address?),
            ("POST", "remove-member") => Self::RemoveMember(name),
            ("POST", "move-leader") => Self::MoveLeader(name),
            ("POST", "join") => Self::Join(body),
            ("POST", "server-tokens") => {
                let seconds = body["seconds"].as_u64().ok_or("seconds: must be set")?;
                Self::CreateServerToken(Duration::from_secs(seconds))
            }
            ("POST", "rotate-peer-authority") => Self::RotatePeerAuthority,
            ("POST", "compact") => Self::Compact,
            ("POST", "defragment") => Self::Defragment,
            ("POST", "verify") => Self::Verify,
            _ => return Ok(None),
        }))
    }
}
