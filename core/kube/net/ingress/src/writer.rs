//! Writes the statuses and events of Ingresses, for a proxy in a server's process.

use crate::config::Config;
use crate::rules::Problems;
use crate::{backends, status};
use quorate_kinds::Ingress;
use quorate_network::is_local;
use quorate_network::table::Omission;
use quorate_reconcile::{CacheChange, EventRecorder, EventType, Snapshot};
use quorate_resources::{Kind, Objects};
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

/// Where a proxy listens, and why it does not elsewhere.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ListenStatus {
    pub(crate) open: BTreeSet<IpAddr>,
    pub(crate) fault: Option<String>,
}

/// Looks only at the Ingresses that are stale.
pub(crate) struct Writer {
    objects: Objects,
    events: EventRecorder,
    /// See [`IngressOptions::reports_problems`](crate::IngressOptions::reports_problems).
    reports_problems: bool,
    pub(crate) stale: BTreeSet<ObjectKey>,
    listen_status: ListenStatus,
    /// What is left out of the Services of the backends.
    omissions: BTreeMap<ObjectKey, Omission>,
    reported: BTreeMap<ObjectKey, Problems>,
}

impl Writer {
    pub(crate) fn new(objects: Objects, events: EventRecorder, reports_problems: bool) -> Self {
        Self {
            objects,
            events,
            reports_problems,
            stale: BTreeSet::new(),
            listen_status: ListenStatus::default(),
            omissions: BTreeMap::new(),
            reported: BTreeMap::new(),
        }
    }

    pub(crate) fn set_omission(
        &mut self,
        config: &Config,
        service: &ObjectKey,
        omission: Option<Omission>,
    ) {
        let former = match omission {
            Some(omission) => self.omissions.insert(service.clone(), omission),
            None => self.omissions.remove(service),
        };
        if former != omission {
            self.stale.extend(config.references().first_user(service).cloned());
        }
    }

    /// Marks the Ingresses as stale whose Services have changed.
    pub(crate) fn note_changes(&mut self, config: &Config, changes: &[CacheChange]) {
        if self.reports_problems {
            self.stale.extend(changes.iter().flat_map(|change| backends::affected(config, change)));
        }
    }

    /// Returns `false` if this has to be retried.
    pub(crate) async fn write(
        &mut self,
        config: &Config,
        snapshot: Snapshot,
        listen_status: ListenStatus,
    ) -> bool {
        if listen_status != self.listen_status {
            self.listen_status = listen_status;
            self.stale.extend(config.ingresses.parts().map(|(key, _)| key.clone()));
        }
        let mut changes = Vec::new();
        for key in &self.stale {
            let reported = self.reported.remove(key).unwrap_or_default();
            let Some(problems) = self.problems(config, &snapshot, key) else { continue };
            let Some(ingress) = snapshot.object(&Ingress::group_kind(), key) else { continue };
            for (&reason, message) in &problems {
                if reported.get(reason) != Some(message) {
                    self.events.event(Arc::clone(&ingress), EventType::Warning, reason, message);
                }
            }
            self.reported.insert(key.clone(), problems);
            changes.extend(
                status::update(&ingress, &self.listen_status.open, &is_local)
                    .map(|change| vec![change]),
            );
        }
        drop(snapshot);
        // A conflict needs no retry: the conflicting change makes its Ingress stale again.
        if !changes.is_empty()
            && let Err(error) = self.objects.commit_each(changes).await
        {
            tracing::debug!(%error, "cannot write Ingress addresses to their status, retrying");
            return false;
        }
        self.stale.clear();
        true
    }

    /// `None` if the Ingress is not served.
    fn problems(&self, config: &Config, snapshot: &Snapshot, key: &ObjectKey) -> Option<Problems> {
        let rules = config.ingresses.part(key)?;
        let mut problems = Problems::new();
        if self.reports_problems {
            problems.extend(config.problems(key));
            problems.extend(backends::problems(config, snapshot, key));
        }
        problems
            .extend(self.listen_status.fault.clone().map(|fault| ("AddressUnavailable", fault)));
        for service in rules.backends().map(|backend| &backend.service) {
            if let Some(omission) = self.omissions.get(service) {
                problems
                    .insert(omission.reason(), format!("Service {:?}: {omission}", service.name));
            }
        }
        Some(problems)
    }
}
