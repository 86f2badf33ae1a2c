//! Fetches programs by reference and stores them as files on this node.

mod access;
mod resolve;
mod tags;
mod transfer;
mod volume;

use crate::artifact::{Files, Location, Trees};
use crate::blobs::{digest_up_to, read_up_to};
use crate::content_cache::ContentCache;
use crate::layers::{Name, blocking};
use crate::locks::Locks;
use crate::registry::{MAX_MANIFEST_BYTES, Registries};
use crate::{Artifact, Blobs, Digest, Failure, Platform, Program, Reference};
use quorate_executor::{Pull, PullPolicy, is_plain_name};
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, spawn_blocking};
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use transfer::Content;

/// Beyond this many programs in trees, their digests are computed again.
const MAX_REMEMBERED: usize = 1024;
/// The default of [`ImageOptions::max_bytes`].
const NO_LIMIT: u64 = u64::MAX;
/// The largest program that is taken from a tree. A sparse file takes no room, but reading it takes time.
const MAX_PROGRAM_BYTES: u64 = 2 << 30;

/// Settings of [`Images`].
#[derive(Clone, Debug)]
pub struct ImageOptions {
    /// Directory for fetched content. Created with mode 0700 and used by nothing else.
    pub dir: PathBuf,
    /// The platform that the programs must be for.
    pub platform: Platform,
    /// Where to find `blob://sha256:…`; if `None`, such references are an error.
    pub blobs: Option<Arc<dyn Blobs>>,
    /// Maximum size of one download in bytes. An artifact may unpack to eight times as much. By default,
    /// which is `u64::MAX`, only the free space of the disk limits both, and a blob has at most 256 MiB.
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
            max_bytes: NO_LIMIT,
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
    trees: Arc<Trees>,
    /// The digests of programs in trees, by their paths.
    digests: Mutex<HashMap<PathBuf, Digest>>,
}

impl Images {
    /// Opens the cache in a directory, which is created if necessary.
    ///
    /// # Errors
    /// The directory cannot be used.
    pub fn open(options: ImageOptions, clock: SharedClock) -> io::Result<Self> {
        let keep = Arc::new(ContentCache::open(options.dir.clone(), options.cache_bytes)?);
        let registries = Registries::new(clock, options.authorities.clone());
        let trees = Arc::new(Trees::open(&options, Arc::clone(&keep))?);
        Ok(Self {
            options,
            keep,
            registries,
            under_way: Locks::default(),
            trees,
            digests: Mutex::default(),
        })
    }

    /// Returns the file that contains a program. Fetches it if necessary and if the pull policy
    /// permits it.
    ///
    /// # Errors
    /// There is no such program, or it cannot be fetched now.
    #[quorate_macros::boxed]
    pub async fn fetch(&self, reference: &Reference, pull: &Pull) -> Result<PathBuf, Failure> {
        match reference {
            Reference::File(path) => file(path),
            Reference::Blob(digest) => {
                let path = self.content(digest, pull, &mut Vec::new(), self.of_blobs(digest)).await;
                path.map_err(Failure::with_size_advice)
            }
            Reference::Registry(remote) => {
                let location = Location::Registry(Name { remote: remote.clone(), tag: None });
                let mut artifact = self.resolve(&location, pull).await?;
                let program = artifact.default_program()?;
                Ok(self.keep.path(&self.extract(&mut artifact, &program).await?))
            }
        }
    }

    /// Returns the files of an image that is in a registry, at a URL or among the blobs. Fetches and unpacks them as
    /// far as the pull policy asks for that.
    ///
    /// # Errors
    /// The name is malformed, there is no such artifact, it is refused, or it cannot be fetched now.
    #[quorate_macros::boxed]
    pub async fn artifact(&self, image: &str, pull: &Pull) -> Result<Artifact, Failure> {
        self.resolve(&image.parse()?, pull).await
    }

    /// Makes a program of an artifact available on this node as the blob with the returned digest. That blob is
    /// pinned with the artifact.
    ///
    /// # Errors
    /// The program is too large, or the disk fails.
    #[quorate_macros::boxed]
    pub async fn extract(
        &self,
        artifact: &mut Artifact,
        program: &Program,
    ) -> Result<Digest, Failure> {
        if let Files::Single { digest, .. } = &artifact.files {
            return Ok(*digest);
        }
        let path = artifact.locate(&program.path);
        let known = self.digests.lock().get(&path).copied();
        if let Some(digest) = known
            && self.find(digest).await.is_some()
        {
            artifact.needed.push(digest);
            return Ok(digest);
        }
        let source = path.clone();
        let limit = self.limit_or(MAX_PROGRAM_BYTES);
        let failed = Failure::io(program.name.clone());
        let digest = blocking(move || {
            digest_up_to(&source, limit).map_err(failed).map_err(Failure::with_size_advice)
        })
        .await?;
        let copying = self.of_tree(path.clone(), artifact.needed.clone());
        self.content(&digest, &Pull::default(), &mut artifact.needed, copying).await?;
        let mut digests = self.digests.lock();
        if digests.len() >= MAX_REMEMBERED {
            digests.clear();
        }
        digests.insert(path, digest);
        Ok(digest)
    }

    /// Keeps what is cached of an image for the pod with this UID, across restarts and until [`Self::unpin`].
    pub async fn pin(&self, pod: &str, image: &str) {
        let never = Pull { policy: PullPolicy::Never, logins: Vec::new() };
        if let Ok(artifact) = self.artifact(image, &never).await {
            self.pin_artifact(pod, &artifact).await;
        }
    }

    /// Like [`Self::pin`] for exactly these files, even if their tag has moved since.
    pub async fn pin_artifact(&self, pod: &str, artifact: &Artifact) {
        if is_plain_name(pod, 64) {
            let keep = Arc::clone(&self.keep);
            let pod = pod.to_owned();
            let needed = artifact.needed.clone();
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
        let trees = Arc::clone(&self.trees);
        let dir = self.options.dir.clone();
        spawn_blocking(move || {
            keep.remove_unused();
            trees.remove_unused(0);
            tags::remove_dangling(&dir, &keep);
        })
        .await;
    }

    /// Lists the cached content by reference (`blob://sha256:…`), with its sizes in bytes.
    pub async fn list(&self) -> BTreeMap<String, u64> {
        let keep = Arc::clone(&self.keep);
        let all = spawn_blocking(move || keep.list()).await.unwrap_or_default();
        let named = |(digest, bytes)| (Reference::Blob(digest).to_string(), bytes);
        all.into_iter().map(named).collect()
    }

    /// Returns content by digest: from the cache, or else from `fetching`.
    async fn content<C: Into<Content>>(
        &self,
        digest: &Digest,
        pull: &Pull,
        needed: &mut Vec<Digest>,
        fetching: impl Future<Output = Result<C, Failure>>,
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
        let content: Content = fetching.await?.into();
        let keep = Arc::clone(&self.keep);
        let wanted = *digest;
        let needed = needed.clone();
        blocking(move || {
            let file = match content {
                Content::File(file) => Ok(file),
                Content::Bytes(bytes) => {
                    let found = Digest::of(&bytes);
                    if found != wanted {
                        return Err(Failure::Damaged { what: wanted.to_string(), found });
                    }
                    keep.reserve(bytes.len() as u64, &needed);
                    keep.new_file().and_then(|mut file| file.write_all(&bytes).map(|()| file))
                }
            };
            let kept = file.and_then(|file| keep.put(&wanted, file, &needed));
            kept.map_err(Failure::io(format!("storing {wanted}")))
        })
        .await
    }

    async fn find(&self, digest: Digest) -> Option<PathBuf> {
        let keep = Arc::clone(&self.keep);
        spawn_blocking(move || keep.find(&digest)).await.flatten()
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
