//! Looks up owners in the local view.

use crate::context::Context;
use crate::item::Item;
use crate::view::View;
use crate::{Error, Grant, InstanceInfo};
use quorate_types::LeaseId;
use std::sync::Arc;

/// The instance that has the grant for one replica of an item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    pub(crate) instance: Arc<InstanceInfo>,
    replica: usize,
    epoch: u64,
    is_primary: bool,
    pub(crate) lease: LeaseId,
}

impl Owner {
    /// The instance's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.instance.name
    }

    /// The instance's address in the cluster. The address of the application's own service belongs
    /// in a label.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.instance.address
    }

    /// One of the instance's labels.
    #[must_use]
    pub fn label(&self, key: &str) -> Option<&str> {
        self.instance.label(key)
    }

    /// All that the instance says about itself.
    #[must_use]
    pub fn instance(&self) -> &InstanceInfo {
        &self.instance
    }

    /// The number of the replica, from 0.
    #[must_use]
    pub fn replica(&self) -> usize {
        self.replica
    }

    /// Whether it is the item's primary; see [`crate::Policy::primary`].
    #[must_use]
    pub fn is_primary(&self) -> bool {
        self.is_primary
    }

    /// The epoch of its grant for the replica.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.epoch
    }
}

impl View {
    /// `None` if there is no such item.
    pub(crate) fn owners_of(&self, key: &[u8]) -> Option<Vec<Owner>> {
        Some(self.owners(self.items.get(key).filter(|item| item.row.is_some())?))
    }

    /// Without instances that have stopped serving, and are about to release their grants.
    pub(crate) fn owners(&self, item: &Item) -> Vec<Owner> {
        let owners = item.grants.iter().filter_map(|grant| {
            Some(Owner {
                instance: self.servers.get(grant.lease)?.info.clone(),
                replica: grant.replica.into(),
                epoch: grant.epoch,
                is_primary: item.is_primary(grant.lease),
                lease: grant.lease,
            })
        });
        let mut owners: Vec<Owner> = owners.collect();
        owners.sort_by_key(|owner| {
            let pin = item.pinned_to().iter().position(|name| name == owner.name());
            (!owner.is_primary, pin.unwrap_or(usize::MAX))
        });
        owners
    }
}

impl Context {
    pub(crate) fn owners(&self, key: &[u8]) -> Result<Vec<Owner>, Error> {
        self.owners_in(&*self.current()?, key)
    }

    pub(crate) fn owners_in(&self, view: &View, key: &[u8]) -> Result<Vec<Owner>, Error> {
        view.owners_of(key).ok_or_else(|| self.not_found(key))
    }

    pub(crate) fn owner(&self, key: &[u8]) -> Result<Owner, Error> {
        let is_wanted = |owner: &Owner| owner.is_primary || !self.item_type.policy.has_primary();
        self.owners(key)?.into_iter().find(is_wanted).ok_or_else(|| Error::NoOwner {
            placement: self.name.to_string(),
            key: self.item_type.describe(key),
        })
    }

    /// Whether [`Context::owner`] is the holder of this grant, given that there is no primary.
    pub(crate) fn is_first_owner(&self, key: &[u8], grant: &Grant) -> bool {
        let is_first =
            |owners: Vec<Owner>| owners.first().is_some_and(|it| it.lease == grant.stored().lease);
        self.item_type.policy.uniform_replicas() == Some(1)
            || self.view.borrow().owners_of(key).is_some_and(is_first)
    }

    pub(crate) async fn wait_for_owner(&self, key: &[u8]) -> Result<Owner, Error> {
        let mut view = self.view.subscribe();
        let mut instance = self.instance.state.subscribe();
        loop {
            match self.owner(key) {
                Err(Error::NotFound { .. }) => self.catch_up(key).await?,
                Err(Error::NoOwner { .. } | Error::Stale { .. }) => tokio::select! {
                    biased;
                    _ = view.changed() => {}
                    _ = instance.changed() => {}
                },
                done => return done,
            }
        }
    }
}
