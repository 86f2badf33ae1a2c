//! Scale from zero: holds connections to idle Services, and asks the control plane for their pods.
//! See [`quorate_kinds::idling`].
//!
//! Invariant: the number of reports does not grow with that of connections, and a connection to
//! running pods never waits for one.

use crate::proxy::backend::{Backends, Connection};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_kinds::idling::{Idling, need_pods};
use quorate_resources::{Error, Object};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock, timeout};
use quorate_types::ObjectKey;
use std::collections::BTreeMap;
use std::future::Future;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// How long a connection waits for a pod, besides the time in which old pods stop and new ones may start.
const HOLD_TIMEOUT: Duration = Duration::from_secs(60);
/// The shortest time between two reports about a Service.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
/// The time between reports while they fail or the Service stays idle.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The bounds of the pause between two attempts at pods that do not accept connections yet.
const MIN_BACKOFF: Duration = Duration::from_millis(1);
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// Holds the connections of one proxy to Services that are scaled to zero, and reports which of
/// such Services have connections.
#[derive(Debug)]
pub struct Activator {
    clock: SharedClock,
    services: Mutex<Services>,
    has_new: Notify,
}

/// A Service with the time after which it is idle.
type ServiceId = (ObjectKey, Duration);

#[derive(Debug, Default)]
struct Services {
    /// Each with whether it has had a connection since its last report.
    active: BTreeMap<ServiceId, (Arc<Demand>, bool)>,
    unreported: Vec<ServiceId>,
}

/// Each open connection to a Service has a reference to this.
#[derive(Debug, Default)]
pub(crate) struct Demand {
    /// Notified while the Service is idle.
    is_held: Arc<Notify>,
}

impl Demand {
    pub(crate) fn report_now(&self) {
        self.is_held.notify_one();
    }
}

/// A connection to a Service that is scaled to zero when it is idle.
#[derive(Debug)]
pub struct Hold<'a> {
    clock: &'a SharedClock,
    backends: &'a Backends,
    demand: Arc<Demand>,
    arrived: Monotonic,
    deadline: Monotonic,
    /// When the first pods have not accepted it.
    first_refused: Option<Monotonic>,
}

impl Activator {
    pub(crate) fn new(clock: SharedClock) -> Self {
        Self { clock, services: Mutex::default(), has_new: Notify::new() }
    }

    /// Counts a new connection, and waits until its Service has pods or the time is up. Returns
    /// `None` at once if the Service is never scaled to zero, or does not admit the client.
    pub async fn hold<'a>(&'a self, backends: &'a Backends, client: IpAddr) -> Option<Hold<'a>> {
        let demand = self.count(backends.idles_after(client)?);
        backends.register(&demand);
        let (clock, arrived) = (&self.clock, self.clock.now());
        let deadline = arrived + HOLD_TIMEOUT;
        let mut hold = Hold { clock, backends, demand, arrived, deadline, first_refused: None };
        // Boxed, so that the futures of other connections stay small.
        Box::pin(hold.wait_for_pods()).await;
        Some(hold)
    }

    fn count(&self, service: ServiceId) -> Arc<Demand> {
        let Services { active, unreported } = &mut *self.services.lock();
        let (demand, was_used) = active.entry(service).or_insert_with_key(|service| {
            unreported.push(service.clone());
            self.has_new.notify_one();
            Default::default()
        });
        *was_used = true;
        Arc::clone(demand)
    }

    /// Reports for as long as it is polled. `create` creates an event.
    pub async fn run<F>(&self, create: impl Fn(Object) -> F)
    where
        F: Future<Output = Result<Object, Error>>,
    {
        let mut reporting = FuturesUnordered::new();
        loop {
            let unreported = std::mem::take(&mut self.services.lock().unreported);
            for service in unreported {
                reporting.push(self.report(service, &create));
            }
            tokio::select! {
                biased;
                () = self.has_new.notified() => {}
                Some(()) = reporting.next() => {}
            }
        }
    }

    /// Reports a Service three times within its idle time, until it has no more connections.
    async fn report<F>(&self, service: ServiceId, create: &impl Fn(Object) -> F)
    where
        F: Future<Output = Result<Object, Error>>,
    {
        let mut has_failed = false;
        while let Some(is_held) = self.next_report(&service) {
            let error = create(need_pods(&service.0)).await.err();
            let error = error.filter(|error| !error.is_already_exists());
            if let (Some(error), false) = (&error, has_failed) {
                tracing::warn!(service = %service.0, %error, "cannot ask for the pods of a Service, retrying");
            }
            has_failed = error.is_some();
            let interval = if has_failed { RETRY_INTERVAL } else { service.1 / 3 };
            self.clock.sleep(MIN_INTERVAL).await;
            timeout(&*self.clock, interval.saturating_sub(MIN_INTERVAL), is_held.notified()).await;
        }
    }

    /// Returns [`Demand::is_held`] if the Service needs another report, and otherwise forgets it.
    fn next_report(&self, service: &ServiceId) -> Option<Arc<Notify>> {
        let active = &mut self.services.lock().active;
        let (demand, was_used) = active.get_mut(service)?;
        if std::mem::replace(was_used, Arc::strong_count(demand) > 1) {
            return Some(Arc::clone(&demand.is_held));
        }
        active.remove(service);
        None
    }
}

impl Hold<'_> {
    /// No pod has accepted the connection: a pod without a readiness probe is ready before it
    /// listens. Waits for the next attempt, or returns `false` if the time is up.
    pub async fn retry(&mut self) -> bool {
        let now = self.clock.now();
        if now >= self.deadline {
            return false;
        }
        let refused_for = now - *self.first_refused.get_or_insert(now);
        self.clock.sleep((refused_for / 8).clamp(MIN_BACKOFF, MAX_BACKOFF)).await;
        Box::pin(self.wait_for_pods()).await;
        true
    }

    /// Keeps the pods running for as long as the connection lasts.
    pub fn keep_for(&self, connection: &mut Connection) {
        connection.demand = Some(Arc::clone(&self.demand));
    }

    /// A Service stays idle until its old pods are gone.
    fn extend_deadline(&mut self, idling: &Idling) {
        let [stop, start] =
            [idling.stop_seconds, idling.start_seconds].map(|it| Duration::from_secs(it.into()));
        let stopped =
            if idling.idle { self.clock.now().min(self.arrived + stop) } else { self.arrived };
        self.deadline = self.deadline.max(stopped + start + HOLD_TIMEOUT);
    }

    async fn wait_for_pods(&mut self) {
        while self.clock.now() < self.deadline {
            let replaced = self.backends.replaced.notified();
            let service = self.backends.idling();
            let idling = service.as_deref().map(|(_, idling)| idling);
            if let Some(idling) = idling {
                self.extend_deadline(idling);
            }
            if idling.is_some_and(|idling| idling.idle) {
                self.demand.report_now();
            } else if !self.backends.is_empty() {
                return;
            }
            timeout(&**self.clock, RETRY_INTERVAL, replaced).await;
        }
    }
}

#[cfg(test)]
mod tests;
