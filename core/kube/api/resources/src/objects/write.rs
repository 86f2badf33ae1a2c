//! Writes objects. Every request is a commit of one or more changes.

use super::plan::Effect;
use super::settle::Outcome;
use super::{Change, Committed, DeleteOptions, Deleted, Objects};
use crate::{Error, GroupKind, Object, ObjectKey, WriteThrough};
use futures::future::BoxFuture;
use quorate_store::KeyValue;

impl Objects {
    /// Creates an object; status is ignored. With `generateName` and no name, an unused name is generated.
    ///
    /// # Errors
    /// [`Error::AlreadyExists`], [`Error::Invalid`], [`Error::NamespaceMissing`],
    /// [`Error::NamespaceTerminating`], [`Error::UnknownKind`], [`Error::TooLarge`], rejection by an
    /// admission plugin, or the store failed.
    pub async fn create(&self, object: Object) -> Result<Object, Error> {
        self.one(Change::Create(object)).await.map(|(_, object)| object)
    }

    /// Replaces an object; status is ignored. If a resource version is given, the object must be unchanged;
    /// otherwise the last write wins. If nothing differs, nothing is written. An update that removes the last
    /// finalizer of a deleted object removes the object, and returns its last state.
    ///
    /// ```
    /// # use quorate_resources::*;
    /// # async fn example(objects: &Objects) -> Result<(), Error> {
    /// let mut node = objects.get(&GroupKind::new("", "Node"), &ObjectKey::cluster("a")).await?;
    /// node.metadata.labels.insert("disk".into(), "ssd".into());
    /// objects.update(node).await?; // A conflict, if the node has changed since it was read.
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`Error::Conflict`], [`Error::NotFound`], [`Error::Invalid`], or as for [`Objects::create`].
    pub async fn update(&self, object: Object) -> Result<Object, Error> {
        self.one(Change::Update { object, old: None }).await.map(|(_, object)| object)
    }

    /// Replaces only the status of an object; otherwise like [`Objects::update`].
    ///
    /// # Errors
    /// As for [`Objects::update`].
    pub async fn update_status(&self, object: Object) -> Result<Object, Error> {
        self.one(Change::UpdateStatus { object, old: None }).await.map(|(_, object)| object)
    }

    /// Requests the deletion of an object. A CustomResourceDefinition is only marked while there are objects of
    /// its kind: the controllers delete these, and then the definition.
    ///
    /// ```
    /// # use quorate_resources::*;
    /// # async fn example(objects: &Objects) -> Result<(), Error> {
    /// let at_once = DeleteOptions { grace_seconds: Some(0), ..DeleteOptions::default() };
    /// objects.delete(&GroupKind::new("", "Pod"), &ObjectKey::namespaced("shop", "web"), at_once).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::Conflict`] if it is not the object that the options specify, or the
    /// store failed.
    pub async fn delete(
        &self,
        kind: &GroupKind,
        key: &ObjectKey,
        options: DeleteOptions,
    ) -> Result<Deleted, Error> {
        let change = Change::Delete { kind: kind.clone(), key: key.clone(), options, old: None };
        let (effect, object) = self.one(change).await?;
        Ok(match effect {
            Effect::Remove => Deleted::Removed(object),
            Effect::Put | Effect::Keep => Deleted::Terminating(object),
        })
    }

    /// Makes all changes in one transaction, or none of them. A change can specify the version that it is
    /// based on, by a resource version or `old`, and is then rejected if the object has changed since.
    /// Without one it is based on the current object.
    ///
    /// ```
    /// # use quorate_resources::*;
    /// # async fn example(objects: &Objects, claim: Object, pod: Object) -> Result<(), Error> {
    /// objects.commit(vec![Change::Create(claim), Change::Create(pod)]).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As for the single requests; the error names the object. [`Error::Twice`] if there are two changes of
    /// one object.
    pub async fn commit(&self, changes: Vec<Change>) -> Result<Committed, Error> {
        self.run(changes, None).await.map(Committed::from)
    }

    /// Makes the changes of every group in one transaction, or none of that group. As many groups as fit share a
    /// transaction, in their order. There is a result for each group: one that is refused, for whatever reason,
    /// does not hold up the others. One that an admission plugin keeps waiting for a second is written last.
    ///
    /// ```
    /// # use quorate_resources::{Change, Error, Objects, Object};
    /// # async fn example(objects: &Objects, pods: Vec<Object>) -> Result<(), Error> {
    /// let each_alone = pods.into_iter().map(|pod| vec![Change::Create(pod)]).collect();
    /// for refused in objects.commit_each(each_alone).await?.into_iter().filter_map(Result::err) {
    ///     println!("{refused}");
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The store is unreachable, another leader was elected, or the outcome of a write is unknown. Groups may
    /// have been written before.
    pub async fn commit_each(
        &self,
        groups: Vec<Vec<Change>>,
    ) -> Result<Vec<Result<Committed, Error>>, Error> {
        let results = self.settled(groups, None).await?;
        Ok(results.into_iter().map(|result| result.map(Committed::from)).collect())
    }

    /// Like [`Objects::commit_each`], but the objects in the results may have only their metadata, without managed
    /// fields: the rest goes to [the cache](Objects::with_write_through).
    #[doc(hidden)]
    pub async fn write_each(
        &self,
        groups: Vec<Vec<Change>>,
    ) -> Result<Vec<Result<Committed, Error>>, Error> {
        let results = self.settled(groups, self.inner.write_through.as_deref()).await?;
        Ok(results.into_iter().map(|result| result.map(Committed::from)).collect())
    }

    /// Makes one change, and returns the object after it, or its last state if that has removed it.
    ///
    /// # Errors
    /// As for the request that the change stands for.
    pub async fn commit_one(&self, change: Change) -> Result<Object, Error> {
        self.one(change).await.map(|(_, object)| object)
    }

    /// Like [`Objects::commit_one`]. If the object was written, it also returns its value and revision in the store,
    /// and the object may have only its metadata, as for [`Objects::write_each`].
    #[doc(hidden)]
    pub async fn commit_stored(&self, change: Change) -> Result<(Object, Option<KeyValue>), Error> {
        let cache = self.inner.write_through.as_deref();
        let Outcome { revision, mut results, value } = self.run(vec![change], cache).await?;
        let stored =
            value.map(|value| KeyValue { value, mod_revision: revision, ..KeyValue::default() });
        Ok((results.pop().expect("one change has one result").1, stored))
    }

    async fn one(&self, change: Change) -> Result<(Effect, Object), Error> {
        let mut outcome = self.run(vec![change], None).await?;
        Ok(outcome.results.pop().expect("one change has one result"))
    }

    async fn run(
        &self,
        changes: Vec<Change>,
        cache: Option<&WriteThrough>,
    ) -> Result<Outcome, Error> {
        let mut results = self.settled(vec![changes], cache).await?;
        results.pop().expect("one group has one result")
    }

    /// Boxed, so that the futures of a write are compiled here once, and not for every caller.
    fn settled<'a>(
        &'a self,
        groups: Vec<Vec<Change>>,
        cache: Option<&'a WriteThrough>,
    ) -> BoxFuture<'a, Result<Vec<Result<Outcome, Error>>, Error>> {
        Box::pin(self.settle(groups, cache))
    }
}

impl From<Outcome> for Committed {
    fn from(outcome: Outcome) -> Self {
        let results = outcome.results.into_iter();
        let objects =
            results.map(|(effect, object)| (effect != Effect::Remove).then_some(object)).collect();
        Self { revision: outcome.revision, objects }
    }
}
