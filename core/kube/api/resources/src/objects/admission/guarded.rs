//! The guard around an application's admission plugin: a panic or a call that hangs fails the write of one object.

use crate::{
    Admission, AdmissionRule, Admitted, Change, Claims, Error, GroupKind, Object, ObjectKey,
    Objects, Operation, PartRequest,
};
use quorate_metrics::guard::Call;
use quorate_seams::timeout;
use std::pin::pin;
use std::sync::Arc;

/// A plugin within the guard.
#[derive(Debug)]
pub struct Guarded(pub Arc<dyn Admission>);

impl Guarded {
    async fn call<T>(
        &self,
        objects: &Objects,
        method: &'static str,
        (kind, key): (GroupKind, ObjectKey),
        call: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let (plugin, object) = (self.0.name(), format!("{kind} {key}"));
        let mut call =
            pin!(Call::new("admission plugin", plugin, method).on(&object).run_async(call));
        // Most calls do not wait, and need no timer.
        let ended =
            match (futures::future::poll_immediate(call.as_mut()).await, self.0.admit_timeout()) {
                (Some(ended), _) => ended,
                (None, None) => call.await,
                (None, Some(own)) => {
                    let limit = objects
                        .patience()
                        .filter(|_| method == "admit")
                        .map_or(own, |it| it.min(own));
                    let Some(ended) = timeout(&*objects.seams().clock, limit, call).await else {
                        tracing::warn!(
                            plugin,
                            method,
                            object,
                            ?limit,
                            "admission plugin did not answer in time"
                        );
                        return Err(Error::TimedOut { kind, key, plugin });
                    };
                    ended
                }
            };
        ended.map_err(|panicked| Error::Panicked { kind, key, message: panicked.to_string() })?
    }
}

fn named(object: &Object) -> (GroupKind, ObjectKey) {
    (object.group_kind(), object.key())
}

#[quorate_macros::async_impl]
impl Admission for Guarded {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        self.0.admission_rules()
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        let name = named(object);
        self.call(objects, "admit", name, async {
            self.0.admit(objects, operation, object, old).await
        })
        .await
    }

    async fn admit_status(
        &self,
        objects: &Objects,
        object: &mut Object,
        old: &Object,
    ) -> Result<(), Error> {
        let call = async { self.0.admit_status(objects, object, old).await };
        self.call(objects, "admit_status", named(old), call).await
    }

    async fn admit_part(&self, objects: &Objects, request: &PartRequest) -> Result<(), Error> {
        let name = (request.kind.clone(), request.key.clone());
        self.call(objects, "admit_part", name, async { self.0.admit_part(objects, request).await })
            .await
    }

    async fn admit_all(
        &self,
        objects: &Objects,
        changes: &[Admitted<'_>],
    ) -> Result<Vec<Change>, Error> {
        let Some(first) = changes.first() else { return Ok(Vec::new()) };
        let call = async { self.0.admit_all(objects, changes).await };
        self.call(objects, "admit_all", named(first.object), call).await
    }
}
