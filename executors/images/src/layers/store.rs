//! The images of a node: pulls, pins and collection.

use super::archive::{Archive, Root};
use super::documents::{ImageConfig, Link, digest, unfit};
use super::name::Name;
use super::source::Source;
use super::unpack::unpack;
use crate::registry::Registries;
use crate::{Digest, Failure, Platform, Remote};
use quorate_executor::{Pull, PullPolicy, is_plain_name, record, remove_tree};
use quorate_seams::disk::{OsDisk, replace};
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, spawn_blocking};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

/// As in container engines.
const MAX_LAYERS: usize = 128;

/// Where images come from.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ImageSources {
    /// A directory of `*.tar` files from `docker save` or in the OCI layout. It is searched first.
    pub archives: Option<PathBuf>,
    /// The host to ask instead of a registry, by that registry's host, such as `docker.io`.
    pub mirrors: BTreeMap<String, String>,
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
    name: String,
    layers: Vec<String>,
}

/// Unpacked images, which share their layers.
#[derive(Debug)]
pub struct LayerStore {
    dir: PathBuf,
    sources: ImageSources,
    registries: Registries,
    /// One for each image that is being pulled, by its name. Layers have none, so that a registry that
    /// stalls holds up only its own images.
    turns: Mutex<HashMap<String, Weak<tokio::sync::Mutex<()>>>>,
    /// The images that are being unpacked. Pinning and collecting exclude each other with this lock.
    unfinished: Mutex<Vec<Weak<Image>>>,
}

impl LayerStore {
    /// Opens a directory that nothing else uses, and removes the remains of interrupted pulls.
    ///
    /// # Errors
    /// The directory cannot be used.
    pub fn open(dir: &Path, sources: ImageSources, clock: SharedClock) -> io::Result<Self> {
        let dir = OsDisk::private_dir(dir)?;
        for name in ["layers", "names", "pins", "tmp"] {
            fs::create_dir_all(dir.join(name))?;
        }
        list(&dir.join("tmp"))?.iter().try_for_each(|path| remove_tree(path))?;
        let registries = Registries::new(clock, sources.authorities.clone());
        Ok(Self { dir, sources, registries, turns: Mutex::default(), unfinished: Mutex::default() })
    }

    /// Fetches and unpacks an image, as far as the pull policy asks for that.
    ///
    /// # Errors
    /// It does not exist, is refused, or cannot be fetched now.
    #[quorate_macros::boxed]
    pub async fn pull(&self, image: &str, how: &Pull) -> Result<Image, Failure> {
        let name = Name::parse(image)?;
        let turn = self.turn(&name);
        let _turn = turn.lock().await;
        let may_have_moved = how.policy == PullPolicy::Always && name.tag.is_some();
        if let Some(found) = self.find(&name).filter(|_| !may_have_moved) {
            return Ok(found);
        }
        let (dir, wanted) = (self.sources.archives.clone(), name.clone());
        let archived = spawn_blocking(move || Archive::find(&dir?, &wanted)).await.flatten();
        let host = self.sources.mirrors.get(&name.remote.registry).unwrap_or(&name.remote.registry);
        let remote = Remote { registry: host.clone(), ..name.remote.clone() };
        let (source, root) = match archived {
            Some((archive, root)) => (Source::Archive(archive), root),
            None if how.policy == PullPolicy::Never => return Err(Failure::Never),
            None if self.sources.offline => {
                return Err(unfit("it", "is in no archive, and this node asks no registry"));
            }
            None => {
                let reference = name.tag.clone().unwrap_or_else(|| remote.digest.to_string());
                (
                    Source::Registry(self.registries.visit(&remote, &how.logins)),
                    Root::Manifest(reference),
                )
            }
        };
        self.import(&name, source, root).await
    }

    async fn import(
        &self,
        name: &Name,
        mut source: Source<'_>,
        root: Root,
    ) -> Result<Image, Failure> {
        let (found, links) = source.resolve(root).await?;
        let (os, architecture, host) = (&found.os, &found.architecture, Platform::host());
        if !host.fits(os, architecture) {
            return Err(unfit(
                "it",
                format!("is for {os}/{architecture}, but this node is {host}"),
            ));
        }
        let ids =
            found.rootfs.diff_ids.iter().map(|id| digest(id)).collect::<Result<Vec<_>, _>>()?;
        if ids.len() != links.len() || !(1..=MAX_LAYERS).contains(&ids.len()) {
            return Err(unfit(
                "it",
                format!("must have 1 to {MAX_LAYERS} layers, each with a diff ID"),
            ));
        }
        let (config, layers) = (found.config.unwrap_or_default(), chain_ids(&ids));
        let image = Arc::new(Image { config, id: found.digest, name: name.to_string(), layers });
        self.unfinished.lock().retain(|image| image.strong_count() > 0);
        self.unfinished.lock().push(Arc::downgrade(&image));
        let mut stack = Vec::new();
        for ((link, id), name) in links.iter().zip(ids).zip(&image.layers) {
            stack.insert(0, self.dir.join("layers").join(name));
            self.add_layer(&mut source, link, id, stack.clone()).await?;
        }
        let (path, failed) = (self.record(name), || Failure::io("recording the image"));
        let bytes = record::encode(&*image).map_err(failed())?;
        blocking(move || replace(&OsDisk, &path, &bytes).map_err(failed())).await?;
        Ok(Image::clone(&image))
    }

    /// `stack` has its place, and then the layers below it.
    async fn add_layer(
        &self,
        source: &mut Source<'_>,
        link: &Link,
        id: Digest,
        mut stack: Vec<PathBuf>,
    ) -> Result<(), Failure> {
        let (place, scratch) = (stack.remove(0), self.dir.join("tmp"));
        if place.exists() {
            return Ok(());
        }
        let blob = source.layer(link, &scratch).await?;
        let (digest, failed) = (link.digest.parse().ok(), || Failure::io("storing a layer"));
        blocking(move || {
            let dir = tempfile::tempdir_in(scratch).map_err(failed())?.keep();
            let done = unpack(blob, digest, id, &dir, stack)
                .and_then(|()| publish(&dir, &place).map_err(failed()));
            // Otherwise the next start removes it.
            let _ = remove_tree(&dir);
            done
        })
        .await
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
        let distinct = image.layers.iter().rev().filter(|layer| seen.insert(*layer));
        distinct.map(|layer| self.dir.join("layers").join(layer)).collect()
    }

    /// Keeps an image for the pod with this UID, across restarts and until [`Self::unpin`]. Blocks.
    ///
    /// # Errors
    /// The image has been collected meanwhile, or the disk fails.
    pub fn pin(&self, pod: &str, image: &Image) -> io::Result<()> {
        let (dir, _lock) = (self.pins(pod)?, self.unfinished.lock());
        fs::create_dir_all(&dir)?;
        image.layers.iter().try_for_each(|layer| {
            fs::metadata(self.dir.join("layers").join(layer))?;
            fs::write(dir.join(layer), "")
        })
    }

    /// Releases all images of a pod. Blocks.
    ///
    /// # Errors
    /// The disk fails.
    pub fn unpin(&self, pod: &str) -> io::Result<()> {
        let (dir, _lock) = (self.pins(pod)?, self.unfinished.lock());
        remove_tree(&dir)
    }

    /// Deletes the layers that no pod and no pull needs. Blocks.
    ///
    /// # Errors
    /// The disk fails.
    pub fn remove_unused(&self) -> io::Result<()> {
        let (layers, unfinished) = (self.dir.join("layers"), self.unfinished.lock());
        let pulled = unfinished.iter().filter_map(Weak::upgrade);
        let mut used: HashSet<_> = pulled.flat_map(|image| self.layers(&image)).collect();
        for pod in list(&self.dir.join("pins"))? {
            used.extend(list(&pod)?.iter().filter_map(|pin| Some(layers.join(pin.file_name()?))));
        }
        let mut removed = Vec::new();
        for layer in list(&layers)?.into_iter().filter(|layer| !used.contains(layer)) {
            let aside = self.dir.join("tmp").join(layer.file_name().unwrap_or_default());
            fs::rename(layer, &aside)?;
            removed.push(aside);
        }
        drop(unfinished);
        File::open(layers)?.sync_all()?;
        removed.iter().try_for_each(|layer| remove_tree(layer))?;
        let mut names = list(&self.dir.join("names"))?;
        names.retain(|path| path.extension().is_none() && self.read(path).is_none());
        names.iter().try_for_each(|path| record::remove(path))
    }

    fn pins(&self, pod: &str) -> io::Result<PathBuf> {
        let dir = is_plain_name(pod, 64).then(|| self.dir.join("pins").join(pod));
        dir.ok_or_else(|| io::ErrorKind::InvalidInput.into())
    }

    fn record(&self, name: &Name) -> PathBuf {
        self.dir.join("names").join(Digest::of(name.to_string().as_bytes()).hex())
    }

    fn find(&self, name: &Name) -> Option<Image> {
        self.read(&self.record(name))
    }

    fn read(&self, path: &Path) -> Option<Image> {
        let image: Image = record::read(path).ok()??;
        self.layers(&image).iter().all(|layer| layer.exists()).then_some(image)
    }

    fn turn(&self, name: &Name) -> Arc<tokio::sync::Mutex<()>> {
        let mut turns = self.turns.lock();
        turns.retain(|_, turn| turn.strong_count() > 0);
        let known = turns.entry(name.to_string()).or_default();
        let turn = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&turn);
        turn
    }
}

/// The names of layers with these diff IDs. What a layer unpacks to depends on those below it.
fn chain_ids(ids: &[Digest]) -> Vec<String> {
    let chain = |below: &mut Option<Digest>, id: &Digest| {
        let own = below.map_or(*id, |below| Digest::of(format!("{below} {id}").as_bytes()));
        Some(below.insert(own).hex())
    };
    ids.iter().scan(None, chain).collect()
}

/// Makes a layer durable and gives it its name, unless another pull was quicker.
fn publish(dir: &Path, place: &Path) -> io::Result<()> {
    use rustix::fs::{CWD, RenameFlags, renameat_with, syncfs};
    syncfs(File::open(dir)?)?;
    match renameat_with(CWD, dir, CWD, place, RenameFlags::NOREPLACE) {
        Err(rustix::io::Errno::EXIST) => Ok(()),
        renamed => Ok(renamed?),
    }
}

fn list(dir: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(dir)?.map(|entry| entry.map(|entry| entry.path())).collect()
}

async fn blocking(
    work: impl FnOnce() -> Result<(), Failure> + Send + 'static,
) -> Result<(), Failure> {
    spawn_blocking(work).await.unwrap_or_else(|| Err(crate::images::panicked()))
}
