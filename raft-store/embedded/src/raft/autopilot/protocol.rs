//! The messages between instances. They are JSON; an answer is a `Result` whose error is a text.

use super::settings::split;
use super::state::{Founder, Founders, InstanceId, Lineage, State};
use crate::raft::voters::{Exit, Phase};
use crate::remote::{CallErrorKind, Network, too_old};
use bytes::Bytes;
use quorate_seams::{Clock, timeout};
use quorate_types::MemberId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;

/// A message, and the service that answers it.
pub(super) trait Request: Serialize + DeserializeOwned + Send + Sync + 'static {
    const SERVICE: &'static str;
    type Answer: Serialize + DeserializeOwned + Send;
}

/// What two instances tell each other about themselves.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Greeting {
    pub id: InstanceId,
    pub address: String,
    pub as_founder: Founder,
    pub founders: Founders,
    pub lineage: Option<Lineage>,
    /// Its leader or, if it has none, where it looks for one.
    pub contacts: BTreeSet<String>,
    /// The member that it runs.
    pub member: Option<MemberId>,
    pub is_leader: bool,
}

impl Greeting {
    pub(super) fn new(state: State, address: String) -> Self {
        let State { id, as_founder, founders, lineage, contacts, .. } = state;
        Self {
            id,
            address,
            as_founder,
            founders,
            lineage,
            contacts,
            member: None,
            is_leader: false,
        }
    }

    /// Whether the sender follows a leader. Otherwise it would name all voters as its contacts.
    pub(super) fn names_leader(&self) -> bool {
        self.lineage.is_some() && self.contacts.len() == 1 && !self.contacts.contains(&self.address)
    }
}

impl Request for Greeting {
    const SERVICE: &'static str = "membership.greet";
    type Answer = Self;
}

/// What every instance tells the leader, once in each election timeout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Heartbeat {
    pub lineage: Lineage,
    pub address: String,
    pub zone: String,
    /// The member that it runs, or offers to run.
    pub member: MemberId,
    pub progress: Progress,
    /// While its member installs a snapshot, how many changes of it are done. The member answers no leader meanwhile.
    pub installed: Option<u64>,
    pub may_vote: bool,
    /// Whether its member may have requests under way.
    pub is_serving: bool,
    /// How far its orderly stop has come.
    pub stop: Option<Phase>,
}

/// How far an instance's member has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Progress {
    Offered,
    CatchingUp,
    Ready,
}

impl Request for Heartbeat {
    const SERVICE: &'static str = "membership.heartbeat";
    type Answer = HeartbeatAnswer;
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct HeartbeatAnswer {
    pub standing: Standing,
    pub voters: Vec<String>,
    pub contacts: BTreeSet<String>,
    /// For an instance that stops. The field is required even if it is null: see [`is_from_old_leader`].
    #[serde(deserialize_with = "Option::deserialize")]
    pub exit: Option<Exit>,
}

/// A heartbeat for the receiver to pass on to its leader.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Forward {
    pub heartbeat: Heartbeat,
}

impl Request for Forward {
    const SERVICE: &'static str = "membership.forward";
    type Answer = Forwarded;
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Forwarded {
    /// The address of the leader that has answered.
    pub leader: String,
    pub answer: HeartbeatAnswer,
}

/// What the cluster makes of the member in a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Standing {
    NotNeeded,
    Learner,
    Voter,
    /// A voter that cannot leave.
    Indispensable,
    /// A membership without it is committed.
    Removed,
}

/// The explicit step that founds a cluster.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Found {}

impl Request for Found {
    const SERVICE: &'static str = "membership.found";
    type Answer = Lineage;
}

/// Why a request has no answer.
#[derive(Debug, thiserror::Error)]
pub(super) enum CallError {
    #[error(transparent)]
    Network(#[from] crate::remote::CallError),
    #[error("{0} does not answer within {1:?}")]
    Timeout(String, Duration),
    #[error("the lookup of {0} has no answer within {1:?}: check the name servers")]
    SlowLookup(String, Duration),
    #[error("the answer is malformed: {0}")]
    Malformed(#[from] serde_json::Error),
    #[error("{}", too_old(.0))]
    TooOld(String),
    #[error("{0}")]
    Refused(String),
    #[error("cannot resolve {0}: {1}")]
    Resolve(String, #[source] std::io::Error),
}

impl CallError {
    pub(super) fn is_wrong_secret(&self) -> bool {
        matches!(self, Self::Network(error) if error.kind() == CallErrorKind::WrongSecret)
    }
}

pub(super) async fn call<R: Request>(
    network: &dyn Network,
    clock: &dyn Clock,
    address: &str,
    request: &R,
    limit: Duration,
) -> Result<R::Answer, CallError> {
    let answer = timeout(clock, limit, network.ask(address, R::SERVICE, encode(request))).await;
    let (host, _) = split(address);
    let answer = answer.ok_or_else(|| {
        if quorate_http::unstable::awaits_lookup(host) {
            CallError::SlowLookup(host.to_owned(), limit)
        } else {
            CallError::Timeout(address.to_owned(), limit)
        }
    })??;
    match serde_json::from_slice::<Result<R::Answer, String>>(&answer) {
        Ok(answer) => answer.map_err(CallError::Refused),
        Err(_) if is_from_old_leader(&answer) => Err(CallError::TooOld(address.to_owned())),
        Err(error) => Err(error.into()),
    }
}

/// Whether these bytes answer a heartbeat as leaders before release 0.5 did: without the field `exit`.
fn is_from_old_leader(answer: &[u8]) -> bool {
    let answer: Value = serde_json::from_slice(answer).unwrap_or_default();
    answer.pointer("/Ok/standing").is_some() && answer.pointer("/Ok/exit").is_none()
}

/// The sender's address, if these bytes are a heartbeat as instances before release 0.5 sent it: without the field `is_serving`.
pub(super) fn old_sender(request: &[u8]) -> Option<String> {
    let request: Value = serde_json::from_slice(request).ok()?;
    let is_old = request.get("progress").is_some() && request.get("is_serving").is_none();
    Some(request.get("address")?.as_str()?.to_owned()).filter(|_| is_old)
}

pub(super) fn encode(message: &impl Serialize) -> Bytes {
    serde_json::to_vec(message).expect("all maps in messages have strings as keys").into()
}
