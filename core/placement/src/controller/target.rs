//! The plan for one item. Pure.

use super::claims::{Claimants, Claims, Liveness};
use super::room::Size;
use super::servers::Servers;
use super::step::Step;
use crate::item::Item;
use crate::item_type::{Candidate, ItemType};
use crate::keys::{Keys, MAX_REPLICAS, PRIMARY};
use crate::writes;
use bytes::Bytes;
use quorate_planner::unstable::Memory;
use quorate_planner::{Reason, Refusal};
use quorate_store::Txn;
use quorate_types::LeaseId;
use std::sync::Arc;

/// The reason and the position of an item's move in the plan. Moves decided since then come first.
pub(super) type Priority = Option<(Reason, usize)>;

#[derive(Default)]
pub(super) struct Target {
    pub(super) item: Arc<Item>,
    /// `None` if the item is removed or cannot be decoded. Its owners are then left alone.
    pub(super) candidate: Option<Candidate>,
    pub(super) size: Size,
    pub(super) owners: Vec<Option<usize>>,
    pub(super) unplaced: Option<String>,
    pub(super) misplaced: Vec<(usize, Refusal)>,
    pub(super) primary: Option<usize>,
    pub(super) priority: Priority,
    pub(super) claimants: Claimants,
    /// How many replicas wait for an instance.
    pub(super) awaited: usize,
    /// Whether an owner stands in for another instance.
    pub(super) has_stand_in: bool,
    /// The claims that go with the plan, if the store has others.
    pub(super) new_claims: Option<Bytes>,
}

impl Target {
    /// An item with its present owners.
    pub(super) fn new(
        key: &[u8],
        item: Arc<Item>,
        item_type: &ItemType,
        liveness: Liveness<'_>,
    ) -> Self {
        let candidate = match item_type.candidate(key, &item) {
            Ok(Some(candidate)) => candidate,
            Ok(None) => return Self { item, ..Self::default() },
            Err(reason) => return Self { item, unplaced: Some(reason), ..Self::default() },
        };
        let present = || item.grants.last().map_or(0, |last| usize::from(last.replica) + 1);
        let replicas = item_type.replicas(&candidate).unwrap_or_else(present).min(MAX_REPLICAS);
        let owners = liveness.servers.owners(&item, replicas);
        let needs = item_type.needs(&candidate).ok().filter(|needs| !needs.is_empty());
        let claims = stored_claims(&item).replicas;
        let claimants = liveness.claimants(&claims, &owners);
        let is_new = claims.is_empty() && item.grants.is_empty();
        let waits_for_all = is_new && liveness.absences.is_starting;
        Self {
            size: Size { weight: item_type.weight(&candidate), needs: needs.map(Arc::new) },
            candidate: Some(candidate),
            awaited: if waits_for_all { owners.len() } else { claimants.awaited.len() },
            has_stand_in: claims.len() > owners.len(),
            claimants,
            owners,
            item,
            ..Self::default()
        }
    }

    /// The move or eviction that it needs next.
    pub(super) fn relocation(&self, servers: &Servers) -> Option<Step> {
        self.candidate.as_ref()?;
        Step::relocate(&self.item, &self.owners, self.primary, servers)
    }

    pub(super) fn memory(&self) -> Memory<'_> {
        let was_owned = self.item.claims.is_some() || !self.item.grants.is_empty();
        Memory { former: &self.claimants.present, awaited: self.awaited, was_owned }
    }

    /// The planned owner that should be the primary unless another has fewer such roles.
    pub(super) fn preferred_primary(&self, liveness: Liveness<'_>) -> Option<usize> {
        let claimant = liveness.primary(&stored_claims(&self.item).primary, &self.owners);
        claimant.or_else(|| liveness.servers.owner(&self.item, PRIMARY))
    }

    /// Sets `new_claims`, once the owners and the primary are planned.
    pub(super) fn update_claims(&mut self, liveness: Liveness<'_>) {
        self.new_claims = None;
        if self.candidate.is_none() {
            return;
        }
        let stored = stored_claims(&self.item);
        // Any replica may take a vacant role, so the plan alone does not say who will have it.
        let is_primary_certain = self.item.grants.is_empty()
            || self.primary == liveness.servers.owner(&self.item, PRIMARY);
        let primary = if self.primary.is_some() && is_primary_certain {
            liveness.update(&stored.primary, &[self.primary], &[])
        } else {
            stored.primary.clone()
        };
        let replicas = liveness.update(&stored.replicas, &self.owners, &self.claimants.awaited);
        let claims = Claims { replicas, primary };
        self.new_claims = (claims != stored).then(|| claims.encode());
    }

    /// Whether the claims are to be written, or those of a removed item deleted.
    pub(super) fn has_outdated_claims(&self) -> bool {
        self.new_claims.is_some() || (self.item.row.is_none() && self.item.claims.is_some())
    }

    /// Lets the transaction of a step write the claims as well.
    pub(super) fn with_claims(&self, mut txn: Txn, key: &[u8], keys: &Keys) -> Txn {
        let put = |claims| writes::put(keys.claims_of(key), claims, LeaseId::NONE);
        txn.success.extend(self.new_claims.clone().map(put));
        txn
    }
}

fn stored_claims(item: &Item) -> Claims {
    item.claims.as_ref().map(|claims| Claims::decode(&claims.value)).unwrap_or_default()
}
