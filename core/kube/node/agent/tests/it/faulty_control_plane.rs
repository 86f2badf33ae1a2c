//! A control plane that can be disconnected from the agent, reject writes, or not respond.

use quorate_agent::ControlPlane;
use quorate_kinds::k8s_openapi::api::authentication::v1::TokenRequestSpec;
use quorate_macros::async_impl;
use quorate_resources::{DeleteOptions, Error, Object, Objects};
use quorate_seams::Seams;
use quorate_seams::sync::Mutex;
use quorate_types::{GroupKind, ObjectKey};
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Clones are disconnected together.
#[derive(Clone, Debug)]
pub(crate) struct FaultyControlPlane {
    objects: Objects,
    cut: Arc<AtomicBool>,
    /// Kind and name of an object whose writes are rejected.
    refused: Arc<Mutex<Option<(&'static str, &'static str)>>>,
    /// Requests for tokens get no response.
    mute: Arc<AtomicBool>,
    /// The next deletion panics.
    buggy: Arc<AtomicBool>,
}

impl FaultyControlPlane {
    pub(crate) fn new(objects: Objects) -> Self {
        let (cut, refused, mute, buggy) = Default::default();
        Self { objects, cut, refused, mute, buggy }
    }

    /// Rejects all writes of an object of this kind and name, and of no other.
    pub(crate) fn refuse(&self, object: Option<(&'static str, &'static str)>) {
        *self.refused.lock() = object;
    }

    /// Leaves requests for tokens without a response.
    pub(crate) fn mute(&self) {
        self.mute.store(true, Ordering::Relaxed);
    }

    /// Makes the next deletion panic.
    pub(crate) fn break_deletion(&self) {
        self.buggy.store(true, Ordering::Relaxed);
    }

    /// Whether the deletion has panicked.
    pub(crate) fn has_panicked(&self) -> bool {
        !self.buggy.load(Ordering::Relaxed)
    }

    fn admit(&self, object: &Object) -> Result<&Objects, Error> {
        let refused = *self.refused.lock();
        if refused == Some((object.kind.as_str(), object.metadata.name.as_str())) {
            let (kind, reason) = (GroupKind::new("", &object.kind), "by the test".to_owned());
            return Err(Error::Denied { kind, key: object.key(), reason });
        }
        self.reach()
    }

    pub(crate) fn cut(&self, cut: bool) {
        self.cut.store(cut, Ordering::Relaxed);
    }

    fn reach(&self) -> Result<&Objects, Error> {
        match self.cut.load(Ordering::Relaxed) {
            true => Err(Error::Store(quorate_store::Error::Timeout)),
            false => Ok(&self.objects),
        }
    }
}

#[async_impl]
impl ControlPlane for FaultyControlPlane {
    fn seams(&self) -> &Seams {
        self.objects.seams()
    }

    async fn get(&self, kind: &GroupKind, key: &ObjectKey) -> Result<Object, Error> {
        self.reach()?.get(kind, key).await
    }

    async fn pods(&self, node: &str) -> Result<Vec<Object>, Error> {
        ControlPlane::pods(self.reach()?, node).await
    }

    async fn create(&self, object: Object) -> Result<Object, Error> {
        self.reach()?.create(object).await
    }

    async fn update(&self, object: Object) -> Result<Object, Error> {
        self.admit(&object)?.update(object).await
    }

    async fn update_status(&self, object: Object) -> Result<Object, Error> {
        self.admit(&object)?.update_status(object).await
    }

    async fn delete(
        &self,
        kind: &GroupKind,
        key: &ObjectKey,
        options: DeleteOptions,
    ) -> Result<(), Error> {
        assert!(!self.buggy.swap(false, Ordering::Relaxed), "the control plane has a bug");
        self.reach()?.delete(kind, key, options).await.map(drop)
    }

    /// Issues tokens whose expiry cannot be parsed, so that they are renewed at each update of the
    /// volumes.
    async fn create_token(&self, _: &ObjectKey, _: TokenRequestSpec) -> Result<String, Error> {
        if self.mute.load(Ordering::Relaxed) {
            pending::<()>().await;
        }
        Ok("a token".to_owned())
    }
}
