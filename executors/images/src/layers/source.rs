//! Reads an image's documents from a registry or an archive, and finds those for this machine.

use super::archive::{Archive, Root};
use super::documents::{Configuration, Link, Listing, digest, parse, unfit, verify};
use crate::registry::{MAX_MANIFEST_BYTES, Manifest, RepositoryClient};
use crate::{Digest, Failure, Platform};

/// How many indexes and manifests are read for one image.
const MAX_MANIFESTS: usize = 32;

/// The configuration and the layers of an image.
pub(super) type Resolved = (Configuration, Vec<Link>);

pub(super) enum Source<'a> {
    Archive(Archive),
    Registry(RepositoryClient<'a>),
}

impl Source<'_> {
    pub(super) async fn resolve(&self, root: Root) -> Result<Resolved, Failure> {
        match root {
            Root::Manifest(name) => self.search(self.manifest(digest(&name)?).await?).await,
            Root::Saved(saved) => {
                let found = self.configuration(&saved.config).await?;
                check_platform(&found)?;
                let link = |digest| Link { digest, ..Link::default() };
                Ok((found, saved.layers.into_iter().map(link).collect()))
            }
        }
    }

    /// Starts at a manifest or an index. Where an index names no platforms, configurations decide.
    pub(super) async fn search(&self, mut bytes: Vec<u8>) -> Result<Resolved, Failure> {
        let (mut pending, mut first_failure) = (Vec::new(), None);
        for _ in 0..MAX_MANIFESTS {
            match self.examine(&bytes, &mut pending).await {
                Ok(Some(found)) => return Ok(found),
                Ok(None) => {}
                Err(failure @ Failure::Unfit { .. }) => _ = first_failure.get_or_insert(failure),
                Err(failure) => return Err(failure),
            }
            // An archive may have only some of the manifests that its index lists.
            while let (Self::Archive(archive), [_, .., next]) = (self, &pending[..])
                && archive.member(&next.to_string()).is_err()
            {
                pending.pop();
            }
            let Some(next) = pending.pop() else { break };
            bytes = self.manifest(next).await?;
        }
        Err(first_failure.unwrap_or_else(|| unfit("it", "has too many nested indexes")))
    }

    /// Returns the image of a manifest, or pushes the entries of an index, the best last.
    async fn examine(
        &self,
        bytes: &[u8],
        pending: &mut Vec<Digest>,
    ) -> Result<Option<Resolved>, Failure> {
        let listing: Listing = parse("its manifest", bytes)?;
        if listing.schema_version == 1 {
            return Err(unfit(
                "it",
                "has a manifest of schema 1; push it again with a current tool",
            ));
        }
        if !listing.manifests.is_empty() {
            let entries = Manifest::read("it", bytes)?.candidates("it", &Platform::host())?;
            pending.extend(entries.into_iter().rev());
            return Ok(None);
        }
        let config = listing.config.ok_or_else(|| unfit("it", "is no container image"))?;
        let found = self.configuration(&digest(&config.digest)?.to_string()).await?;
        check_platform(&found)?;
        Ok(Some((found, listing.layers)))
    }

    async fn manifest(&self, digest: Digest) -> Result<Vec<u8>, Failure> {
        match self {
            Self::Archive(archive) => read(archive, &digest.to_string()),
            Self::Registry(client) => client.manifest(&digest).await,
        }
    }

    async fn configuration(&self, name: &str) -> Result<Configuration, Failure> {
        let bytes = match self {
            Self::Archive(archive) => read(archive, name)?,
            Self::Registry(client) => client.blob(&digest(name)?, MAX_MANIFEST_BYTES).await?,
        };
        let digest = Digest::of(&bytes).to_string();
        Ok(Configuration { digest, ..parse("its configuration", &bytes)? })
    }
}

/// A member, which is verified if its name is a digest.
fn read(archive: &Archive, name: &str) -> Result<Vec<u8>, Failure> {
    let bytes = archive.read(name)?;
    if let Ok(wanted) = name.parse() {
        verify(wanted, Digest::of(&bytes))?;
    }
    Ok(bytes)
}

/// Variants only choose among the entries of an index.
fn check_platform(Configuration { os, architecture, .. }: &Configuration) -> Result<(), Failure> {
    let host = Platform::host();
    if architecture.is_empty() || host.rank(os, architecture, "").is_some() {
        return Ok(());
    }
    Err(unfit("it", format!("is for {os}/{architecture}, but this node is {host}")))
}
