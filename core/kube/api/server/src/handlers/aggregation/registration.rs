//! Follows the APIServices, and the deletion of namespaces.

use super::Aggregator;
use super::backend::Backend;
use super::monitor::Availability;
use crate::outbound::PodReach;
use futures::StreamExt;
use quorate_kinds::{APIService, Namespace};
use quorate_resources::{Error, Kind, Object, Objects, Revision, Selector, decode_stored};
use quorate_seams::{Task, spawn};
use quorate_store::{Event, EventKind, WatchRequest};
use serde_json::Value;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// How long to wait after the store has failed.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The registered servers.
struct Registration<'a> {
    aggregator: &'a Aggregator,
    objects: &'a Objects,
    reach: &'a PodReach,
    built_in: BTreeSet<String>,
    /// By the name of the APIService, each with the task that looks after it.
    servers: BTreeMap<String, (Arc<Backend>, Task<()>)>,
    /// The other APIServices by name, as long as their condition may have to be written.
    unreported: BTreeMap<String, (Object, Availability)>,
}

impl Aggregator {
    pub(crate) async fn run(&self, objects: &Objects, reach: &PodReach) {
        let local = Self::local_versions(objects.registry());
        let built_in = local.into_iter().map(|(group, _)| group).collect();
        let mut own = Registration {
            aggregator: self,
            objects,
            reach,
            built_in,
            servers: BTreeMap::new(),
            unreported: BTreeMap::new(),
        };
        loop {
            match own.follow().await {
                // The store reports its own outages.
                Err(Error::Store(error)) => {
                    tracing::debug!(%error, "cannot follow the APIServices, retrying");
                }
                Err(error) => tracing::warn!(%error, "cannot follow the APIServices, retrying"),
                Ok(()) => {}
            }
            objects.seams().clock.sleep(RETRY_DELAY).await;
        }
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.aggregator.0.backends.write().clear();
    }
}

impl Registration<'_> {
    /// Returns when a watch ends.
    async fn follow(&mut self) -> Result<(), Error> {
        let objects = self.objects;
        let read = self.read().await?;
        let since = |range| WatchRequest::new(range).from(read.next());
        let services = since(objects.key_range(&APIService::group_kind(), None)?);
        let namespaces = since(objects.key_range(&Namespace::group_kind(), None)?);
        let mut services = objects.store().watch(services).await?;
        let mut namespaces = objects.store().watch(namespaces.without(EventKind::Delete)).await?;
        loop {
            tokio::select! {
                batch = services.next() => {
                    let Some(batch) = batch.transpose()? else { return Ok(()) };
                    if !batch.events.is_empty() {
                        self.apply(&batch.events).await?;
                    }
                }
                batch = namespaces.next() => {
                    let Some(batch) = batch.transpose()? else { return Ok(()) };
                    let changed = batch.events.iter().filter_map(|it| decode_stored(&it.kv).ok());
                    for namespace in changed.filter(|it| it.metadata.is_deleting()) {
                        for (backend, _) in self.servers.values() {
                            backend.namespace_is_deleted(&namespace.metadata.name);
                        }
                    }
                }
            }
        }
    }

    /// Reads all APIServices; returns the revision.
    async fn read(&mut self) -> Result<Revision, Error> {
        let (kind, everything) = (APIService::group_kind(), Selector::everything());
        let all = self.objects.list(&kind, None, &everything).await?;
        let names: BTreeSet<&String> = all.items.iter().map(|it| &it.metadata.name).collect();
        self.servers.retain(|name, _| names.contains(name));
        self.unreported.clear();
        for service in all.items {
            self.put(service);
        }
        self.publish().await;
        Ok(all.revision)
    }

    /// Reads only the APIServices that have changed: a cluster has one for each group and version of its definitions.
    async fn apply(&mut self, events: &[Event]) -> Result<(), Error> {
        for event in events {
            if event.kind == EventKind::Put {
                self.put(decode_stored(&event.kv)?);
            } else if let Some((_, key)) = self.objects.registry().parse_storage_key(&event.kv.key)
            {
                self.servers.remove(&key.name);
                self.unreported.remove(&key.name);
            }
        }
        self.publish().await;
        Ok(())
    }

    fn put(&mut self, service: Object) {
        let name = service.metadata.name.clone();
        let before = self.servers.remove(&name);
        if let Some(condition) = self.if_local(&service) {
            self.unreported.insert(name, (service, condition));
            return;
        }
        self.unreported.remove(&name);
        let spec = service.body.get("spec").cloned().unwrap_or_default();
        let server = match before {
            Some(same) if same.0.spec == spec => same,
            earlier => {
                let certificate = &self.aggregator.0.certificate;
                let earlier = earlier.map(|(backend, _)| backend);
                start(Backend::new(spec, self.objects, self.reach, certificate, earlier.as_deref()))
            }
        };
        self.servers.insert(name, server);
    }

    /// Gives requests the present servers, and writes the conditions of the other APIServices. A write that fails is tried
    /// again after the next change.
    async fn publish(&mut self) {
        let mut backends: Vec<_> = self.servers.values().map(|it| Arc::clone(&it.0)).collect();
        backends.sort_by_key(|it| {
            Reverse((it.spec["groupPriorityMinimum"].as_i64(), it.spec["versionPriority"].as_i64()))
        });
        *self.aggregator.0.backends.write() = backends;
        for (name, (service, condition)) in std::mem::take(&mut self.unreported) {
            let Err(error) = condition.write(self.objects, service.clone()).await else { continue };
            tracing::debug!(%error, name, "cannot write the status of an APIService");
            // If the APIService has changed meanwhile, the watch brings that change.
            if !error.is_conflict() && !error.is_not_found() {
                self.unreported.insert(name, (service, condition));
            }
        }
    }

    /// The condition of an APIService whose requests are not passed on.
    fn if_local(&self, service: &Object) -> Option<Availability> {
        let group = service.pointer("/spec/group").and_then(Value::as_str).unwrap_or_default();
        let (is_available, reason, message) = match service.pointer("/spec/service") {
            None => (true, "Local", "Local APIServices are always available"),
            Some(_) if self.built_in.contains(group) => {
                (false, "BuiltInGroup", "requests for a built-in group are not passed on")
            }
            Some(_) => return None,
        };
        Some(Availability { is_available, reason, message: message.to_owned() })
    }
}

fn start(backend: Backend) -> (Arc<Backend>, Task<()>) {
    let backend = Arc::new(backend);
    let own = Arc::clone(&backend);
    let task = spawn(async move {
        tokio::join!(own.monitor(), own.clean_up());
    });
    (backend, task)
}
