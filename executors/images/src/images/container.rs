//! Fetches the WebAssembly module of a container image, as `docker build` makes them for runwasi.

use super::{Images, panicked};
use crate::layers::module::{Found, entry_point, find};
use crate::registry::{MAX_MANIFEST_BYTES, Manifest, RepositoryClient};
use crate::{Digest, Failure};
use quorate_executor::Pull;
use quorate_seams::spawn_blocking;
use quorate_seams::sync::Mutex;
use std::collections::HashMap;
use std::fs::File;
use std::future::ready;
use std::path::PathBuf;

/// Docker's limit.
const MAX_LAYERS: usize = 128;
/// Beyond this many images, their modules are searched again.
const MAX_REMEMBERED: usize = 1024;

/// By the manifest of a container image: the content that leads to its module, which comes last.
pub(super) type Modules = Mutex<HashMap<Digest, Vec<Digest>>>;

impl Images {
    /// The module of the image whose manifest has this digest.
    pub(super) async fn of_container(
        &self,
        what: &str,
        (digest, manifest): (Digest, &Manifest),
        pull: &Pull,
        needed: &mut Vec<Digest>,
        visit: &RepositoryClient<'_>,
    ) -> Result<PathBuf, Failure> {
        let turn = self.under_way.get(digest);
        let _turn = turn.lock().await;
        let known = self.modules.lock().get(&digest).cloned().unwrap_or_default();
        if let Some(module) = known.last()
            && let Some(path) = self.find(*module).await
        {
            needed.extend(known);
            return Ok(path);
        }
        let before = needed.len();
        let bytes = self.extract(what, manifest, pull, needed, visit).await?;
        let (module, bytes) =
            spawn_blocking(move || (Digest::of(&bytes), bytes)).await.ok_or_else(panicked)?;
        let path = self.content(&module, &Pull::default(), needed, ready(Ok(bytes))).await?;
        let mut modules = self.modules.lock();
        if modules.len() >= MAX_REMEMBERED {
            modules.clear();
        }
        modules.insert(digest, needed[before..].to_vec());
        Ok(path)
    }

    async fn extract(
        &self,
        what: &str,
        manifest: &Manifest,
        pull: &Pull,
        needed: &mut Vec<Digest>,
        visit: &RepositoryClient<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let unfit = |reason| Failure::Unfit { what: what.to_owned(), reason };
        let (config, layers) = manifest.config_and_layers().map_err(unfit)?;
        if layers.len() > MAX_LAYERS {
            return Err(unfit(format!("has more than {MAX_LAYERS} layers")));
        }
        let fetching = visit.blob(&config, MAX_MANIFEST_BYTES);
        let wanted = entry_point(what, &self.document(&config, pull, needed, fetching).await?)?;
        let limit = self.options.max_bytes;
        for layer in layers.iter().rev() {
            let path = self.content(layer, pull, needed, visit.blob(layer, limit)).await?;
            let wanted = wanted.clone();
            let found = spawn_blocking(move || find(File::open(path)?, &wanted, limit)).await;
            match found.ok_or_else(panicked)? {
                Ok(Found::File(bytes)) => return Ok(bytes),
                Ok(Found::Hidden) => break,
                Ok(Found::Nothing) => {}
                Err(error) => {
                    return Err(unfit(format!("has a layer that cannot be read: {error}")));
                }
            }
        }
        Err(unfit(format!("has no regular file at its entry point, /{}", wanted.display())))
    }
}
