//! Finalizers, which keep a deleted object until its reconciler has cleaned up.

use crate::{Context, Error};
use quorate_resources::{Change, Kind, Object, Typed};
use std::sync::Arc;

impl Context {
    /// Makes sure that `cleanup` succeeds before an object is removed.
    ///
    /// While the object is not being deleted, this adds the finalizer `name` and returns the object as it is then.
    /// Once it is, this runs `cleanup`, removes the finalizer and returns `None`. `cleanup` must be idempotent:
    /// it runs again if it fails, or if the finalizer cannot be removed.
    ///
    /// ```
    /// # use {quorate_kinds::Service, quorate_reconcile::*, quorate_resources::ObjectKey};
    /// # async fn delete_dns_record(name: &str) -> std::io::Result<()> { Ok(()) }
    /// # async fn reconcile(cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
    /// let Some(service) = cx.snapshot().try_get::<Service>(key)? else { return Ok(Next::Done) };
    /// let cleanup = async { delete_dns_record(&key.name).await.map_err(Error::failed) };
    /// let Some(service) = cx.finalizer(&service, "example.dev/dns", cleanup).await? else {
    ///     return Ok(Next::Done);
    /// };
    /// # Ok(Next::Done) }
    /// ```
    ///
    /// # Errors
    /// That of `cleanup`, or as for [`Context::commit`].
    pub async fn finalizer<K: Kind>(
        &self,
        object: &Typed<K>,
        name: &str,
        cleanup: impl Future<Output = Result<(), Error>>,
    ) -> Result<Option<Typed<K>>, Error> {
        let mut finalizers = object.metadata().finalizers.clone();
        match (object.metadata().is_deleting(), finalizers.iter().any(|it| it == name)) {
            (false, true) => Ok(Some(object.clone())),
            (false, false) => {
                finalizers.push(name.to_owned());
                let written = self.set_finalizers(&object.object, finalizers).await?;
                Ok(written.map(Typed::decode).transpose()?)
            }
            (true, true) => {
                cleanup.await?;
                finalizers.retain(|it| it != name);
                self.set_finalizers(&object.object, finalizers).await?;
                Ok(None)
            }
            (true, false) => Ok(None),
        }
    }

    /// Returns the object, unless that has removed it.
    async fn set_finalizers(
        &self,
        old: &Arc<Object>,
        finalizers: Vec<String>,
    ) -> Result<Option<Object>, Error> {
        let mut object = Object::clone(old);
        object.metadata.finalizers = finalizers;
        let change = Change::Update { object, old: Some(Arc::clone(old)) };
        Ok(self.commit(vec![change]).await?.objects.pop().flatten())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Parent, World, parent, parent_kind};
    use quorate_store::Store;
    use quorate_types::ObjectKey;

    const NAME: &str = "test.example/cleanup";

    /// One call for the parent `a`; returns whether the cleanup has run, too.
    async fn call(
        world: &World,
        cleanup: Result<(), Error>,
    ) -> (bool, Result<Option<Typed<Parent>>, Error>) {
        let snapshot = world.cache.wait_for(world.store.status().revision).await;
        let cx = Context::new("test", snapshot, world.objects.clone());
        let found = cx.snapshot().get::<Parent>(&ObjectKey::cluster("a")).unwrap();
        let mut has_run = false;
        let cleanup = async {
            has_run = true;
            cleanup
        };
        let result = cx.finalizer(&found, NAME, cleanup).await;
        (has_run, result)
    }

    #[tokio::test]
    async fn an_object_stays_until_its_cleanup_has_succeeded() {
        let world = World::new().await;
        let key = world.create(parent("a", 1)).await.key();
        for _ in 0..2 {
            let (false, Ok(Some(kept))) = call(&world, Ok(())).await else {
                panic!("cleaned up early")
            };
            assert_eq!(kept.metadata().finalizers, [NAME]);
            assert_eq!(*kept.object, world.objects.get(&parent_kind(), &key).await.unwrap());
        }
        world.delete_parent("a").await;
        assert!(matches!(call(&world, Err(Error::failed("not now"))).await, (true, Err(_))));
        assert!(matches!(call(&world, Ok(())).await, (true, Ok(None))));
        assert!(world.objects.get(&parent_kind(), &key).await.unwrap_err().is_not_found());
    }

    #[tokio::test]
    async fn the_finalizers_of_others_stay_and_the_cleanup_is_not_repeated() {
        let world = World::new().await;
        let mut object = parent("a", 1);
        object.metadata.finalizers = vec![NAME.to_owned(), "test.example/other".to_owned()];
        let key = world.create(object).await.key();
        world.delete_parent("a").await;
        assert!(matches!(call(&world, Ok(())).await, (true, Ok(None))));
        assert!(matches!(call(&world, Ok(())).await, (false, Ok(None))));
        let left = world.objects.get(&parent_kind(), &key).await.unwrap();
        assert_eq!(left.metadata.finalizers, ["test.example/other"]);
    }
}
