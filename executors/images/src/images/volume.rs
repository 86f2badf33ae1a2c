//! Artifacts and container images as the files of a volume.

use super::Images;
use super::resolve::Usage;
use crate::layers::blocking;
use crate::{Artifact, Failure};
use quorate_executor::{Error, Pull, PullPolicy};
use std::path::Path;

impl Images {
    /// Does what [`Executor::pull_volume`](quorate_executor::Executor::pull_volume) asks for. It takes the names that
    /// [`Self::artifact`] does, and also any container image.
    ///
    /// # Errors
    /// The name is malformed, there is no such image, it is refused, or it cannot be fetched now.
    #[quorate_macros::boxed]
    pub async fn pull_volume(&self, image: &str, pull: &Pull) -> Result<String, Error> {
        let artifact = self.volume(image, pull).await.map_err(|it| it.of_image(image))?;
        Ok(artifact.id().to_string())
    }

    /// Does what [`Executor::copy_volume`](quorate_executor::Executor::copy_volume) asks for.
    ///
    /// # Errors
    /// The node no longer has these files, or the disk fails or is nearly full.
    #[quorate_macros::boxed]
    pub async fn copy_volume(&self, image: &str, digest: &str, dir: &Path) -> Result<(), Error> {
        let present = Pull { policy: PullPolicy::Never, logins: Vec::new() };
        let artifact = self.volume(image, &present).await.map_err(|it| it.of_image(image))?;
        if artifact.id().to_string() != digest {
            return Err(Error::tag_has_moved(image));
        }
        let dir = dir.to_owned();
        let copy = move || artifact.copy_to(&dir, None).map_err(Failure::io("copying its files"));
        blocking(copy).await.map_err(|it| it.of_image(image))
    }

    async fn volume(&self, image: &str, pull: &Pull) -> Result<Artifact, Failure> {
        self.resolve_for(Usage::Volume, &image.parse()?, pull).await
    }
}
