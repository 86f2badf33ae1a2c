//! Reads an image's documents and blobs from a registry or an archive.

use super::archive::{Archive, Root};
use super::documents::{Configuration, Link, Listing, digest, parse, unfit, verify};
use crate::registry::{MAX_MANIFEST_BYTES, Manifest, Part, RepositoryClient};
use crate::{Digest, Failure, Platform};
use std::fs::File;
use std::io::{Read, Seek, Take};
use std::path::Path;

/// An index of an archive, one of platforms, and the manifest.
const MAX_DEPTH: usize = 3;

pub(super) enum Source<'a> {
    Archive(Archive),
    Registry(RepositoryClient<'a>),
}

impl Source<'_> {
    /// The configuration and the layers for this machine.
    pub(super) async fn resolve(
        &mut self,
        root: Root,
    ) -> Result<(Configuration, Vec<Link>), Failure> {
        let (config, layers) = match root {
            Root::Manifest(reference) => self.manifest(reference).await?,
            Root::Saved(saved) => {
                let link = |digest| Link { digest, ..Link::default() };
                (saved.config, saved.layers.into_iter().map(link).collect())
            }
        };
        let bytes = self.document("blobs", &config).await?;
        let digest = Digest::of(&bytes).to_string();
        Ok((Configuration { digest, ..parse("its configuration", &bytes)? }, layers))
    }

    async fn manifest(&mut self, mut reference: String) -> Result<(String, Vec<Link>), Failure> {
        for _ in 0..MAX_DEPTH {
            let bytes = self.document("manifests", &reference).await?;
            let listing: Listing = parse("its manifest", &bytes)?;
            if listing.manifests.is_empty() {
                let config = listing.config.ok_or_else(|| unfit("it", "is no container image"))?;
                return Ok((digest(&config.digest)?.to_string(), listing.layers));
            }
            let (Part::Manifest(next) | Part::Program(next)) =
                Manifest::read("it", &bytes)?.part("it", &Platform::host())?;
            reference = next.to_string();
        }
        Err(unfit("it", "has too many nested indexes"))
    }

    async fn document(&mut self, sort: &str, reference: &str) -> Result<Vec<u8>, Failure> {
        let bytes = match self {
            Self::Archive(archive) => archive.read(reference)?,
            Self::Registry(client) => {
                client.fetch(sort, reference, MAX_MANIFEST_BYTES, None).await?
            }
        };
        if let Ok(wanted) = reference.parse() {
            verify(wanted, Digest::of(&bytes))?;
        }
        Ok(bytes)
    }

    /// A layer that is not verified yet. A download lies in `scratch`, without a name.
    pub(super) async fn layer(
        &mut self,
        link: &Link,
        scratch: &Path,
    ) -> Result<Take<File>, Failure> {
        match self {
            Self::Archive(archive) => archive.member(&link.digest),
            Self::Registry(client) => {
                let (name, failed) =
                    (digest(&link.digest)?.to_string(), || Failure::io("storing a layer"));
                let mut file = tempfile::tempfile_in(scratch).map_err(failed())?;
                // The limit also applies to the text of an error.
                client
                    .fetch("blobs", &name, link.size.max(MAX_MANIFEST_BYTES), Some(&file))
                    .await?;
                let size = file.stream_position().map_err(failed())?;
                file.rewind().map_err(failed())?;
                Ok(file.take(size))
            }
        }
    }
}
