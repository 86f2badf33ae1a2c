//! Gets the files of an image out of the engine.
//!
//! They come from the image's own layers: the export of a container would also have what the engine adds to each, such
//! as `/.dockerenv` and an empty `/etc/hosts`.

use crate::calls::engine_error;
use crate::executor::Shared;
use futures::TryStreamExt;
use quorate_executor::Error;
use quorate_images::layers::unpack_saved;
use quorate_seams::{OsDisk, spawn_blocking};
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

impl Shared {
    /// Fills a directory from the image with this ID. `image` is its name, for messages.
    pub(crate) async fn copy_image(&self, image: &str, id: &str, dir: &Path) -> Result<(), Error> {
        let what = format!("saving image {image}");
        let panicked = || io::Error::other("a call panicked");
        let archive = dir.with_extension("tar");
        let file = OsDisk::create_private(&archive).map_err(|error| Error::io(&what, error))?;
        let file = Arc::new(file);
        let mut pieces = self.calls.engine.save(id);
        loop {
            // An engine may write the whole archive to its own disk before it sends any of it.
            let next = self.calls.ask_for(self.options.pull_timeout, pieces.try_next()).await;
            let Some(piece) = next.map_err(|fault| engine_error(&what, &fault))? else { break };
            let file = Arc::clone(&file);
            let written = spawn_blocking(move || (&*file).write_all(&piece)).await;
            written.unwrap_or_else(|| Err(panicked())).map_err(|error| Error::io(&what, error))?;
        }
        let dir = dir.to_owned();
        let unpacked = spawn_blocking(move || unpack_saved(&archive, &dir)).await;
        let unpacked = unpacked.ok_or_else(|| Error::io(&what, panicked()))?;
        unpacked.map_err(|failure| failure.of_image(image))
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::support::Node;
    use quorate_executor::tar::of_program;
    use quorate_executor::{Executor, Pull};
    use std::fs;

    fn tar(files: &[(&str, &[u8])]) -> Vec<u8> {
        let end = [0_u8; 1024];
        let mut archive = Vec::new();
        for (name, content) in files {
            let single = of_program(name, content).unwrap();
            archive.extend_from_slice(single.strip_suffix(&end[..]).unwrap());
        }
        archive.extend(end);
        archive
    }

    #[tokio::test]
    async fn a_volume_has_the_merged_layers_of_its_image_and_nothing_else() {
        let node = Node::new().await;
        let lower = tar(&[("gone", b""), ("model", b"old")]);
        let upper = tar(&[(".wh.gone", b""), ("model", b"new")]);
        let manifest = br#"[{"Layers": ["blobs/b", "blobs/a"]}]"#;
        node.engine.world().saved =
            tar(&[("blobs/a", &upper), ("blobs/b", &lower), ("manifest.json", manifest)]);
        let dir = node.dir.path().join("files");
        fs::create_dir(&dir).unwrap();
        assert!(node.executor.pull_volume("missing:1", &Pull::default()).await.is_err());
        let digest = node.executor.pull_volume("probe:1", &Pull::default()).await.unwrap();
        node.executor.copy_volume("probe:1", &digest, &dir).await.unwrap();
        assert_eq!(fs::read_to_string(dir.join("model")).unwrap(), "new");
        assert_eq!(dir.read_dir().unwrap().count(), 1);
    }
}
