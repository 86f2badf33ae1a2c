//! Records events about the pods of this node and other objects.
//!
//! Recording never blocks: events are written in the background. They are dropped if the queue is
//! full or writing fails. They are built and counted like those of controllers, but written through
//! the [`ControlPlane`], because an agent may have no direct access to the store.

use crate::ControlPlane;
use crate::base::object::new_object;
use crate::lifecycle::status::ContainerEvent;
use quorate_reconcile::{EventBuilder, EventSeries};
use quorate_resources::{Error, Object, timestamp};
use quorate_seams::WallTime;
use quorate_supervisor::machine::PodRecord;
use quorate_supervisor::message::printable;
use quorate_types::{GroupKind, ObjectKey, Uid};
use std::sync::Arc;
use tokio::sync::mpsc;

/// Number of events that can wait to be written.
const CAPACITY: usize = 1024;
/// The source component of the events, the same as in Kubernetes.
const COMPONENT: &str = "kubelet";

/// Queues events for the [`EventBroadcaster`].
#[derive(Clone, Debug)]
pub(crate) struct EventQueue(mpsc::Sender<(Object, ContainerEvent)>);

/// Writes queued events to the API.
#[derive(Debug)]
pub(crate) struct EventBroadcaster(mpsc::Receiver<(Object, ContainerEvent)>);

impl EventQueue {
    pub(crate) fn new() -> (Self, EventBroadcaster) {
        let (sender, receiver) = mpsc::channel(CAPACITY);
        (Self(sender), EventBroadcaster(receiver))
    }

    /// Records an event about a container of a pod.
    pub(crate) fn record(&self, pod: &PodRecord, event: ContainerEvent) {
        self.record_of(&pod.key(), &pod.uid, event);
    }

    /// Like [`EventQueue::record`], for a pod that may have no record.
    pub(crate) fn record_of(&self, pod: &ObjectKey, uid: &Uid, event: ContainerEvent) {
        self.record_about(reference("Pod", pod.clone(), uid.clone()), event);
    }

    /// Like [`EventQueue::record`], for a node. Its name stands for its UID, as in the events of a
    /// kubelet.
    pub(crate) fn record_of_node(&self, name: &str, event: ContainerEvent) {
        let node = reference("Node", ObjectKey::cluster(name), Uid::from_stored(name));
        self.record_about(node, event);
    }

    /// Like [`EventQueue::record`], for any object.
    pub(crate) fn record_about(&self, regarding: Object, mut event: ContainerEvent) {
        event.message = printable(&event.message);
        if self.0.try_send((regarding, event)).is_err() {
            tracing::debug!("the event queue is full, dropping an event");
        }
    }
}

/// The fields of an object that an event refers to.
fn reference(kind: &str, key: ObjectKey, uid: Uid) -> Object {
    let mut object = new_object("v1", kind, key);
    object.metadata.uid = Some(uid);
    object
}

impl EventBroadcaster {
    /// Writes events until the future is dropped.
    pub(crate) async fn run(mut self, objects: Arc<dyn ControlPlane>, node: String) {
        let mut series = EventSeries::default();
        while let Some((regarding, event)) = self.0.recv().await {
            let part = match event.container.as_str() {
                "" => String::new(),
                container => format!("spec.containers{{{container}}}"),
            };
            let now = objects.seams().clock.wall();
            let event = EventBuilder {
                regarding: &regarding,
                part: &part,
                kind: event.kind,
                reason: &event.reason,
                message: event.message,
                reporter: COMPONENT,
                host: &node,
                time: timestamp::format(now),
            };
            if let Err(error) = write(&*objects, &event, series.begun(&event, now)).await {
                tracing::debug!(%error, "cannot record an event");
            }
        }
    }
}

/// Creates the event, or increments the count if it exists. Most events are new, so creation is
/// tried first.
async fn write(
    objects: &dyn ControlPlane,
    event: &EventBuilder<'_>,
    begun: WallTime,
) -> Result<(), Error> {
    match objects.create(event.first_at(begun)).await {
        Err(error) if error.is_already_exists() => {
            let known = objects.get(&GroupKind::new("", "Event"), &event.key_at(begun)).await?;
            objects.update(event.again(&known)).await.map(drop)
        }
        created => created.map(drop),
    }
}
