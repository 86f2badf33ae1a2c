//! What an operator sees of instances and placements. It takes no request, and also works while the instance is cut off.
//!
//! Unstable: only for Quorate's own crates.

use crate::context::Context;
use crate::controller::Problems;
use crate::item::Item;
use crate::{Error, InstanceInfo, Registration};
use bytes::Bytes;
use quorate_seams::Monotonic;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// For how long after its next try an item that has failed everywhere still counts as failing.
const PROBATION: Duration = Duration::from_secs(5);

/// The instances of the cluster.
#[derive(Debug, Default)]
pub struct InstanceOverview {
    /// Those with a lease.
    pub live: Vec<InstanceInfo>,
    /// Those whose leases have ended lately, with the time since.
    pub gone: Vec<(InstanceInfo, Duration)>,
    /// Whether this may be out of date.
    pub is_stale: bool,
}

/// One placement.
#[derive(Debug, Default)]
pub struct Overview {
    /// Its name.
    pub name: String,
    /// Whether this may be out of date.
    pub is_stale: bool,
    /// The number of its items.
    pub items: usize,
    /// Their replicas, by the names of the instances that serve it.
    pub owned: BTreeMap<String, usize>,
    /// The replicas without an owner.
    pub unowned: usize,
    /// The planned moves under way.
    pub moving: usize,
    /// The items that cannot go where they should.
    pub unplaced: ItemProblem,
    /// The items whose tasks fail.
    pub failing: ItemProblem,
}

/// The items that have one kind of trouble.
#[derive(Debug, Default)]
pub struct ItemProblem {
    /// How many they are.
    pub count: usize,
    /// The key of one of them, and the reason.
    pub example: Option<String>,
}

/// Chooses items of a placement.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ItemFilter {
    /// A part of the key's text.
    pub key: String,
    /// The name of an owner.
    pub owner: Option<String>,
    /// Whether it takes only those that move, fail or lack an owner.
    pub is_unsettled: bool,
    /// How many to leave out.
    pub skip: usize,
    /// How many to list at most.
    pub limit: usize,
}

/// Some of the items that a filter has chosen.
#[derive(Debug, Serialize, Deserialize)]
pub struct ItemList {
    /// How many it has chosen.
    pub total: usize,
    /// Those within its limit.
    pub items: Vec<ListedItem>,
    /// Whether this may be out of date.
    #[serde(default)]
    pub is_stale: bool,
}

/// Where one item is.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListedItem {
    /// Its key, as messages show it.
    pub key: String,
    /// The names of its owners.
    pub owners: Vec<String>,
    /// The name of the instance that is preparing to take it over.
    pub moving_to: Option<String>,
    /// The names of the instances to which it is pinned.
    #[serde(default)]
    pub pinned_to: Vec<String>,
    /// Why it fails, or is not where it should be.
    pub reason: Option<String>,
}

impl Registration {
    /// The instances, as last seen.
    #[doc(hidden)]
    #[must_use]
    pub fn instance_overview(&self) -> InstanceOverview {
        let instance = self.instance();
        let state = instance.state.borrow();
        InstanceOverview {
            live: state.instances.by_name().values().map(|it| (*it.info).clone()).collect(),
            gone: state.presence.gone(instance.clock().now()),
            is_stale: state.registered().is_err() || state.progress.check().is_err(),
        }
    }

    /// The placements that are open here.
    #[doc(hidden)]
    pub async fn overviews(&self) -> Vec<Overview> {
        let mut overviews = Vec::new();
        for placement in self.placements() {
            overviews.push(placement.overview().await);
        }
        overviews
    }

    /// Items of a placement, in the order of their keys.
    #[doc(hidden)]
    pub async fn list_items(&self, placement: &str, filter: ItemFilter) -> Result<ItemList, Error> {
        self.open_placement(placement)?.list_items(filter).await
    }
}

impl Context {
    async fn overview(&self) -> Overview {
        let mut overview = self.count();
        overview.failing.example = self.first_failure().map(|(key, why)| self.example(&key, &why));
        let problems = self.problems_of(&overview).await;
        overview.unplaced.count = problems.unplaced.len();
        let example = problems.unplaced.first_key_value();
        overview.unplaced.example =
            example.map(|(key, why)| self.example(key, why) + &self.weight_note(key));
        overview
    }

    /// The numbers behind a lack of capacity; empty unless all instances have one.
    fn weight_note(&self, key: &[u8]) -> String {
        let view = self.view.borrow();
        let capacities: Option<Vec<u64>> = view.servers.iter().map(|it| it.info.capacity).collect();
        let item = view.item(key);
        // The application's code must not run under the lock.
        drop(view);
        let largest = capacities.and_then(|all| all.into_iter().max());
        let candidate = self.item_type.candidate(key, &item).ok().flatten();
        let Some((largest, candidate)) = largest.zip(candidate) else { return String::new() };
        let weight = self.item_type.weight(&candidate);
        format!(" Its weight is {weight}, and the largest capacity is {largest}.")
    }

    fn count(&self) -> Overview {
        let is_stale = self.current().is_err();
        let wanted = self.replica_counts();
        let now = self.instance.clock().now();
        let view = self.view.borrow();
        let mut overview =
            Overview { name: self.name.to_string(), is_stale, ..Overview::default() };
        let mut by_lease = BTreeMap::new();
        for (key, item) in view.items.iter().filter(|(_, item)| item.row.is_some()) {
            overview.items += 1;
            overview.unowned += wanted.of(key, item).saturating_sub(item.grants.len());
            overview.moving += usize::from(item.moving.is_some());
            overview.failing.count += usize::from(item.error(now).is_some());
            for grant in &item.grants {
                *by_lease.entry(grant.lease).or_insert(0) += 1;
            }
        }
        for server in view.servers.iter() {
            let owned = overview.owned.entry(server.info.name.clone()).or_default();
            *owned += by_lease.get(&server.lease).unwrap_or(&0);
        }
        overview
    }

    fn first_failure(&self) -> Option<(Bytes, String)> {
        let view = self.view.borrow();
        let mut items = view.items.iter().filter(|(_, item)| item.row.is_some());
        items.find_map(|(key, item)| Some((key.clone(), item.error(self.instance.clock().now())?)))
    }

    /// Finding them takes a plan, so that is made only if an item may be in the wrong place.
    async fn problems_of(&self, overview: &Overview) -> Arc<Problems> {
        let is_any_draining = self.view.borrow().servers.iter().any(|it| it.info.draining);
        if overview.is_stale || overview.unowned == 0 && !is_any_draining {
            return Arc::default();
        }
        self.problems().await.unwrap_or_default()
    }

    fn example(&self, key: &[u8], why: &str) -> String {
        format!("{}: {why}", self.item_type.describe(key))
    }

    async fn list_items(self: Arc<Self>, filter: ItemFilter) -> Result<ItemList, Error> {
        let problems = self.problems_of(&self.count()).await;
        let list = quorate_seams::spawn_blocking(move || self.select(&filter, &problems));
        list.await.ok_or(Error::Stopped)
    }

    fn select(&self, filter: &ItemFilter, problems: &Problems) -> ItemList {
        let wanted = self.replica_counts();
        let items = self.view.borrow().items.clone();
        let servers = self.view.borrow().servers.clone();
        let name_of = |lease| servers.get(lease).map(|server| server.info.name.clone());
        let mut list = ItemList { total: 0, items: Vec::new(), is_stale: self.current().is_err() };
        for (key, item) in items.iter().filter(|(_, item)| item.row.is_some()) {
            let owners: Vec<_> = item.grants.iter().filter_map(|it| name_of(it.lease)).collect();
            let reason = problems.waiting.get(key).or_else(|| problems.unplaced.get(key));
            let reason = item.error(self.instance.clock().now()).or_else(|| reason.cloned());
            let is_unsettled =
                reason.is_some() || item.moving.is_some() || owners.len() < wanted.of(key, item);
            let is_chosen = (is_unsettled || !filter.is_unsettled)
                && filter.owner.as_ref().is_none_or(|owner| owners.contains(owner))
                && (filter.key.is_empty() || self.item_type.describe(key).contains(&filter.key));
            if !is_chosen {
                continue;
            }
            if list.total >= filter.skip && list.items.len() < filter.limit {
                let successor = item.moving.filter(|it| item.grant_of(it.lease).is_none());
                let moving_to = successor.and_then(|moving| name_of(moving.lease));
                let key = self.item_type.describe(key);
                let pinned_to = item.pinned_to().to_vec();
                list.items.push(ListedItem { key, owners, moving_to, pinned_to, reason });
            }
            list.total += 1;
        }
        list
    }
}

impl Item {
    /// The latest error of its task, while an instance backs off from it or it waits for its next try.
    pub(crate) fn error(&self, now: Monotonic) -> Option<String> {
        let failures = self.failures.iter().filter(|it| !it.is_refusal());
        if let Some(failure) = failures.max_by_key(|it| it.modified) {
            return Some(failure.text());
        }
        let is_waiting = self.grants.is_empty() || now < self.retry_at()? + PROBATION;
        let backoff = self.retry_at().and(self.backoff.as_ref())?;
        is_waiting.then(|| backoff.last_error.clone())
    }
}
