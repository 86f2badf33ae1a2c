//! The EndpointSlice controller: keeps the endpoints of services up to date.
//!
//! Guarantees: each service has one slice, or several if it has many pods, or if ports or address
//! families differ. Their names are derived from their contents, so that none is created twice, and
//! an endpoint stays in its slice. An endpoint is ready if its pod is ready and not being deleted,
//! and its node is not lost. The slices of a service change together with its `Endpoints` object
//! for older clients, in one transaction if they fit; with more than 100 pods, that object follows
//! within a second. Each reconcile processes only the slices of
//! changed pods, or all slices if the service itself has changed or another client has changed a
//! slice. For a service without a selector, slices mirror the `Endpoints` that another client has
//! written. Services of type `ExternalName` are ignored.

mod desired;
mod diff;
mod endpoints;
mod groups;
mod layout;
mod slice;

use crate::objects::namespaces;
use crate::objects::separate_commits::{commit_separately, committed_objects};
use crate::workload::cache::WorkloadCache;
use crate::workload::outdated::Outdated;
use crate::workload::{owned, selected};
use desired::{Backend, MANAGED_BY, MANAGER, SERVICE_NAME};
use layout::{Layout, LegacyEndpoints, Revised};
use quorate_kinds::{EndpointSlice, Endpoints, Service};
use quorate_macros::async_impl;
use quorate_reconcile::{
    CacheChange, Context, Error, EventType, Next, Reconciler, Snapshot, Watch,
};
use quorate_resources::{Change, Kind, Object, Typed};
use quorate_types::{GroupKind, ObjectKey, Selector};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct EndpointSlices {
    layouts: WorkloadCache<Layout>,
    /// Changed slices, by service.
    slices: Outdated,
}

/// The data needed to evaluate pods.
#[derive(Clone, Copy, Debug)]
struct View<'a> {
    snapshot: &'a Snapshot,
    service: &'a Typed<Service>,
    selector: &'a Selector,
}

#[async_impl]
impl Reconciler for EndpointSlices {
    fn name(&self) -> &'static str {
        "endpointslice"
    }

    fn watches(&self) -> Vec<Watch> {
        self.slices.clear();
        let (pods, slices) = (self.layouts.restart(), self.slices.clone());
        let of_slice = move |_: &Snapshot, change: &CacheChange| {
            let services = owned::workloads(change, "Service", None);
            slices.add(&services, [&change.key.name]);
            services
        };
        let own = [
            Watch::own(GroupKind::new("", "Service")),
            // An `Endpoints` object has the same name as its service.
            Watch::own(Endpoints::group_kind()),
            Watch::map(EndpointSlice::group_kind(), of_slice),
        ];
        own.into_iter().chain(selected::pod_watches(selector, pods)).collect()
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let snapshot = cx.snapshot();
        let service = snapshot.get::<Service>(key);
        let service = service.filter(|it| !namespaces::is_deleting(snapshot, &it.object));
        let Some(service) = service else {
            self.forget(key);
            return Ok(Next::Done);
        };
        let Some(selector) = selector(&service) else {
            self.forget(key);
            return mirror(cx, key, &service).await;
        };
        let view = View { snapshot, service: &service, selector: &selector };
        // If the writes fail, the layout is dropped, and the next call evaluates all pods.
        let (mut layout, revised) = self.look(key, view);
        if revised.is_too_large {
            return Err(too_large(cx, &service.object).await);
        }
        let now = cx.clock().now();
        let delay = layout.older_delay(now);
        let older = if delay.is_none() { view.older(&mut layout, &revised) } else { None };
        if older.is_some() {
            layout.older_written = Some(now);
        } else if delay.is_some() && !revised.desired.is_empty() {
            layout.older = None;
        }
        let slices = diff::diff(&revised.existing, revised.desired);
        let written = committed_objects(cx, slices.into_iter().chain(older).collect()).await;
        if let Err(error) = &written
            && !error.is_stale()
            && !error.is_unavailable()
        {
            let message = format!("Error updating Endpoint Slices for Service {key}: {error}");
            let reason = "FailedToUpdateEndpointSlices";
            cx.event(&service.object, EventType::Warning, reason, message).await;
        }
        written?.iter().for_each(|object| layout.wrote(object));
        self.layouts.keep(key, layout, []);
        Ok(delay.map_or(Next::Done, Next::After))
    }
}

impl EndpointSlices {
    fn forget(&self, key: &ObjectKey) {
        self.layouts.take(key);
        self.slices.take(key);
    }

    /// The slices for the current pods.
    fn look(&self, key: &ObjectKey, view: View<'_>) -> (Layout, Revised) {
        let ((known, pods), slices) = (self.layouts.take(key), self.slices.take(key));
        let is_as_left = |layout: &Layout| {
            let seen = |name: &String| {
                view.snapshot.version(&EndpointSlice::group_kind(), &view.key(name))
            };
            layout.is_for(view.service)
                && slices.iter().all(|name| layout.version(name) == seen(name))
        };
        if let Some(mut layout) = known.filter(is_as_left) {
            let revised = layout.revise(view.service, view.backends(pods), |name| view.slice(name));
            if revised.are_as_left {
                return (layout, revised);
            }
        }
        view.all()
    }
}

impl View<'_> {
    fn namespace(&self) -> &str {
        self.service.object.metadata.namespace.as_deref().unwrap_or_default()
    }

    fn key(&self, name: &str) -> ObjectKey {
        ObjectKey::namespaced(self.namespace(), name)
    }

    fn slice(&self, name: &str) -> Option<Arc<Object>> {
        self.snapshot.object(&EndpointSlice::group_kind(), &self.key(name))
    }

    /// The pods with these names, each with its backend if it is an endpoint.
    fn backends(&self, pods: BTreeSet<String>) -> BTreeMap<String, Option<Backend>> {
        let kind = GroupKind::new("", "Pod");
        let backend = |name: &str| {
            let pod = self.snapshot.object(&kind, &self.key(name))?;
            let is_chosen = self.selector.matches_map(&pod.metadata.labels);
            if is_chosen { desired::backend(self.snapshot, &pod) } else { None }
        };
        let backends = pods.into_iter().map(|name| {
            let backend = backend(&name);
            (name, backend)
        });
        backends.collect()
    }

    /// Evaluates all pods.
    fn all(&self) -> (Layout, Revised) {
        let pods = GroupKind::new("", "Pod");
        let pods = self.snapshot.select_objects(&pods, self.namespace(), self.selector);
        let backends = pods.iter().filter_map(|pod| desired::backend(self.snapshot, pod)).collect();
        let name = &self.service.object.metadata.name;
        let mut slices = existing(self.snapshot, self.namespace(), name);
        // Mirrored slices exist if the service got its selector later.
        slices.extend(managed(self.snapshot, self.namespace(), name, endpoints::MIRROR));
        Layout::build(self.service, backends, &slices)
    }

    /// The write of the `Endpoints` object, if a slice that it includes has changed, or another
    /// client has changed the object.
    fn older(&self, layout: &mut Layout, revised: &Revised) -> Option<Change> {
        let (kind, key) = (Endpoints::group_kind(), self.service.object.key());
        let version = self.snapshot.version(&kind, &key);
        let older = LegacyEndpoints { slices: layout.shown(), version };
        let name = |slice: &Object| slice.metadata.name.clone();
        let changed = revised.desired.iter().map(|slice| (name(slice), slice));
        let changed: Vec<(String, &Object)> =
            changed.filter(|(name, _)| older.slices.contains(name.as_str())).collect();
        if changed.is_empty() && layout.older.as_ref() == Some(&older) {
            return None;
        }
        let stored: Vec<Arc<Object>> =
            older.slices.iter().filter_map(|name| self.slice(name)).collect();
        let mut slices: BTreeMap<String, &Object> =
            stored.iter().map(|slice| (name(slice), &**slice)).collect();
        slices.extend(changed);
        let wanted = endpoints::of_slices(&self.service.object, slices.into_values());
        layout.older = Some(older);
        endpoints::change(self.snapshot.object(&kind, &key), wanted)
    }
}

/// Mirrors the `Endpoints` of a service without a selector.
async fn mirror(cx: &Context, key: &ObjectKey, service: &Typed<Service>) -> Result<Next, Error> {
    let snapshot = cx.snapshot();
    let namespace = key.namespace.as_deref().unwrap_or_default();
    let endpoints =
        snapshot.object(&Endpoints::group_kind(), key).filter(|_| !is_elsewhere(service));
    let slices = endpoints.map_or(Some(Vec::new()), |it| endpoints::slices(&service.object, &it));
    let Some(slices) = slices else { return Err(too_large(cx, &service.object).await) };
    let existing = managed(snapshot, namespace, &key.name, endpoints::MIRROR);
    commit_separately(cx, diff::diff(&existing, slices)).await?;
    Ok(Next::Done)
}

/// Records an event that the slices of a service are left as they are, and returns the error.
async fn too_large(cx: &Context, service: &Object) -> Error {
    let message = format!(
        "Error updating Endpoint Slices for Service {}: they would repeat more than {} bytes of its ports and labels",
        service.key(),
        groups::MAX_REPEATED_BYTES
    );
    cx.event(service, EventType::Warning, "FailedToUpdateEndpointSlices", message.as_str()).await;
    Error::failed(message)
}

/// Whether the service is of type `ExternalName`.
fn is_elsewhere(service: &Typed<Service>) -> bool {
    let kind = service.spec.as_ref().and_then(|spec| spec.type_.as_deref());
    kind == Some("ExternalName")
}

fn selector(service: &Typed<Service>) -> Option<Selector> {
    let spec = service.spec.as_ref()?;
    let labels = spec.selector.as_ref().filter(|labels| !labels.is_empty())?;
    if is_elsewhere(service) {
        return None;
    }
    Some(Selector::from_labels(labels.iter().map(|(key, value)| (key.as_str(), value.as_str()))))
}

/// The slices of a service that this controller manages.
fn existing(snapshot: &Snapshot, namespace: &str, service: &str) -> Vec<Arc<Object>> {
    managed(snapshot, namespace, service, MANAGER)
}

fn managed(snapshot: &Snapshot, namespace: &str, service: &str, manager: &str) -> Vec<Arc<Object>> {
    let labels = Selector::from_labels([(SERVICE_NAME, service), (MANAGED_BY, manager)]);
    snapshot.select_objects(&EndpointSlice::group_kind(), namespace, &labels)
}

#[cfg(test)]
mod tests;
