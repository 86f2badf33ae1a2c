//! Names of earlier releases.

use crate::cache::with_feeder;
use crate::event_recorder::PendingEvent;
use crate::{Cache, CacheBuilder, EventBuilder, EventRecorder, Feeder, Snapshot};
use quorate_resources::Registry;
use quorate_types::{GroupKind, ObjectKey};
use std::sync::Arc;

/// The former name of [`EventBuilder`].
#[deprecated(note = "renamed to EventBuilder")]
pub type Occurrence<'a> = EventBuilder<'a>;

/// The former name of what [`EventRecorder::event`] takes as arguments.
#[deprecated(note = "call EventRecorder::event")]
pub type News = PendingEvent;

/// The former name of [`EventRecorder`].
#[deprecated(note = "renamed to EventRecorder")]
pub type Recorder = EventRecorder;

impl EventRecorder {
    /// The former name of [`EventRecorder::event`].
    #[deprecated(note = "call EventRecorder::event")]
    pub fn tell(&self, event: PendingEvent) {
        self.send(event);
    }
}

impl CacheBuilder {
    /// An empty cache for the kinds of a registry, and the [`Feeder`] that fills it.
    #[must_use]
    #[deprecated(
        note = "its readers take what is not known yet for deleted: use `syncing` or `synced`"
    )]
    pub fn fed(self, registry: Arc<Registry>) -> (Arc<Cache>, Feeder) {
        with_feeder(Snapshot::empty(self.definitions.into(), registry).kind_by_kind())
    }
}

impl Snapshot {
    /// Like [`Snapshot::keys_by_field_in`], in all namespaces.
    #[must_use]
    #[doc(hidden)]
    #[deprecated(note = "call keys_by_field_in")]
    pub fn keys_by_field(
        &self,
        kind: &GroupKind,
        field: &str,
        value: &str,
    ) -> Option<impl Iterator<Item = &Arc<ObjectKey>> + use<'_>> {
        self.keys_by_field_in(kind, None, field, value)
    }
}
