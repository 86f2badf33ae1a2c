//! Deletes the objects that an aggregated server has in a deleted namespace.
//!
//! The namespace does not wait for that. If the server is not available, it happens once it is, provided that this
//! process still runs and the namespace has not been created again.

use super::backend::Backend;
use hyper::Method;
use quorate_kinds::Namespace;
use quorate_resources::{Kind, ObjectKey};

/// The most namespaces that are remembered for a server.
const MAX_PENDING: usize = 10_000;

impl Backend {
    pub(super) fn namespace_is_deleted(&self, name: &str) {
        let mut deleted = self.deleted.lock();
        if deleted.len() < MAX_PENDING {
            deleted.insert(name.to_owned());
        }
        self.cleanup.notify_one();
    }

    /// Works through the namespaces whenever there is a new one, and after each successful check.
    pub(super) async fn clean_up(&self) {
        loop {
            self.cleanup.notified().await;
            let pending = self.deleted.lock().clone();
            for name in pending {
                if self.empty(&name).await {
                    self.deleted.lock().remove(&name);
                }
            }
        }
    }

    /// Returns whether nothing is left to do.
    async fn empty(&self, namespace: &str) -> bool {
        let Ok(documents) = self.documents() else { return false };
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        let mut is_done = true;
        for resource in &documents.resources {
            let can = resource.verbs.iter().any(|verb| verb == "deletecollection");
            if !(can && resource.namespaced && resource.name.bytes().all(is_plain)) {
                continue;
            }
            match self.objects.get(&Namespace::group_kind(), &ObjectKey::cluster(namespace)).await {
                Ok(found) if !found.metadata.is_deleting() => return true,
                Err(error) if !error.is_not_found() => return false,
                _ => {}
            }
            let path = format!("{}/namespaces/{namespace}/{}", self.root(), resource.name);
            if let Err(error) = self.fetch(Method::DELETE, &path).await {
                tracing::debug!(%error, path, "cannot delete aggregated objects, retrying");
                is_done = false;
            }
        }
        is_done
    }
}
