//! The request with which a server joins, and how another server answers it.
//!
//! Invariants: a request can be repeated; a member is added before its record is written, so a record without a member
//! is always that of a removed server.

use super::Server;
use super::identity::Authorities;
use super::registry::{Registry, ServerRecord, refused};
use crate::raft::voters::{admit, remove};
use crate::remote::too_old;
use crate::{Error, RunningMember, raft_member};
use quorate_member::{ClusterMember, Role};
use quorate_types::name::check_dns_subdomain;
use quorate_types::{ClusterId, MemberId, Revision};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Serialize, Deserialize)]
pub(super) struct JoinRequest {
    pub(super) token: String,
    pub(super) name: String,
    /// Drawn by the new server, and the same in each of its attempts.
    pub(super) member: MemberId,
    pub(super) peer_url: String,
    pub(super) api_url: String,
    pub(super) is_loopback: bool,
    /// The versions of the application's state machines that it supports.
    pub(super) machines: BTreeMap<String, u32>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct JoinResponse {
    pub(super) cluster: ClusterId,
    pub(super) authorities: Authorities,
    /// The first revision of the cluster's incarnation.
    pub(super) revision: Revision,
    /// Where members call the server that answers.
    pub(super) peer_url: String,
}

impl JoinResponse {
    pub(super) fn decode(answer: &Value) -> Result<Self, Error> {
        Self::deserialize(answer).map_err(|error| {
            if answer.get("authorities").is_some() && answer.get("peer_url").is_none() {
                Error::Refused { reason: too_old("the server that was asked") }
            } else {
                Error::Join(error.into())
            }
        })
    }
}

impl Server {
    /// Answers the request of a server that joins: adds it as a learner, and returns what it needs to start. Also
    /// answers a server that only asks for this one's incarnation.
    pub async fn admit(
        &self,
        running: &Arc<dyn RunningMember>,
        request: &Value,
    ) -> Result<Value, Error> {
        if let Some(hello) = request.get("hello") {
            return self.answer(raft_member(running, "joined")?, hello);
        }
        let request = JoinRequest::deserialize(request)
            .or_else(|error| refused(format!("invalid request: {error}")))?;
        let (member, store) = (raft_member(running, "joined")?, running.reserve());
        let (core, now) = (member.core(), self.0.settings.seams.clock.wall());
        // First without a change, so that a request which is refused does not use up its token.
        let registry = Registry::update(running, |it| {
            it.clone().use_token(&request.token, request.member, now)
        })
        .await?;
        self.check(&request)?;
        quorate_machine::check_versions(&store, &request.machines).await?;
        let abandoned = core.members().into_iter().find(|other| is_abandoned(other, &request));
        let mut others = core.members();
        others.retain(|other| Some(other) != abandoned.as_ref());
        check_name(&registry, &others, &request)?;
        if let Some(abandoned) = abandoned {
            remove(core, abandoned.id).await?;
        }
        admit(core, request.member, &request.peer_url).await?;
        let entered = Registry::update(running, |registry| {
            registry.use_token(&request.token, request.member, now)?;
            check_name(registry, &core.members(), &request)?;
            let url = request.api_url.clone();
            let record =
                ServerRecord { member: request.member, url, trusts: 0, signs: 0, standby: false };
            // An earlier attempt may have had another name.
            registry.servers.retain(|_, other| other.member != request.member);
            registry.servers.insert(request.name.clone(), record);
            Ok(())
        })
        .await;
        if let Err(Error::Refused { .. }) = &entered {
            // Another server has taken the name or the token in the meantime.
            remove(core, request.member).await?;
        }
        let authorities = entered?.authorities;
        tracing::info!(name = request.name, url = request.peer_url, "a server joins");
        let revision = self.restored_at().unwrap_or_default();
        let peer_url = self.0.address.peer_url();
        Ok(json!(JoinResponse { cluster: member.cluster(), authorities, revision, peer_url }))
    }

    fn check(&self, request: &JoinRequest) -> Result<(), Error> {
        let JoinRequest { name, api_url, .. } = request;
        check_dns_subdomain(name).or_else(|error| refused(format!("name {name:?}: {error}")))?;
        if self.0.credentials.lock().identity.plaintext {
            return refused(
                "the cluster is turning TLS on: join once all its servers run with `advertise`",
            );
        }
        match request.is_loopback == self.0.address.is_loopback() {
            true => Ok(()),
            false => refused(format!(
                "{api_url} and {} cannot reach each other: advertise loopback addresses on all servers, or on none",
                self.0.address.api_url()
            )),
        }
    }
}

/// Whether a member never finished joining from the address of this request, which now has a new directory.
fn is_abandoned(other: &ClusterMember, request: &JoinRequest) -> bool {
    other.role == Role::Learner && other.addr == request.peer_url && other.id != request.member
}

fn check_name(
    registry: &Registry,
    members: &[ClusterMember],
    request: &JoinRequest,
) -> Result<(), Error> {
    let JoinRequest { name, member, .. } = request;
    let has_name =
        |other: &&ClusterMember| other.name == *name || registry.member(name) == Some(other.id);
    match members.iter().filter(|other| other.id != *member).find(has_name) {
        Some(other) => refused(format!(
            "the name {name:?} belongs to the server at {}: choose another name, or remove that member if its \
             machine is lost",
            other.addr
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_of_an_old_server_is_refused_with_the_way_to_upgrade() {
        let mut answer = json!({ "cluster": ClusterId(1), "authorities": Authorities::default() });
        let refusal = JoinResponse::decode(&answer).err().unwrap().to_string();
        assert!(refusal.contains("older than 0.5"), "{refusal}");
        answer["revision"] = json!(Revision(0));
        answer["peer_url"] = json!("https://a:6445");
        assert_eq!(JoinResponse::decode(&answer).unwrap().peer_url, "https://a:6445");
    }
}
