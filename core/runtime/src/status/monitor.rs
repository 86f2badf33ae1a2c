//! The type [`Monitor`].

use super::{Phase, Status, survey};
use crate::instance::WeakInstance;
use crate::{Error, Instance, Result};
use quorate_embedded::unstable::{MembershipObserver, MembershipView};
use quorate_placement::unstable::EventLog;
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, SystemClock};
use std::fmt;
use std::sync::Arc;

/// Observes one instance, from before its start until after its stop. It is cheap to clone, and does not keep the instance running.
///
/// ```
/// use quorate_runtime::Instance;
/// use quorate_runtime::status::{Monitor, Phase};
///
/// # #[tokio::main] async fn main() -> quorate_runtime::Result<()> {
/// let monitor = Monitor::new();
/// assert_eq!(monitor.status().await.phase, Phase::Starting);
/// let instance = Instance::in_memory().monitor(&monitor).start().await?;
/// assert_eq!(monitor.status().await.phase, Phase::Running);
/// # instance.shutdown().await }
/// ```
#[derive(Clone, Default)]
pub struct Monitor(Arc<Mutex<Observed>>);

/// What the start has handed over so far.
#[derive(Default)]
struct Observed {
    name: String,
    clock: Option<SharedClock>,
    event_log: EventLog,
    observer: Option<MembershipObserver>,
    /// They answer the other instances, and operators.
    services: Option<[quorate_embedded::remote::Registration; 2]>,
    instance: Option<WeakInstance>,
    has_started: bool,
    start_error: Option<String>,
}

/// The instance at one moment.
pub(crate) struct Subject {
    pub(crate) name: String,
    pub(crate) phase: Phase,
    /// Why it has failed.
    pub(crate) failure: Option<String>,
    pub(crate) clock: SharedClock,
    pub(crate) event_log: EventLog,
    /// `None` in memory, and in a `Cluster`.
    pub(crate) membership: Option<MembershipView>,
    /// From when its store works until it has stopped.
    pub(crate) instance: Option<Instance>,
}

impl Monitor {
    /// A monitor for [`InstanceBuilder::monitor`](crate::InstanceBuilder::monitor).
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// What the instance knows, and what the members of the store tell it within a second or two.
    #[quorate_macros::boxed]
    pub async fn status(&self) -> Status {
        survey::status(&self.subject()).await
    }

    /// Begins anew, since a monitor may be given to the next instance when one has stopped.
    pub(crate) fn begin_start(&self, name: &str, clock: SharedClock) {
        let fresh = Observed { name: name.to_owned(), clock: Some(clock), ..Observed::default() };
        let former = std::mem::replace(&mut *self.0.lock(), fresh);
        drop(former);
    }

    /// Takes the instance's port, and answers there.
    pub(crate) fn attach_observer(&self, observer: MembershipObserver) {
        let weak = Arc::downgrade(&self.0);
        let monitor = move || weak.upgrade().map(Self);
        let services = observer.view().map(|MembershipView { network, .. }| {
            let operators = crate::operator::serve(&network, monitor.clone());
            [operators, survey::serve(&network, move || Some(monitor()?.subject()))]
        });
        let mut observed = self.0.lock();
        observed.observer = Some(observer);
        observed.services = services;
    }

    pub(crate) fn attach_instance(&self, instance: &Instance) {
        let mut observed = self.0.lock();
        observed.name = instance.name().to_owned();
        observed.clock = Some(instance.clock());
        observed.instance = Some(instance.downgrade());
    }

    pub(crate) fn end_start(&self, error: Option<&Error>) {
        let mut observed = self.0.lock();
        observed.has_started = error.is_none();
        observed.start_error = error.map(ToString::to_string);
    }

    pub(crate) fn event_log(&self) -> EventLog {
        self.0.lock().event_log.clone()
    }

    pub(crate) fn observer(&self) -> Option<MembershipObserver> {
        self.0.lock().observer.clone()
    }

    pub(crate) fn subject(&self) -> Subject {
        let observed = self.0.lock();
        let instance = observed.instance.as_ref().and_then(WeakInstance::upgrade);
        let start_error = observed.start_error.clone();
        let has_started = observed.has_started;
        let name = observed.name.clone();
        let clock = observed.clock.clone().unwrap_or_else(SystemClock::shared);
        let event_log = observed.event_log.clone();
        drop(observed);

        let failure = start_error.or_else(|| instance.as_ref()?.failure());
        let instance = instance.filter(|instance| instance.backend().is_ok());
        let phase = match &instance {
            _ if failure.is_some() => Phase::Failed,
            _ if !has_started => Phase::Starting,
            Some(instance) if instance.has_begun_stop() => Phase::Stopping,
            Some(_) => Phase::Running,
            None => Phase::Stopped,
        };
        let membership = self.observer().and_then(|observer| observer.view());
        let name = membership.as_ref().map_or(name, |membership| membership.name.clone());
        Subject { name, phase, failure, clock, event_log, membership, instance }
    }

    /// As [`Instance::metrics`]. Before the start and after the stop, the page only says that there is no leader.
    #[cfg_attr(not(feature = "http"), expect(dead_code, reason = "only the service needs it"))]
    pub(crate) async fn metrics_text(&self) -> Result<String> {
        let subject = self.subject();
        match &subject.instance {
            Some(instance) => instance.metrics().await,
            None => Ok(super::metrics::without_instance()),
        }
    }
}

impl Subject {
    /// Why it should get no requests. Anybody may ask, so this has no names and no error messages.
    pub(crate) fn unreadiness(&self) -> Option<&'static str> {
        match self.phase {
            Phase::Failed => Some("the instance has failed"),
            Phase::Stopped => Some("the instance has stopped"),
            Phase::Starting => Some("the instance is starting"),
            Phase::Stopping => Some("the instance is stopping"),
            Phase::Running if self.is_stalled() => Some("the application's runtime runs no task"),
            Phase::Running if !self.has_leader() => Some("no leader answers"),
            Phase::Running => None,
        }
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.instance.as_ref().is_some_and(Instance::is_stalled)
    }

    /// Whether a leader has answered, with the patience that an election needs.
    fn has_leader(&self) -> bool {
        match (&self.membership, &self.instance) {
            (Some(membership), _) => !membership.is_leaderless,
            (None, Some(instance)) => instance.unguarded_store().status().leader.is_some(),
            (None, None) => false,
        }
    }
}

impl fmt::Debug for Monitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Monitor").field(&self.0.lock().name).finish()
    }
}
