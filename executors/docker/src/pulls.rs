//! Pulls images, and keeps the room that they take within its limit.

use crate::engine::{EngineError, EngineResult, Image};
use crate::executor::Shared;
use crate::image;
use quorate_executor::{Error, Pull, PullPolicy};
use std::collections::BTreeSet;
use std::time::Duration;

/// What the id of an image begins with. An image whose tag has moved on is recorded under its id.
const ID: &str = "sha256:";

impl Shared {
    /// Makes an image available as the pod's pull policy demands. One caller at a time.
    pub(crate) async fn pull(&self, image: &str, how: &Pull) -> Result<(), Error> {
        let _turn = self.turns.take(image).await;
        let may_move = how.policy == PullPolicy::Always && self.image_cache.has(image);
        let former = if may_move { self.describe(image).await } else { None };
        let fetched = image::prepare(&self.calls, image, how, self.options.pull_timeout).await?;
        let now_ms = self.calls.clock.wall().as_millis();
        if !fetched {
            self.image_cache.used(image, now_ms);
            return Ok(());
        }
        // If the size is unknown, it counts as zero.
        let found = self.describe(image).await.unwrap_or_default();
        match former {
            Some(former) if former.id == found.id => {
                self.image_cache.used(image, now_ms);
                return Ok(());
            }
            Some(former) => self.image_cache.rename(image, &former.id),
            None => {}
        }
        self.image_cache.gone(&found.id);
        self.image_cache.fetched(image, self.room_of(&found).await, now_ms);
        // If this fails, the next pull tries again.
        let _ = self.evict_images(self.options.image_bytes, Duration::ZERO, Some(image)).await;
        Ok(())
    }

    /// Like [`Shared::pull`], with the executor's own pull policy and without logins.
    pub(crate) async fn prepare(&self, image: &str) -> Result<(), Error> {
        self.pull(image, &Pull { policy: self.options.pull, logins: Vec::new() }).await
    }

    async fn describe(&self, image: &str) -> Option<Image> {
        self.calls.ask(self.calls.engine.image(image)).await.ok().flatten()
    }

    /// The bytes of an image on disk. With the containerd image store, only the list of images counts the unpacked
    /// layers.
    async fn room_of(&self, image: &Image) -> u64 {
        let listed = self.calls.ask(self.calls.engine.images()).await.unwrap_or_default();
        let listed = listed.iter().filter(|listed| listed.id == image.id);
        listed.map(|listed| listed.bytes).fold(image.bytes, u64::max)
    }

    /// While the pulled images take more than `limit` bytes, removes the least recently used one. Those that have been
    /// used within `min_age` stay, and so does `newest`.
    pub(crate) async fn evict_images(
        &self,
        limit: u64,
        min_age: Duration,
        newest: Option<&str>,
    ) -> EngineResult<()> {
        let mut kept: BTreeSet<String> = newest.map(str::to_owned).into_iter().collect();
        if !min_age.is_zero() {
            let min_age_ms = i64::try_from(min_age.as_millis()).unwrap_or(i64::MAX);
            let since_ms = self.calls.clock.wall().as_millis().saturating_sub(min_age_ms);
            kept.extend(self.image_cache.used_since(since_ms));
        }
        while let Some(image) = self.image_cache.excess(limit, &kept) {
            match self.evict(&image).await {
                Ok(()) | Err(EngineError::Missing(_)) => self.image_cache.gone(&image),
                Err(lost @ EngineError::Lost(_)) => return Err(lost),
                Err(fault) => {
                    tracing::debug!(image, %fault, "cannot remove an image");
                    kept.insert(image);
                }
            }
        }
        Ok(())
    }

    async fn evict(&self, image: &str) -> EngineResult<()> {
        let engine = &self.calls.engine;
        if image.starts_with(ID) {
            // Removing by id would take a name with it that somebody has given to the image.
            let found = self.calls.ask(engine.image(image)).await?;
            if found.is_none_or(|found| !found.names.is_empty()) {
                return Ok(());
            }
        }
        self.calls.ask(engine.remove_image(image)).await
    }
}
