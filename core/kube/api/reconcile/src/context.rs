//! What a reconciler works with.

use crate::{Error, EventBuilder, EventType, Snapshot};
use quorate_resources::{
    Api, Applied, ApplyConfiguration, ApplyOptions, Change, Committed, Kind, Object, Objects,
    Patch, Typed, timestamp,
};
use quorate_seams::{SharedClock, WallTime};
use serde::Serialize;
use serde_json::{Value, json};
use std::any::Any;
use std::sync::Arc;

/// The snapshot that a reconciler reads, and the objects that it writes to.
///
/// ```
/// # use {quorate_kinds::Deployment, quorate_reconcile::*, quorate_resources::ObjectKey};
/// # async fn example(cx: &Context, key: &ObjectKey) -> Result<(), Error> {
/// if let Some(deployment) = cx.snapshot().get::<Deployment>(key) {
///     cx.update_status(&deployment, serde_json::json!({ "replicas": 3 })).await?;
/// }
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct Context {
    reporter: &'static str,
    /// How many earlier reconcilers of its runtime have the same name.
    pub(crate) namesakes: usize,
    snapshot: Snapshot,
    objects: Objects,
    extension: Option<Arc<dyn Any + Send + Sync>>,
}

impl Context {
    /// A context outside a runtime, for tests of a reconciler and for single calls. Its snapshot does not
    /// show what is written through it. The known kinds are those of the snapshot.
    #[must_use]
    pub fn new(reporter: &'static str, snapshot: Snapshot, mut objects: Objects) -> Self {
        if !Arc::ptr_eq(objects.registry(), snapshot.registry()) {
            objects = objects.with_registry(Arc::clone(snapshot.registry()));
        }
        Self {
            reporter,
            namesakes: 0,
            snapshot,
            objects: objects.for_reconciler(reporter),
            extension: None,
        }
    }

    /// The same context with a value of the program that runs the reconciler, such as the handle of its cluster.
    #[must_use]
    #[doc(hidden)]
    pub fn with_extension(self, value: Arc<dyn Any + Send + Sync>) -> Self {
        Self { extension: Some(value), ..self }
    }

    /// The value of [`Context::with_extension`], if it has this type.
    #[must_use]
    pub fn extension<T: Any>(&self) -> Option<&T> {
        self.extension.as_ref()?.downcast_ref()
    }

    /// All objects. The snapshot contains this reconciler's own last write.
    #[must_use]
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// The objects in the store, for single writes and for reads that must be newer than the snapshot. Writes
    /// carry the leader's term and are rejected once another leader is elected.
    #[must_use]
    pub fn objects(&self) -> &Objects {
        &self.objects
    }

    /// Like [`Context::objects`], for one kind, in a namespace or in all.
    #[must_use]
    pub fn api<K: Kind>(&self, namespace: Option<&str>) -> Api<K> {
        Api::new(self.objects.clone(), namespace)
    }

    /// The clock, for durations and deadlines.
    #[must_use]
    pub fn clock(&self) -> &SharedClock {
        &self.objects.seams().clock
    }

    /// Wall time, only for timestamps in objects.
    #[must_use]
    pub fn now(&self) -> WallTime {
        self.clock().wall()
    }

    /// Makes all changes in one transaction, or none of them. An empty list costs nothing.
    ///
    /// # Errors
    /// [`Error::is_stale`] if an object has changed since the snapshot. Return the error: the key soon runs
    /// again with a newer snapshot.
    pub async fn commit(&self, changes: Vec<Change>) -> Result<Committed, Error> {
        if changes.is_empty() {
            return Ok(Committed { revision: self.snapshot.revision(), objects: Vec::new() });
        }
        Ok(self.objects.commit(changes).await?)
    }

    /// Makes the changes of every group in one transaction, or none of that group. As many groups as fit share a
    /// transaction. There is a result for each group, in their order: one that is refused does not hold up the
    /// others.
    ///
    /// # Errors
    /// The store is unreachable, another leader was elected, or the outcome of a write is unknown. Groups may
    /// have been written before. Return the error: the next call sees what was.
    pub async fn commit_each(
        &self,
        groups: Vec<Vec<Change>>,
    ) -> Result<Vec<Result<Committed, Error>>, Error> {
        let results = self.objects.commit_each(groups).await?;
        Ok(results.into_iter().map(|result| result.map_err(Error::from)).collect())
    }

    /// Gives an object a new status, all of it. Writes nothing if it has that status already.
    ///
    /// # Errors
    /// As for [`Context::commit`]; [`Error::Object`] names the field if the kind has no such status.
    pub async fn update_status<K: Kind>(
        &self,
        object: &Typed<K>,
        status: impl Serialize,
    ) -> Result<(), Error> {
        if let Some(new) = Typed::with_status(object, Typed::encode_status(object, &status)?) {
            let change =
                Change::UpdateStatus { object: new, old: Some(Arc::clone(&object.object)) };
            self.objects.clone().for_type::<K>().commit(vec![change]).await?;
        }
        Ok(())
    }

    /// Makes a [server-side apply](Objects::server_side_apply) under the reconciler's name: creates the object or sets the
    /// given fields, and removes those that this reconciler no longer gives. It is forced, so it undoes what others have
    /// done to the same fields.
    ///
    /// # Errors
    /// As for [`Objects::server_side_apply`].
    pub async fn apply(&self, config: impl ApplyConfiguration) -> Result<Applied, Error> {
        Ok(self.objects.server_side_apply(config, &self.apply_options()).await?)
    }

    /// Like [`Context::apply`], for this reconciler's part of a status that several write.
    ///
    /// # Errors
    /// As for [`Context::apply`]; [`Error::is_stale`] if the object has been deleted.
    pub async fn apply_status<K: Kind>(
        &self,
        object: &Typed<K>,
        status: impl Serialize,
    ) -> Result<(), Error> {
        let mut config = Object::new::<K>(object.object.key());
        config.metadata.uid.clone_from(&object.metadata().uid);
        config.body.insert("status".to_owned(), Typed::encode_status(object, &status)?);
        self.objects
            .clone()
            .for_type::<K>()
            .server_side_apply_status(config, &self.apply_options())
            .await?;
        Ok(())
    }

    fn apply_options(&self) -> ApplyOptions {
        match self.namesakes {
            0 => ApplyOptions::new(self.reporter).force(),
            // As one field manager, they would remove each other's fields without end.
            earlier => ApplyOptions::new(format!("{}-{}", self.reporter, earlier + 1)).force(),
        }
    }

    /// [Patches](Objects::patch) an object, even if it has changed since the snapshot, and returns it as it is then.
    ///
    /// # Errors
    /// As for [`Objects::patch`]; [`Error::is_stale`] if another object has taken its name.
    pub async fn patch<K: Kind>(
        &self,
        object: &Typed<K>,
        patch: &Patch,
    ) -> Result<Typed<K>, Error> {
        let (mut patch, uid) = (patch.clone(), json!(object.metadata().uid));
        match &mut patch {
            Patch::Json(Value::Array(steps)) => {
                steps.push(json!({ "op": "add", "path": "/metadata/uid", "value": uid }));
            }
            Patch::Merge(Value::Object(fields)) | Patch::Strategic(Value::Object(fields)) => {
                if let Value::Object(metadata) = fields.entry("metadata").or_insert(json!({})) {
                    metadata.entry("uid").or_insert(uid);
                }
            }
            _ => {}
        }
        Ok(Typed::decode(
            self.objects.patch(&K::group_kind(), &object.object.key(), &patch).await?,
        )?)
    }

    /// Records a Kubernetes Event about an object. A failure is logged and not retried. Repetitions of the
    /// same reason raise the count of one Event.
    pub async fn event(
        &self,
        regarding: &Object,
        kind: EventType,
        reason: &str,
        message: impl Into<String>,
    ) {
        let change = self.event_change(regarding, kind, reason, message);
        if let Err(error) = self.objects.commit(vec![change]).await {
            tracing::debug!(reporter = self.reporter, reason, %error, "cannot record an event");
        }
    }

    /// The write that records a warning about an object; `None` if its Event has the same message already.
    #[must_use]
    pub fn warning(
        &self,
        regarding: &Object,
        reason: &str,
        message: impl Into<String>,
    ) -> Option<Change> {
        let event = self.event_change(regarding, EventType::Warning, reason, message);
        let said =
            |object: &Object, old: &Object| object.pointer("/message") == old.pointer("/message");
        match &event {
            Change::Update { object, old: Some(old) } if said(object, old) => None,
            _ => Some(event),
        }
    }

    /// The write that [`Context::event`] makes, to be committed together with others.
    #[doc(hidden)]
    pub fn event_change(
        &self,
        regarding: &Object,
        kind: EventType,
        reason: &str,
        message: impl Into<String>,
    ) -> Change {
        let event = EventBuilder {
            regarding,
            part: "",
            kind,
            reason,
            message: message.into(),
            reporter: self.reporter,
            host: "",
            time: timestamp::format(self.now()),
        };
        event.change(&self.snapshot, self.now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Parent, World, parent};
    use quorate_store::Store;
    use quorate_types::ObjectKey;
    use serde_json::json;

    #[tokio::test]
    async fn a_status_is_written_once_whatever_numbers_it_has() {
        let world = World::new().await;
        world.create(parent("a", 1)).await;
        // Its shortest decimal form has more digits than a quick parser can convert exactly.
        let status = json!({ "share": 1.0 / 11.0 });
        let mut revisions = Vec::new();
        for _ in 0..2 {
            let snapshot = world.cache.wait_for(world.store.status().revision).await;
            let cx = Context::new("test", snapshot, world.objects.clone());
            let found = cx.snapshot().get::<Parent>(&ObjectKey::cluster("a")).unwrap();
            cx.update_status(&found, &status).await.unwrap();
            revisions.push(world.store.status().revision);
        }
        assert_eq!(revisions[0], revisions[1]);
    }
}
