//! Keeps an image that was pulled with the Secrets of one pod from pods whose logins its registry refuses.
//!
//! Invariants: a pull with Secrets is on record before it begins. A pod's access is checked after its own pull, which
//! may only have waited for that of another pod.

use super::start::ContainerStart;
use crate::logins::pull_records::{PullRecord, PullRecords};
use crate::logins::repository;
use quorate_executor::{Error, Pull, PullPolicy, SharedExecutor, TaskConfig};
use quorate_types::{GroupKind, ObjectKey};
use std::io;

/// Who has pulled if the node's logins were enough.
const ANY_POD: &str = "*";

/// The access of a pod to one image.
pub(super) struct ImageAccess<'a> {
    start: &'a ContainerStart,
    executor: &'a SharedExecutor,
    task: &'a TaskConfig,
    /// With the pod's logins, without those of the node.
    own: Pull,
    /// `None` if the image is in no registry.
    name: Option<ImageName>,
    /// The UIDs of the pod's pull secrets, or [`ANY_POD`].
    who: String,
}

/// The name of an image with Docker's defaults.
#[derive(Debug, PartialEq, Eq)]
struct ImageName {
    repository: String,
    /// With its tag or digest.
    full: String,
    has_digest: bool,
}

impl ImageName {
    fn of(image: &str) -> Option<Self> {
        // The rest selects a part of the image.
        let image = image.split('#').next()?;
        let repository = repository(image)?.to_ascii_lowercase();
        let digest = image.split_once('@').map(|(_, digest)| digest.to_ascii_lowercase());
        let tag = image.rsplit_once(':').map(|(_, tag)| tag).filter(|tag| !tag.contains('/'));
        let full = match &digest {
            Some(digest) => format!("{repository}@{digest}"),
            None => format!("{repository}:{}", tag.unwrap_or("latest")),
        };
        Some(Self { repository, full, has_digest: digest.is_some() })
    }
}

impl ContainerStart {
    /// The pod's access to the image of `task`, with its `own` logins.
    pub(super) fn image_access<'a>(
        &'a self,
        executor: &'a SharedExecutor,
        task: &'a TaskConfig,
        own: &Pull,
    ) -> ImageAccess<'a> {
        let who = if own.logins.is_empty() { ANY_POD.to_owned() } else { self.secrets(task) };
        let name = ImageName::of(&task.image);
        ImageAccess { start: self, executor, task, own: own.clone(), name, who }
    }

    /// The UIDs of the pod's pull secrets. If these are gone, that of the pod.
    fn secrets(&self, task: &TaskConfig) -> String {
        let snapshot = self.node.cache.snapshot();
        let kind = GroupKind::new("", "Secret");
        let named = self.pod.spec.iter().flat_map(|spec| &spec.image_pull_secrets).flatten();
        let uids = named.filter_map(|secret| {
            let key = ObjectKey::namespaced(&task.namespace, &secret.name);
            let found = snapshot.as_ref()?.object(&kind, &key)?;
            found.metadata.uid.as_ref().map(|uid| uid.as_str().to_owned())
        });
        let mut uids: Vec<String> = uids.collect();
        uids.sort();
        uids.dedup();
        if uids.is_empty() { task.id.pod.as_str().to_owned() } else { uids.join(",") }
    }
}

impl ImageAccess<'_> {
    /// Runs a pull. If that may fetch the image with the pod's Secrets, the image becomes private. `is_present` is
    /// awaited only if that depends on it.
    pub(super) async fn pull<T>(
        &self,
        is_present: impl Future<Output = bool>,
        pull: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let Some(name) = &self.name else { return pull.await };
        let may_fetch = self.has_login_for(name)
            && match self.own.policy {
                PullPolicy::Never => false,
                PullPolicy::Always if !name.has_digest => true,
                PullPolicy::Always | PullPolicy::IfMissing => !is_present.await,
            };
        if !may_fetch {
            return pull.await;
        }
        let who = self.who.clone();
        self.change(&name.full, move |record| {
            record.pulling.insert(who);
        })
        .await?;
        let pulled = pull.await;
        if pulled.is_ok() {
            let id = self.id().await?;
            self.make_private(name, id.as_deref()).await?;
            // Without an ID, nothing tells whether the grants were for this content.
            if id.is_none() {
                let kept = self.grant(name, None, &self.who);
                self.change(&name.full, move |record| record.grants.retain(|it| *it == kept))
                    .await?;
            }
        }
        self.end_pull(name).await?;
        pulled
    }

    /// Checks that the pod may use the image, which is on the node. Returns whether the executor had to ask the
    /// registry, which may have moved the image's tag.
    pub(super) async fn check(&self) -> Result<bool, Error> {
        let Some(name) = &self.name else { return Ok(false) };
        if self.records().is_unused() {
            return Ok(false);
        }
        let record = self.get(&name.full).await?;
        let id = self.id().await?;
        let is_private = match &id {
            Some(id) => self.get(id).await?.is_private,
            // A digest may name what another pod has pulled by a tag.
            None if name.has_digest => self.get(&name.repository).await?.is_private,
            None => record.is_private,
        };
        let grants =
            [self.grant(name, id.as_deref(), ANY_POD), self.grant(name, id.as_deref(), &self.who)];
        let is_granted = grants.iter().any(|grant| record.grants.contains(grant));
        if is_granted || (!is_private && record.pulling.is_empty()) {
            return Ok(false);
        }
        let mut how = self.own.clone();
        if how.policy != PullPolicy::Never {
            let of_node = self.start.node_logins(self.task, false).await;
            how.logins.extend(of_node);
        }
        self.executor.check_access(&self.task.image, &how).await?;
        let id = self.id().await?;
        if self.has_login_for(name) {
            self.make_private(name, id.as_deref()).await?;
            self.end_pull(name).await?;
        }
        let grant = self.grant(name, id.as_deref(), &self.who);
        self.change(&name.full, move |record| record.grant(grant)).await?;
        Ok(true)
    }

    fn has_login_for(&self, name: &ImageName) -> bool {
        let (host, path) = name.repository.split_once('/').unwrap_or_default();
        self.own.logins.iter().any(|login| login.is_for_repository(host, path))
    }

    fn grant(&self, name: &ImageName, id: Option<&str>, who: &str) -> String {
        format!("{} {} {who}", self.key(&name.full), id.unwrap_or("-"))
    }

    /// The ID of the image, if the executor has any.
    async fn id(&self) -> Result<Option<String>, Error> {
        match self.executor.image_id(&self.task.image).await {
            Ok(id) => Ok(id.filter(|id| !id.is_empty())),
            Err(Error::Unsupported { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn make_private(&self, name: &ImageName, id: Option<&str>) -> Result<(), Error> {
        if let Some(id) = id {
            self.change(id, |record| record.is_private = true).await?;
        }
        self.change(&name.repository, |record| record.is_private = true).await?;
        self.change(&name.full, |record| record.is_private = true).await
    }

    async fn end_pull(&self, name: &ImageName) -> Result<(), Error> {
        let who = self.who.clone();
        self.change(&name.full, move |record| {
            record.pulling.remove(&who);
        })
        .await
    }

    async fn get(&self, subject: &str) -> Result<PullRecord, Error> {
        let key = self.key(subject);
        self.records().get(&key).await.map_err(failed)
    }

    async fn change(
        &self,
        subject: &str,
        change: impl FnOnce(&mut PullRecord) + Send + 'static,
    ) -> Result<(), Error> {
        let key = self.key(subject);
        self.records().change(&key, change).await.map_err(failed)
    }

    /// Each executor has images of its own.
    fn key(&self, subject: &str) -> String {
        format!("{} {subject}", self.executor.kind())
    }

    fn records(&self) -> &PullRecords {
        &self.start.managers.pull_records
    }
}

fn failed(error: io::Error) -> Error {
    Error::io("the record of an image's pulls", error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_spellings_of_an_image_have_one_name() {
        for (one, other) in [
            ("web", "index.docker.io/library/web:latest"),
            ("a.test:5000/web", "oci://A.test:5000/web:latest#run"),
            ("a.test/web:1@sha256:ab", "a.test/web@sha256:ab"),
        ] {
            assert_eq!(ImageName::of(one).unwrap(), ImageName::of(other).unwrap());
        }
        assert_ne!(ImageName::of("a.test/web:1"), ImageName::of("a.test/web:2"));
        assert_eq!(ImageName::of("file:///web"), None);
    }
}
