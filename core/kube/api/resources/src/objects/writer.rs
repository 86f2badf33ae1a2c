//! Who writes through a handle in this process, and what follows from that for a change.

use super::Objects;
use super::plan::PlannedChange;
use crate::kind::codec::{self, Codec};
use crate::ownership::{self, IN_PROCESS, Manager};
use crate::{Error, Kind, KindInfo, Object, timestamp};
use quorate_metrics::guard::Call;
use std::time::Duration;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Writer {
    /// The name of the reconciler.
    pub(super) reconciler: Option<&'static str>,
    /// The Rust type that it uses, with the name of its kind.
    typed: Option<(&'static str, Codec)>,
    /// Whether its objects come with their final managed fields.
    pub(super) sets_managers: bool,
    /// How long admission of one group may keep others waiting.
    pub(super) patience: Option<Duration>,
    pub(super) attempts: Attempts,
}

/// Which attempts at a write a call makes. A change is prepared again if what it depends on has changed meanwhile,
/// which is rare, but takes a copy of its object. A caller that can build the object again saves that copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Attempts {
    /// As many as it takes.
    #[default]
    All,
    /// Keeps no copy, and fails with [`Error::Contended`] if it would need one.
    First,
    /// Those that follow such a failure.
    Later,
}

impl Objects {
    /// The same objects, for writes of one group that make only these attempts.
    #[doc(hidden)]
    #[must_use]
    pub fn attempting(mut self, attempts: Attempts) -> Self {
        self.writer.attempts = attempts;
        self
    }

    /// The same objects, written by a reconciler.
    #[doc(hidden)]
    #[must_use]
    pub fn for_reconciler(mut self, name: &'static str) -> Self {
        self.writer.reconciler = Some(name);
        self
    }

    /// The same objects, written from values of this type.
    #[doc(hidden)]
    #[must_use]
    pub fn for_type<K: Kind>(mut self) -> Self {
        self.writer.typed = Codec::of::<K>().map(|codec| (K::KIND, codec));
        self
    }

    /// The same objects, for a write that may remove fields which the writer's type lacks.
    pub(super) fn untyped(mut self) -> Self {
        self.writer.typed = None;
        self
    }

    pub(crate) fn patience(&self) -> Option<Duration> {
        self.writer.patience
    }

    fn own_codec(&self, info: &KindInfo) -> Option<Codec> {
        self.writer.typed.filter(|(kind, _)| *kind == info.kind).map(|(_, codec)| codec)
    }

    pub(super) fn codec(&self, info: &KindInfo) -> Option<Codec> {
        self.own_codec(info).or_else(|| Codec::registered(info))
    }

    /// Plans the change that the writer means by an object which replaces `old`.
    pub(super) fn plan<'i>(
        &self,
        info: &'i KindInfo,
        mut object: Object,
        old: Option<&Object>,
        plan: impl FnOnce(Object) -> Result<PlannedChange<'i>, Error>,
    ) -> Result<PlannedChange<'i>, Error> {
        let managers =
            self.writer.sets_managers.then(|| std::mem::take(&mut object.metadata.managed_fields));
        let mut planned = guard(info, &object, "default")(|| {
            self.respell(info, &mut object, old)?;
            plan(object)
        })?;
        match managers {
            Some(managers) => planned.next.metadata.managed_fields = managers,
            None if self.request().is_none() => self.record_manager(&mut planned),
            None => {}
        }
        Ok(planned)
    }

    fn respell(
        &self,
        info: &KindInfo,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<(), Error> {
        if let Some(old) = old {
            if let Some(codec) = self.codec(info).filter(|_| self.request().is_none()) {
                codec.keep_unchanged(object, old);
            }
            codec::keep_numbers(info, object, old);
        }
        let checked = self.own_codec(info).map_or(Ok(()), |codec| codec.check_nulls(info, object));
        checked.map_err(|fault| Error::invalid(object, vec![fault]))
    }

    /// Once somebody applies an object, other writes own what they change: the next apply would otherwise remove it
    /// together with its parent.
    fn record_manager(&self, planned: &mut PlannedChange<'_>) {
        let part = if planned.operation.is_some() { "" } else { "status" };
        let PlannedChange { info, old: Some(old), next, .. } = planned else { return };
        if ownership::is_applied(&next.metadata.managed_fields, part) && **old != *next {
            let forms = [&**old, &*next].map(|it| it.with_body(it.body.clone()).into_value());
            let (entries, manager) =
                (&mut next.metadata.managed_fields, self.manager(IN_PROCESS, info, part));
            *entries = ownership::write_owned(
                std::mem::take(entries),
                forms,
                info.merge_schema(),
                &manager,
            );
        }
    }

    pub(super) fn manager(&self, name: &str, info: &KindInfo, part: &str) -> Manager {
        Manager {
            name: name.to_owned(),
            api_version: info.api_version(),
            subresource: part.to_owned(),
            now: timestamp::format(self.seams().clock.wall()),
        }
    }
}

/// The guard around a step that runs functions of an application's kind. The step may consume the object.
pub(super) fn guard<'i, T, F: FnOnce() -> Result<T, Error>>(
    info: &'i KindInfo,
    object: &Object,
    method: &'static str,
) -> impl FnOnce(F) -> Result<T, Error> + use<'i, T, F> {
    let key = (!info.is_built_in()).then(|| object.key());
    move |step| {
        let Some(key) = key else { return step() };
        let ended = Call::new("kind", &info.kind, method).on(&key.name).run(step);
        ended.map_err(|it| Error::Panicked {
            kind: info.group_kind(),
            key,
            message: it.to_string(),
        })?
    }
}
