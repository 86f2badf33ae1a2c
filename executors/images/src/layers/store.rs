//! The images of a node, by their names.

use super::archives::{Archives, Search};
use super::collect::Collector;
use super::documents::{ImageConfig, digest, unfit};
use super::import::{BlobLocks, Import, blocking};
use super::name::Name;
use super::source::{Resolved, Source};
use crate::locks::Locks;
use crate::registry::Registries;
use crate::{Digest, Failure};
use quorate_executor::{Pull, PullPolicy, record};
use quorate_seams::SharedClock;
use quorate_seams::disk::{OsDisk, replace};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// As in container engines.
const MAX_LAYERS: usize = 128;

/// Where images come from.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ImageSources {
    /// A directory of archives from `docker save` or in the OCI layout, plain or compressed with gzip
    /// or zstd. It is searched first.
    pub archives: Option<PathBuf>,
    /// The server to ask before a registry, as `[http://]host[:port][/path]`, by that registry's host.
    /// A registry that is its own mirror with `http://` is asked without TLS, and gets its logins in clear text.
    pub mirrors: BTreeMap<String, String>,
    /// Whether a registry that has a mirror is not asked even if the mirror fails.
    pub mirrors_only: bool,
    /// Whether no registry is ever asked.
    pub offline: bool,
    /// A PEM file with the certificate authorities for registries, instead of the machine's.
    pub authorities: Option<PathBuf>,
}

/// An image on this node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Image {
    /// How it wants to be run.
    pub config: ImageConfig,
    /// The digest of its configuration.
    #[serde(default)]
    pub id: String,
    pub(super) name: String,
    /// Their chain IDs, the lowest first.
    pub(super) layers: Vec<String>,
    /// Tells whether its source has changed: the version of its archive, or the digest that its tag had.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    version: Option<String>,
}

/// Unpacked images, which share their layers.
#[derive(Debug)]
pub struct LayerStore {
    collector: Arc<Collector>,
    archives: Arc<Archives>,
    /// `None` if the node is offline.
    registries: Option<Registries>,
    /// One for each image that is being pulled.
    names: Locks,
    blobs: BlobLocks,
}

impl LayerStore {
    /// Opens a directory that nothing else uses, and removes layers that were only partly unpacked.
    ///
    /// # Errors
    /// The directory cannot be used.
    pub fn open(dir: &Path, sources: ImageSources, clock: SharedClock) -> io::Result<Self> {
        let ImageSources { archives, mirrors, mirrors_only, offline, authorities } = sources;
        let collector = Arc::new(Collector::open(OsDisk::private_dir(dir)?, clock.clone())?);
        let archives = Arc::new(Archives::new(archives, collector.dir.join("tmp")));
        let registries = (!offline)
            .then(|| Registries::new(clock, authorities).with_mirrors(mirrors, mirrors_only));
        Ok(Self {
            collector,
            archives,
            registries,
            names: Locks::default(),
            blobs: Locks::default(),
        })
    }

    /// Fetches and unpacks an image, as far as the pull policy asks for that.
    ///
    /// # Errors
    /// It does not exist, is refused, or cannot be fetched now.
    #[quorate_macros::boxed]
    pub async fn pull(&self, image: &str, how: &Pull) -> Result<Image, Failure> {
        let name = Name::parse(image)?;
        let turn = self.names.get(key(&name));
        let _turn = turn.lock().await;
        let present = self.find(&name);
        let _lease = present.as_ref().map(|it| self.collector.lease(self.collector.places(it)));
        let (archives, collector) = (Arc::clone(&self.archives), Arc::clone(&self.collector));
        let (wanted, version) = (name.clone(), present.as_ref().and_then(|it| it.version.clone()));
        let search =
            move || archives.find(&wanted, version.as_deref(), &|bytes| collector.make_room(bytes));
        let image = match blocking(search).await? {
            Search::Unchanged => present.ok_or_else(|| Failure::Missing(name.to_string()))?,
            Search::Found { archive, root, version } => {
                let source = Source::Archive(archive);
                self.import(&name, &source, source.resolve(root).await?, version).await?
            }
            Search::Missing(unreadable) => {
                self.of_registry(&name, how, present).await.map_err(|it| unreadable.explain(it))?
            }
        };
        self.collector.await_pin(&image);
        Ok(image)
    }

    /// Does what [`Executor::check_access`](quorate_executor::Executor::check_access) asks for. The images of archives
    /// are for all pods.
    ///
    /// # Errors
    /// The registry refuses the logins or cannot be reached, or must not be asked.
    #[quorate_macros::boxed]
    pub async fn check_access(&self, image: &str, how: &Pull) -> Result<(), Failure> {
        let name = Name::parse(image)?;
        let version = self.find(&name).and_then(|it| it.version);
        let known: Option<Digest> = version.as_ref().and_then(|it| it.parse().ok());
        let archives = Arc::clone(&self.archives);
        let collector = Arc::clone(&self.collector);
        let wanted = name.clone();
        let search =
            move || archives.find(&wanted, version.as_deref(), &|bytes| collector.make_room(bytes));
        let is_archived = !matches!(blocking(search).await?, Search::Missing(_));
        if is_archived {
            return Ok(());
        }
        if how.policy == PullPolicy::Never {
            return Err(Failure::Never);
        }
        let Some(registries) = &self.registries else {
            return Err(unfit("it", "is in no archive, and this node asks no registry"));
        };
        let client = registries.visit(&name.remote, &how.logins);
        match &name.tag {
            Some(tag) => client.tag(tag, known).await.map(drop),
            None => client.manifest(&name.remote.digest).await.map(drop),
        }
    }

    async fn of_registry(
        &self,
        name: &Name,
        how: &Pull,
        present: Option<Image>,
    ) -> Result<Image, Failure> {
        let may_have_moved = how.policy == PullPolicy::Always && name.tag.is_some();
        let client = match (&present, &self.registries) {
            (Some(image), _) if !may_have_moved => return Ok(image.clone()),
            _ if how.policy == PullPolicy::Never => return Err(Failure::Never),
            (_, None) => {
                return Err(unfit("it", "is in no archive, and this node asks no registry"));
            }
            (_, Some(registries)) => registries.visit(&name.remote, &how.logins),
        };
        let known = present.as_ref().and_then(|it| it.version.as_ref()?.parse().ok());
        let manifest = match &name.tag {
            Some(tag) => client.tag(tag, known).await?,
            None => Some(client.manifest(&name.remote.digest).await?),
        };
        let Some(manifest) = manifest else {
            return present.ok_or_else(|| Failure::Missing(name.to_string()));
        };
        let (source, version) = (Source::Registry(client), Digest::of(&manifest).to_string());
        self.import(name, &source, source.search(manifest).await?, version).await
    }

    async fn import(
        &self,
        name: &Name,
        source: &Source<'_>,
        (found, links): Resolved,
        version: String,
    ) -> Result<Image, Failure> {
        let ids =
            found.rootfs.diff_ids.iter().map(|id| digest(id)).collect::<Result<Vec<_>, _>>()?;
        if ids.len() != links.len() || !(1..=MAX_LAYERS).contains(&ids.len()) {
            return Err(unfit(
                "it",
                format!("must have 1 to {MAX_LAYERS} layers, each with a diff ID"),
            ));
        }
        let (config, layers) = (found.config.unwrap_or_default(), chain_ids(&ids));
        let image = Image {
            config,
            id: found.digest,
            name: name.to_string(),
            layers,
            version: Some(version),
        };
        let (collector, blobs, registry) = (&self.collector, &self.blobs, &*name.remote.registry);
        let places = &collector.lease(collector.places(&image));
        Import { collector, blobs, source, registry, places, links: &links, diff_ids: &ids }
            .run()
            .await?;
        let (path, failed) = (self.record(name), || Failure::io("recording the image"));
        let bytes = record::encode(&image).map_err(failed())?;
        blocking(move || replace(&OsDisk, &path, &bytes).map_err(failed())).await?;
        // Before the lease ends.
        collector.await_pin(&image);
        Ok(image)
    }

    /// An image, if it is on this node.
    #[must_use]
    pub fn get(&self, image: &str) -> Option<Image> {
        self.find(&Name::parse(image).ok()?)
    }

    /// The directories of an image's layers, the topmost first, and each only once.
    #[must_use]
    pub fn layers(&self, image: &Image) -> Vec<PathBuf> {
        let mut seen = HashSet::new();
        self.collector
            .places(image)
            .into_iter()
            .rev()
            .filter(|it| seen.insert(it.clone()))
            .collect()
    }

    /// Keeps the layers of an image from being deleted until the result is dropped.
    #[must_use]
    pub fn lease(&self, image: &Image) -> impl Sized + Send + use<> {
        self.collector.lease(self.collector.places(image))
    }

    /// Keeps an image for the pod with this UID, across restarts and until [`Self::unpin`]. Blocks.
    ///
    /// # Errors
    /// The image has been collected meanwhile, or the disk fails.
    pub fn pin(&self, pod: &str, image: &Image) -> io::Result<()> {
        self.collector.pin(pod, image)
    }

    /// Releases all images of a pod. Blocks.
    ///
    /// # Errors
    /// The disk fails.
    pub fn unpin(&self, pod: &str) -> io::Result<()> {
        self.collector.unpin(pod)
    }

    /// Deletes the layers that no pod and no pull needs. Blocks.
    ///
    /// # Errors
    /// The disk fails.
    pub fn remove_unused(&self) -> io::Result<()> {
        self.collector.remove_unused()
    }

    /// Deletes such layers until this many bytes are freed: first those of no image, then those of the
    /// least recently used ones. What was pulled or used in the last two minutes stays. Blocks.
    ///
    /// # Errors
    /// The disk fails.
    pub fn free(&self, bytes: u64) -> io::Result<()> {
        self.collector.free(bytes)
    }

    fn record(&self, name: &Name) -> PathBuf {
        self.collector.dir.join("names").join(key(name).hex())
    }

    fn find(&self, name: &Name) -> Option<Image> {
        self.collector.read(&self.record(name))
    }
}

fn key(name: &Name) -> Digest {
    Digest::of(name.to_string().as_bytes())
}

/// The names of layers with these diff IDs. What a layer unpacks to depends on those below it.
fn chain_ids(ids: &[Digest]) -> Vec<String> {
    let chain = |below: &mut Option<Digest>, id: &Digest| {
        let own = below.map_or(*id, |below| Digest::of(format!("{below} {id}").as_bytes()));
        Some(below.insert(own).hex())
    };
    ids.iter().scan(None, chain).collect()
}
