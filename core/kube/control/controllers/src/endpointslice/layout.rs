//! The assignment of a service's pods to its slices. Pure.
//!
//! It is kept between calls, so that only the slices of changed pods are processed, however many
//! slices there are. Invariants: a pod stays in its slice, so that its change affects one slice; no
//! slice is empty, unless the service has no endpoints at all. If the layout is lost, all pods are
//! evaluated again.

use super::desired::{self, Backend};
use super::endpoints;
use super::groups::Groups;
use super::slice::{self, Group, Slice};
use quorate_kinds::Service;
use quorate_resources::{Object, Typed};
use quorate_seams::Monotonic;
use quorate_types::{Revision, Uid};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The most endpoints in a slice, as in Kubernetes by default.
pub(super) const MAX_ENDPOINTS_PER_SLICE: usize = 100;
/// The least time between two writes of an `Endpoints` object with more pods than a slice, each of which repeats them all.
const LEGACY_BATCH_PERIOD: Duration = Duration::from_secs(1);

/// The new endpoints of each affected slice, by pod name.
type Edits = BTreeMap<Arc<str>, BTreeMap<String, Value>>;

/// The slices of one service, by name.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Layout {
    /// The version of the service for which it was computed.
    service: (Option<Uid>, Option<Revision>),
    slices: BTreeMap<Arc<str>, Slice>,
    /// The slice of each pod.
    homes: BTreeMap<String, Arc<str>>,
    /// The data from which the older `Endpoints` object was made.
    pub(super) older: Option<LegacyEndpoints>,
    /// When that object was last written.
    pub(super) older_written: Option<Monotonic>,
}

/// The slices that an `Endpoints` object includes, and its own revision.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct LegacyEndpoints {
    pub(super) slices: BTreeSet<Arc<str>>,
    pub(super) version: Option<Revision>,
}

/// Slices that may have to change.
#[derive(Clone, Debug)]
pub(super) struct Revised {
    /// The stored slices.
    pub(super) existing: Vec<Arc<Object>>,
    /// The desired slices. Stored slices that are missing here are deleted.
    pub(super) desired: Vec<Object>,
    /// Whether the stored slices are unchanged since this controller has written them.
    pub(super) are_as_left: bool,
    /// Whether the slices would repeat too much of the service. Neither they nor the layout may be used.
    pub(super) is_too_large: bool,
}

fn version(service: &Typed<Service>) -> (Option<Uid>, Option<Revision>) {
    let metadata = &service.object.metadata;
    (metadata.uid.clone(), metadata.resource_version)
}

impl Layout {
    /// Assigns all endpoints of a service to slices. Endpoints stay in their existing slices if
    /// possible.
    pub(super) fn build(
        service: &Typed<Service>,
        backends: Vec<Backend>,
        existing: &[Arc<Object>],
    ) -> (Self, Revised) {
        let mut layout = Self { service: version(service), ..Self::default() };
        for object in existing {
            let name: Arc<str> = object.metadata.name.as_str().into();
            let pods = slice::pods(object).map(|(pod, _)| (pod.to_owned(), Arc::clone(&name)));
            layout.homes.extend(pods);
            layout.slices.insert(name, Slice::read(object));
        }
        for home in layout.homes.values() {
            if let Some(slice) = layout.slices.get_mut(home) {
                slice.size += 1;
            }
        }
        let gone = layout.homes.keys().map(|pod| (pod.clone(), None));
        let mut pods: BTreeMap<String, Option<Backend>> = gone.collect();
        pods.extend(backends.into_iter().map(|backend| (backend.name.clone(), Some(backend))));
        let all = layout.slices.keys().map(|name| (Arc::clone(name), BTreeMap::new())).collect();
        let by_name: BTreeMap<&str, &Arc<Object>> =
            existing.iter().map(|one| (one.metadata.name.as_str(), one)).collect();
        let stored = |name: &str| by_name.get(name).copied().cloned();
        let revised = layout.edit(service, pods, all, stored);
        (layout, revised)
    }

    /// Whether it was computed for the current version of the service.
    pub(super) fn is_for(&self, service: &Typed<Service>) -> bool {
        self.service == version(service)
    }

    /// The last known revision of a slice.
    pub(super) fn version(&self, slice: &str) -> Option<Revision> {
        self.slices.get(slice)?.version
    }

    /// Updates changed pods and their slices. A pod that is no longer an endpoint has no backend.
    pub(super) fn revise(
        &mut self,
        service: &Typed<Service>,
        pods: BTreeMap<String, Option<Backend>>,
        stored: impl Fn(&str) -> Option<Arc<Object>>,
    ) -> Revised {
        self.edit(service, pods, Edits::new(), stored)
    }

    fn edit(
        &mut self,
        service: &Typed<Service>,
        pods: BTreeMap<String, Option<Backend>>,
        mut edits: Edits,
        stored: impl Fn(&str) -> Option<Arc<Object>>,
    ) -> Revised {
        let mut groups = Groups::new(service);
        self.place(service, &mut groups, pods, &mut edits);
        let is_too_large = groups.is_exceeded();
        let mut revised =
            Revised { existing: vec![], desired: vec![], are_as_left: true, is_too_large };
        if is_too_large {
            return revised;
        }
        let is_empty = self.slices.values().all(|slice| slice.size == 0);
        // An empty slice shows that the service is known but has no endpoints.
        let spare =
            is_empty.then(|| self.room(&service.object, &Arc::new(desired::no_endpoints()), ""));
        let vacant = self.slices.iter().filter(|(_, slice)| slice.size == 0);
        for name in vacant.map(|(name, _)| name) {
            edits.entry(Arc::clone(name)).or_default();
        }
        for (name, endpoints) in edits {
            let old = stored(&name);
            let seen = old.as_ref().and_then(|old| old.metadata.resource_version);
            revised.are_as_left &= self.version(&name) == seen;
            let has_pods = self.slices.get(&name).is_some_and(|slice| slice.size > 0);
            if has_pods || spare.as_ref() == Some(&name) {
                revised.desired.extend(self.fill(service, &name, old.as_deref(), endpoints));
            } else {
                self.slices.remove(&name);
            }
            revised.existing.extend(old);
        }
        revised
    }

    /// Assigns pods to slices.
    fn place(
        &mut self,
        service: &Typed<Service>,
        groups: &mut Groups<'_>,
        pods: BTreeMap<String, Option<Backend>>,
        edits: &mut Edits,
    ) {
        let mut arriving = Vec::new();
        for (pod, backend) in pods {
            let new =
                backend.and_then(|it| Some((groups.of(&it)?, desired::endpoint(service, &it))));
            if let Some(home) = self.homes.get(&pod).cloned() {
                let slice = self.slices.get_mut(&home);
                let edited = edits.entry(home).or_default();
                match (slice, new) {
                    (Some(slice), Some((group, endpoint))) if slice.group == group => {
                        // The next comparison then needs only the pointers.
                        slice.group = group;
                        edited.insert(pod, endpoint);
                    }
                    (slice, new) => {
                        if let Some(slice) = slice {
                            slice.size -= 1;
                        }
                        self.homes.remove(&pod);
                        arriving.extend(new.map(|new| (pod, new)));
                    }
                }
            } else {
                arriving.extend(new.map(|new| (pod, new)));
            }
        }
        let mut last: Arc<str> = "".into();
        for (pod, (group, endpoint)) in arriving {
            last = self.room(&service.object, &group, &last);
            if let Some(slice) = self.slices.get_mut(&last) {
                slice.size += 1;
            }
            self.homes.insert(pod.clone(), Arc::clone(&last));
            edits.entry(Arc::clone(&last)).or_default().insert(pod, endpoint);
        }
    }

    /// A slice with room for another endpoint of a group. The slice of the last endpoint is tried
    /// first, which avoids a search for each endpoint.
    fn room(&mut self, service: &Object, group: &Arc<Group>, last: &str) -> Arc<str> {
        let has_room =
            |slice: &Slice| slice.size < MAX_ENDPOINTS_PER_SLICE && slice.group == *group;
        let last = self.slices.get_key_value(last).filter(|(_, slice)| has_room(slice));
        let found = last.or_else(|| self.slices.iter().find(|(_, slice)| has_room(slice)));
        if let Some((name, _)) = found {
            return Arc::clone(name);
        }
        let alike = self.slices.values().filter(|slice| slice.group == *group).count();
        let name = (alike..)
            .map(|number| desired::name(service, &group.family, &group.ports, number))
            .find(|name| !self.slices.contains_key(name.as_str()));
        let name: Arc<str> = name.expect("there are more numbers than slices").into();
        self.slices.insert(Arc::clone(&name), Slice::new(Arc::clone(group)));
        name
    }

    /// A slice in which new endpoints replace those of the same pods, sorted by pod.
    fn fill(
        &mut self,
        service: &Typed<Service>,
        name: &Arc<str>,
        old: Option<&Object>,
        new: BTreeMap<String, Value>,
    ) -> Option<Object> {
        let stay = old.into_iter().flat_map(slice::pods);
        let stay = stay.filter(|(pod, _)| self.homes.get(*pod) == Some(name));
        let mut all: BTreeMap<String, Value> =
            stay.map(|(pod, endpoint)| (pod.to_owned(), endpoint.clone())).collect();
        all.extend(new);
        let endpoints: Vec<Value> = all.into_values().collect();
        let slice = self.slices.get_mut(name)?;
        let Group { family, ports } = &*slice.group;
        let object = desired::object(&service.object, name.to_string(), family, ports, &endpoints);
        slice.count(&object);
        Some(object)
    }

    /// The slices that an `Endpoints` object includes: the first ones, up to its limit of
    /// addresses.
    pub(super) fn shown(&self) -> BTreeSet<Arc<str>> {
        let (mut shown, mut count) = (BTreeSet::new(), 0);
        for is_ready in [true, false] {
            for (name, slice) in &self.slices {
                let addresses = if is_ready { slice.ready } else { slice.waiting };
                if addresses > 0 && count <= endpoints::MAX_ADDRESSES {
                    count += addresses;
                    shown.insert(Arc::clone(name));
                }
            }
        }
        shown
    }

    /// How long the next write of the `Endpoints` object has to wait.
    pub(super) fn older_delay(&self, now: Monotonic) -> Option<Duration> {
        let due = self.older_written? + LEGACY_BATCH_PERIOD;
        if self.homes.len() > MAX_ENDPOINTS_PER_SLICE && now < due { Some(due - now) } else { None }
    }

    /// Records the revision of a written object.
    pub(super) fn wrote(&mut self, object: &Object) {
        let version = object.metadata.resource_version;
        if object.kind == "Endpoints" {
            self.older.iter_mut().for_each(|older| older.version = version);
        } else if let Some(slice) = self.slices.get_mut(object.metadata.name.as_str()) {
            slice.version = version;
        }
    }
}
