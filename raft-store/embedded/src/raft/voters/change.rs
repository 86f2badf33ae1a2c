//! Changes of the membership. Each of them can be repeated.

use super::{Cause, Step};
use crate::Error;
use quorate_member::{MemberStore, MembershipError, Role};
use quorate_store::Error as StoreError;
use quorate_types::MemberId;

/// Takes a step on the leader, and returns whether it has changed the membership. A step that fails is decided anew in
/// the next round.
pub(in crate::raft) async fn apply(leader: &MemberStore, step: &Step) -> bool {
    let members = leader.members();
    let label = |id| {
        members.iter().find(|it| it.id == id).map(|it| format!("{} at {}", it.label(), it.addr))
    };
    let applied = match step {
        Step::Admit { id, address } => admit(leader, *id, address).await.map(|()| {
            tracing::info!(address, "added a learner");
        }),
        Step::Promote(id) => leader.promote(*id).await.map_err(classify).map(|_| {
            tracing::info!(member = label(*id), "promoted a learner to voter");
        }),
        Step::Demote(id, cause) => {
            let demoted = leader.consensus().demote(*id).await.map_err(classify);
            demoted.map(|()| log_loss(label(*id), *cause, "demoted a voter to learner"))
        }
        Step::Remove(id, cause) => {
            let is_learner = members.iter().any(|it| it.id == *id && it.role == Role::Learner);
            remove(leader, *id).await.map(|()| {
                // An instance that a rollout has replaced leaves such a standby behind.
                if is_learner && matches!(cause, Cause::Lost) {
                    tracing::info!(member = label(*id), ?cause, "removed a member");
                } else {
                    log_loss(label(*id), *cause, "removed a member");
                }
            })
        }
        Step::HandOver(heirs) => {
            leader.hand_over_to(heirs).await;
            return false;
        }
    };
    applied
        .inspect_err(|error| tracing::debug!(?step, %error, "the membership is not changed yet"))
        .is_ok()
}

/// What has been asked for is no reason to warn.
fn log_loss(member: Option<String>, cause: Cause, message: &str) {
    match cause {
        Cause::Lost | Cause::Silent | Cause::Restarts => {
            tracing::warn!(member, ?cause, "{message}");
        }
        Cause::Stopping | Cause::Leaving | Cause::Surplus => {
            tracing::info!(member, ?cause, "{message}");
        }
    }
}

/// Adds a learner.
pub(in crate::raft) async fn admit(
    member: &MemberStore,
    id: MemberId,
    address: &str,
) -> Result<(), Error> {
    let added = match member.members().into_iter().find(|other| other.id == id) {
        None => member.add_joining(id, address).await,
        // An earlier attempt, maybe from another address.
        Some(other) if other.role == Role::Learner => member.relocate(id, address).await,
        Some(_) => {
            let reason = "a voter has the id of this server: join with an empty data directory";
            return Err(Error::Refused { reason: reason.to_owned() });
        }
    };
    added.map(drop).map_err(classify)
}

/// Returns once a membership without this id is committed.
pub(in crate::raft) async fn remove(member: &MemberStore, id: MemberId) -> Result<(), Error> {
    match member.remove(id).await {
        Ok(_) | Err(MembershipError::NotFound { .. }) => Ok(()),
        Err(error) => Err(classify(error)),
    }
}

/// A server that joins repeats its request after errors of the store, and gives up after all others.
fn classify(error: MembershipError) -> Error {
    match error {
        MembershipError::Store(error) => error.into(),
        MembershipError::InProgress => StoreError::unavailable(error.to_string()).into(),
        other => Error::Refused { reason: other.to_string() },
    }
}
