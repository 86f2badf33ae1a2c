//! What the store says about one item.

use crate::backoff::FailureBackoff;
use crate::keys::PRIMARY;
use crate::pin::Pin;
use bytes::Bytes;
use quorate_seams::{Moment, Monotonic};
use quorate_types::{LeaseId, Revision};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The row has a watch of its own, so it may be ahead of the other fields or behind them.
#[derive(Clone, Default)]
pub(crate) struct Item {
    /// `None` if the item does not exist. Its grants last until their owners release them.
    pub(crate) row: Option<Row>,
    /// Sorted by replica.
    pub(crate) grants: Vec<StoredGrant>,
    /// The grant of the primary's role. Its owner also has one of `grants`.
    pub(crate) primary: Option<Box<StoredGrant>>,
    /// One replica of an item moves at a time.
    pub(crate) moving: Option<Move>,
    pub(crate) failures: Vec<Failure>,
    /// When this instance last saw a failure begin or end.
    pub(crate) failed_at: Option<Moment>,
    pub(crate) backoff: Option<Box<FailureBackoff>>,
    pub(crate) pin: Option<Box<Pin>>,
    pub(crate) claims: Option<StoredClaims>,
}

/// The item's present and former owners. Only the controller decodes them.
#[derive(Clone)]
pub(crate) struct StoredClaims {
    pub(crate) modified: Revision,
    pub(crate) value: Arc<[u8]>,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Row {
    pub(crate) created: Revision,
    pub(crate) modified: Revision,
    pub(crate) value: Bytes,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct StoredGrant {
    pub(crate) replica: u8,
    pub(crate) lease: LeaseId,
    pub(crate) revision: Revision,
    pub(crate) epoch: u64,
    pub(crate) token: Bytes,
}

/// The controller creates a move. It ends with the successor's grant, or when the successor gives up.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Move {
    pub(crate) replica: u8,
    pub(crate) phase: Phase,
    /// That of the successor, or for an eviction that of the owner.
    #[serde(skip)]
    pub(crate) lease: LeaseId,
    #[serde(skip)]
    pub(crate) created: Revision,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Phase {
    /// The successor is to start its task.
    Preparing,
    /// The owner is to hand over.
    Ready,
    /// The owner is to release a replica that the policy no longer has, or forbids there.
    Evicting,
}

/// Keeps an item off an instance, until that instance deletes it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) instance: String,
    pub(crate) message: String,
    /// How often the task has failed there lately.
    pub(crate) count: u32,
    /// The resource for want of which the instance has refused the task. It has then not run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lacking: Option<String>,
    #[serde(skip)]
    pub(crate) lease: LeaseId,
    #[serde(skip)]
    pub(crate) modified: Revision,
}

impl Failure {
    pub(crate) fn is_refusal(&self) -> bool {
        self.lacking.is_some()
    }

    pub(crate) fn text(&self) -> String {
        format!("failed on {}: {}", self.instance, self.message)
    }
}

impl Item {
    pub(crate) fn is_empty(&self) -> bool {
        self.row.is_none()
            && self.grants.is_empty()
            && self.moving.is_none()
            && self.failures.is_empty()
            && self.primary.is_none()
            && self.pin.is_none()
            && self.claims.is_none()
    }

    pub(crate) fn grant(&self, replica: u8) -> Option<&StoredGrant> {
        if replica == PRIMARY {
            return self.primary.as_deref();
        }
        self.grants.iter().find(|grant| grant.replica == replica)
    }

    /// Replaces or deletes the grant of a replica.
    pub(crate) fn set_grant(&mut self, replica: u8, grant: Option<StoredGrant>) {
        if replica == PRIMARY {
            self.primary = grant.map(Box::new);
            return;
        }
        // An owner that has handed the replica over was able to run it.
        if grant.is_some() && self.grant(replica).is_some() {
            self.backoff = None;
        }
        self.grants.retain(|grant| grant.replica != replica);
        if let Some(grant) = grant {
            self.grants.reserve_exact(1);
            self.grants.push(grant);
            self.grants.sort_by_key(|grant| grant.replica);
        }
    }

    /// When it may get another owner, if it fails wherever it goes.
    pub(crate) fn retry_at(&self) -> Option<Monotonic> {
        self.backoff.as_ref()?.retry_at(self.row.as_ref()?.modified)
    }

    pub(crate) fn is_primary(&self, lease: LeaseId) -> bool {
        self.grant(PRIMARY).is_some_and(|role| role.lease == lease)
    }

    /// The names of the instances to which it is pinned. A pin from before its row does not count.
    pub(crate) fn pinned_to(&self) -> &[String] {
        match (&self.pin, &self.row) {
            (Some(pin), Some(row)) if row.created < pin.modified => &pin.instances,
            _ => &[],
        }
    }

    pub(crate) fn grant_of(&self, lease: LeaseId) -> Option<&StoredGrant> {
        self.grants.iter().find(|grant| grant.lease == lease)
    }

    pub(crate) fn move_of(&self, lease: LeaseId) -> Option<Move> {
        self.moving.filter(|moving| moving.lease == lease)
    }

    pub(crate) fn failure_of(&self, lease: LeaseId) -> Option<&Failure> {
        self.failures.iter().find(|failure| failure.lease == lease)
    }

    /// The move that brings a replica to a successor.
    pub(crate) fn successor(&self, replica: u8) -> Option<Move> {
        self.moving.filter(|moving| moving.replica == replica && moving.phase != Phase::Evicting)
    }

    /// The move whose successor waits for this grant.
    pub(crate) fn ready_successor(&self, grant: &StoredGrant) -> Option<Move> {
        let successor = self.successor(grant.replica);
        successor.filter(|moving| moving.phase == Phase::Ready)
    }

    /// The replica for which an instance has a grant or a move.
    pub(crate) fn replica_of(&self, lease: LeaseId) -> Option<u8> {
        let granted = self.grant_of(lease).map(|grant| grant.replica);
        granted.or_else(|| self.move_of(lease).map(|moving| moving.replica))
    }

    /// Whether an instance has a grant, a move or a failure.
    pub(crate) fn involves(&self, lease: LeaseId) -> bool {
        self.replica_of(lease).is_some() || self.failure_of(lease).is_some()
    }

    /// The instances that run a task for it.
    pub(crate) fn holders(&self) -> impl Iterator<Item = LeaseId> {
        let successor = self.moving.map(|moving| moving.lease);
        let successor = successor.filter(|lease| self.grant_of(*lease).is_none());
        self.grants.iter().map(|grant| grant.lease).chain(successor)
    }
}
