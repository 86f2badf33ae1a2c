//! Which instances have a claim to an item: its owners, and those that lost it by going away. Pure.
//!
//! The item belongs with the earliest claimants that are there. A claim ends when the plan passes
//! over an instance that is there, so the memory never contends with the policy. While an instance is
//! missing, such a claim only rests until that one is back, since its absence may be the cause.

use super::servers::Servers;
use crate::records::encode;
use crate::roster::{Absences, Wait};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// An item has at most two claims for each replica, and so many more.
const SPARE_CLAIMS: usize = 3;

/// The stored claims to one item, the earliest first.
#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Claims {
    pub(super) replicas: Vec<Claim>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) primary: Vec<Claim>,
}

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Claim {
    instance: String,
    /// Whether the item no longer waits for it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_former: bool,
    /// The claim rests until the instance of this name is back.
    #[serde(skip_serializing_if = "Option::is_none")]
    after: Option<String>,
}

/// Where an item belongs according to its claims.
#[derive(Default)]
pub(super) struct Claimants {
    /// Positions in [`Servers`].
    pub(super) present: Vec<usize>,
    pub(super) awaited: Vec<String>,
}

/// Who is there, and who is not.
#[derive(Clone, Copy)]
pub(super) struct Liveness<'a> {
    pub(super) servers: &'a Servers,
    pub(super) absences: &'a Absences,
}

impl Claims {
    /// Unreadable claims count as none, and are replaced.
    pub(super) fn decode(stored: &[u8]) -> Self {
        quorate_codec::from_slice(stored).unwrap_or_default()
    }

    pub(super) fn encode(&self) -> Bytes {
        encode(self)
    }
}

impl Liveness<'_> {
    /// The claimants for an item whose replicas have these owners.
    pub(super) fn claimants(self, claims: &[Claim], owners: &[Option<usize>]) -> Claimants {
        let vacancies = owners.iter().filter(|owner| owner.is_none()).count();
        let wait = |name: &String| self.absences.awaited.get(name).copied();
        let mut found = Claimants::default();
        for claim in claims {
            if found.present.len() + found.awaited.len() == owners.len() {
                break;
            }
            let missing = match (self.rests_for(claim), self.servers.accepting(&claim.instance)) {
                (Some(other), _) => other,
                (None, None) => &claim.instance,
                (None, Some(server)) => {
                    if !found.present.contains(&server) {
                        found.present.push(server);
                    }
                    continue;
                }
            };
            let is_awaited = wait(missing).is_some_and(|wait| {
                wait == Wait::Arrival || (!claim.is_former && found.awaited.len() < vacancies)
            });
            if is_awaited && !found.awaited.contains(missing) {
                found.awaited.push(missing.clone());
            }
        }
        found
    }

    /// The earliest claimant of the primary's role among the planned owners.
    pub(super) fn primary(self, claims: &[Claim], owners: &[Option<usize>]) -> Option<usize> {
        let active = claims.iter().filter(|claim| self.rests_for(claim).is_none());
        let mut present = active.filter_map(|claim| self.servers.accepting(&claim.instance));
        present.find(|server| owners.contains(&Some(*server)))
    }

    /// The claims once the item has its `planned` owners. A second call changes nothing.
    pub(super) fn update(
        self,
        claims: &[Claim],
        planned: &[Option<usize>],
        awaited: &[String],
    ) -> Vec<Claim> {
        let mut owners: Vec<&String> =
            planned.iter().flatten().map(|server| &self.servers.infos[*server].name).collect();
        let is_short = owners.len() + awaited.len() < planned.len();
        let is_full = owners.len() == planned.len();
        let mut next = Vec::new();
        for claim in claims {
            if is_full && owners.is_empty() {
                break;
            }
            let instance = claim.instance.clone();
            let owner = owners.iter().position(|name| **name == instance);
            let kept = if self.rests_for(claim).is_some() {
                claim.clone()
            } else if let Some(owner) = owner {
                owners.remove(owner);
                Claim { instance, ..Claim::default() }
            } else if self.servers.accepting(&instance).is_none() || is_short {
                let is_former = claim.is_former || !awaited.contains(&instance);
                Claim { instance, is_former, after: None }
            } else if let Some(latest) = &self.absences.latest {
                Claim { instance, is_former: true, after: Some(latest.clone()) }
            } else {
                continue;
            };
            if !next.contains(&kept) {
                next.push(kept);
            }
        }
        next.extend(
            owners.into_iter().map(|name| Claim { instance: name.clone(), ..Claim::default() }),
        );
        self.trim(&mut next, planned.len());
        next
    }

    /// Drops claims that depend on instances that are long gone, then those of the first stand-ins.
    fn trim(self, claims: &mut Vec<Claim>, replicas: usize) {
        let is_long_gone = |claim: &Claim| {
            let name = claim.after.as_ref().unwrap_or(&claim.instance);
            !self.absences.absent.contains(name) && !self.servers.has(name)
        };
        while claims.len() > 2 * replicas + SPARE_CLAIMS {
            let former = || claims.iter().enumerate().filter(|(_, claim)| claim.is_former);
            let oldest = former().find(|(_, claim)| is_long_gone(claim));
            let dropped = oldest.or_else(|| former().find(|(at, _)| *at >= replicas));
            claims.remove(dropped.map_or(0, |(at, _)| at));
        }
    }

    fn rests_for(self, claim: &Claim) -> Option<&String> {
        claim.after.as_ref().filter(|name| self.servers.accepting(name).is_none())
    }
}
