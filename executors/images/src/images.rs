//! Fetches programs by reference and stores them as files on this node.

#[cfg(feature = "layers")]
mod container;

use crate::blobs::read_up_to;
use crate::keep::ContentCache;
use crate::locks::Locks;
use crate::registry::{MAX_MANIFEST_BYTES, Manifest, Part, Registries};
use crate::{Blobs, Digest, Failure, Platform, Reference, Remote};
use quorate_executor::{Pull, PullPolicy, is_plain_name};
use quorate_seams::{SharedClock, spawn_blocking};
use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Settings of [`Images`].
#[derive(Clone, Debug)]
pub struct ImageOptions {
    /// Directory for fetched content. Created with mode 0700 and used by nothing else.
    pub dir: PathBuf,
    /// The platform that the programs must be for.
    pub platform: Platform,
    /// Where to find `blob://sha256:…`; if `None`, such references are an error.
    pub blobs: Option<Arc<dyn Blobs>>,
    /// Maximum size of one program in bytes. 256 MiB by default.
    pub max_bytes: u64,
    /// Maximum size of unpinned content in bytes. Beyond it, the least recently used is deleted.
    /// 4 GiB by default.
    pub cache_bytes: u64,
    /// A PEM file with the certificate authorities to trust for registries, instead of the
    /// system's.
    pub authorities: Option<PathBuf>,
}

impl ImageOptions {
    /// Default settings for a platform, without blobs.
    #[must_use]
    pub fn new(dir: impl Into<PathBuf>, platform: Platform) -> Self {
        Self {
            dir: dir.into(),
            platform,
            blobs: None,
            max_bytes: 256 << 20,
            cache_bytes: 4 << 30,
            authorities: None,
        }
    }
}

/// Fetches programs to this node and caches them.
pub struct Images {
    options: ImageOptions,
    keep: Arc<ContentCache>,
    registries: Registries,
    /// Locks for the content that is being fetched, so that other callers wait for it.
    under_way: Locks,
    #[cfg(feature = "layers")]
    modules: container::Modules,
}

impl Images {
    /// Opens the cache in a directory, which is created if necessary.
    ///
    /// # Errors
    /// The directory cannot be used.
    pub fn open(options: ImageOptions, clock: SharedClock) -> io::Result<Self> {
        let keep = Arc::new(ContentCache::open(options.dir.clone(), options.cache_bytes)?);
        let registries = Registries::new(clock, options.authorities.clone());
        Ok(Self {
            options,
            keep,
            registries,
            under_way: Locks::default(),
            #[cfg(feature = "layers")]
            modules: container::Modules::default(),
        })
    }

    /// Returns the file that contains a program. Fetches it if necessary and if the pull policy
    /// permits it.
    ///
    /// # Errors
    /// There is no such program, or it cannot be fetched now.
    #[quorate_macros::boxed]
    pub async fn fetch(&self, reference: &Reference, pull: &Pull) -> Result<PathBuf, Failure> {
        self.resolve(reference, pull, &mut Vec::new()).await
    }

    /// Also collects the digests of the program and of the manifests that lead to it.
    async fn resolve(
        &self,
        reference: &Reference,
        pull: &Pull,
        needed: &mut Vec<Digest>,
    ) -> Result<PathBuf, Failure> {
        match reference {
            Reference::File(path) => file(path),
            Reference::Blob(digest) => {
                self.content(digest, pull, needed, self.of_blobs(digest)).await
            }
            Reference::Registry(remote) => self.of_registry(remote, pull, needed).await,
        }
    }

    /// Keeps what is cached of an image for the pod with this UID, across restarts and until [`Self::unpin`].
    pub async fn pin(&self, pod: &str, image: &str) {
        let Ok(reference @ (Reference::Blob(_) | Reference::Registry(_))) = image.parse() else {
            return;
        };
        let (mut needed, never) =
            (Vec::new(), Pull { policy: PullPolicy::Never, logins: Vec::new() });
        if is_plain_name(pod, 64) && self.resolve(&reference, &never, &mut needed).await.is_ok() {
            let (keep, pod) = (Arc::clone(&self.keep), pod.to_owned());
            spawn_blocking(move || keep.pin(&pod, &needed)).await;
        }
    }

    /// Releases all images of a pod.
    pub async fn unpin(&self, pod: &str) {
        if is_plain_name(pod, 64) {
            let (keep, pod) = (Arc::clone(&self.keep), pod.to_owned());
            spawn_blocking(move || keep.unpin(&pod)).await;
        }
    }

    /// Deletes the cached content that no pod has pinned.
    pub async fn remove_unused(&self) {
        let keep = Arc::clone(&self.keep);
        spawn_blocking(move || keep.remove_unused()).await;
    }

    /// Lists the cached content by reference (`blob://sha256:…`), with its sizes in bytes.
    pub async fn list(&self) -> BTreeMap<String, u64> {
        let keep = Arc::clone(&self.keep);
        let all = spawn_blocking(move || keep.list()).await.unwrap_or_default();
        let named = |(digest, bytes)| (Reference::Blob(digest).to_string(), bytes);
        all.into_iter().map(named).collect()
    }

    /// Returns content by digest: from the cache, or else from `fetching`.
    async fn content(
        &self,
        digest: &Digest,
        pull: &Pull,
        needed: &mut Vec<Digest>,
        fetching: impl Future<Output = Result<Vec<u8>, Failure>>,
    ) -> Result<PathBuf, Failure> {
        needed.push(*digest);
        let turn = self.under_way.get(*digest);
        let _turn = turn.lock().await;
        if let Some(path) = self.find(*digest).await {
            return Ok(path);
        }
        if pull.policy == PullPolicy::Never {
            return Err(Failure::Never);
        }
        let bytes = fetching.await?;
        let (keep, wanted, needed) = (Arc::clone(&self.keep), *digest, needed.clone());
        let kept = spawn_blocking(move || {
            let found = Digest::of(&bytes);
            if found != wanted {
                return Err(Failure::Damaged { what: wanted.to_string(), found });
            }
            keep.reserve(bytes.len() as u64, &needed);
            keep.put(&wanted, &bytes).map_err(Failure::io(format!("storing {wanted}")))
        });
        kept.await.unwrap_or_else(|| Err(panicked()))
    }

    async fn find(&self, digest: Digest) -> Option<PathBuf> {
        let keep = Arc::clone(&self.keep);
        spawn_blocking(move || keep.find(&digest)).await.flatten()
    }

    async fn of_blobs(&self, digest: &Digest) -> Result<Vec<u8>, Failure> {
        let none = "this node has no blobs; use file:///path or oci://host/name@sha256:<digest>";
        let blobs = self.options.blobs.as_ref().ok_or_else(|| Failure::Source(none.to_owned()))?;
        let read = blobs.read(digest, self.options.max_bytes).await;
        let read = read.map_err(Failure::io(format!("the blob {digest}")))?;
        read.ok_or_else(|| Failure::Missing(format!("the blob {digest}")))
    }

    async fn of_registry(
        &self,
        remote: &Remote,
        pull: &Pull,
        needed: &mut Vec<Digest>,
    ) -> Result<PathBuf, Failure> {
        let visit = self.registries.visit(remote, &pull.logins);
        let (what, mut digest) = (remote.to_string(), remote.digest);
        // First the index of all platforms, if there is one, then the manifest for ours.
        for _ in 0..2 {
            let bytes = self.document(&digest, pull, needed, visit.manifest(&digest)).await?;
            let manifest = Manifest::read(&what, &bytes)?;
            #[cfg(feature = "layers")]
            if self.options.platform == Platform::wasm() && manifest.is_container() {
                let module = self.of_container(&what, (digest, &manifest), pull, needed, &visit);
                return Box::pin(module).await;
            }
            match manifest.part(&what, &self.options.platform)? {
                Part::Manifest(next) => digest = next,
                Part::Program(program) => {
                    let fetching = visit.blob(&program, self.options.max_bytes);
                    return self.content(&program, pull, needed, fetching).await;
                }
            }
        }
        let reason = "is a nested index; name the artefact itself".to_owned();
        Err(Failure::Unfit { what, reason })
    }

    /// Reads a manifest or a configuration, as [`Self::content`] finds it.
    async fn document(
        &self,
        digest: &Digest,
        pull: &Pull,
        needed: &mut Vec<Digest>,
        fetching: impl Future<Output = Result<Vec<u8>, Failure>>,
    ) -> Result<Vec<u8>, Failure> {
        let path = self.content(digest, pull, needed, fetching).await?;
        let read = spawn_blocking(move || read_up_to(&path, MAX_MANIFEST_BYTES)).await;
        read.ok_or_else(panicked)?.map_err(Failure::io(format!("reading {digest}")))
    }
}

impl fmt::Debug for Images {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Images").field("options", &self.options).finish_non_exhaustive()
    }
}

/// A file of this node, in place.
fn file(path: &Path) -> Result<PathBuf, Failure> {
    let what = path.display().to_string();
    match path.metadata() {
        Ok(meta) if meta.is_file() => Ok(path.to_owned()),
        Ok(_) => Err(Failure::Unfit { what, reason: "is not a file; name the program".to_owned() }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(Failure::Missing(what)),
        Err(source) => Err(Failure::Io { what, source }),
    }
}

pub(crate) fn panicked() -> Failure {
    Failure::io("storing the image")(io::Error::other("a call panicked"))
}
