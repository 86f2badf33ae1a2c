//! Garbage collection of layers and downloads, and the pins and leases that keep them from it.

use super::space::Space;
use super::store::Image;
use crate::mark_used;
use quorate_executor::{is_plain_name, record, remove_tree};
use quorate_seams::sync::Mutex;
use quorate_seams::{Disk, Monotonic, OsDisk, SharedClock, disk};
use rustix::fs::{FallocateFlags, fallocate};
use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// As a kubelet's `imageMinimumGCAge`.
const MIN_AGE: Duration = Duration::from_secs(120);

/// Keeps these layers or downloads until it is dropped.
pub(super) type Lease = Arc<[PathBuf]>;

#[derive(Debug)]
pub(super) struct Collector {
    pub(super) dir: PathBuf,
    clock: SharedClock,
    /// Pinning and collecting exclude each other with this lock.
    leases: Mutex<Vec<Weak<[PathBuf]>>>,
    /// The images that were pulled for containers which do not exist yet, and until when they wait.
    awaiting_pin: Mutex<HashMap<String, (Monotonic, Lease)>>,
    allocating: Mutex<()>,
    deleting: Mutex<()>,
}

impl Collector {
    /// Removes the remains of interrupted work.
    pub(super) fn open(dir: PathBuf, clock: SharedClock) -> io::Result<Self> {
        for name in ["downloads", "layers", "names", "pins", "tmp"] {
            OsDisk.create_dir_all(&dir.join(name))?;
        }
        list(&dir.join("tmp"))?.iter().try_for_each(|path| remove_tree(path))?;
        let (leases, awaiting_pin, allocating, deleting) = Default::default();
        Ok(Self { dir, clock, leases, awaiting_pin, allocating, deleting })
    }

    /// The directories of an image's layers, the lowest first.
    pub(super) fn places(&self, image: &Image) -> Vec<PathBuf> {
        image.layers.iter().map(|layer| self.dir.join("layers").join(layer)).collect()
    }

    /// The image of a record, unless one of its layers is gone.
    pub(super) fn read(&self, path: &Path) -> Option<Image> {
        let image: Image = record::read(path).ok()??;
        self.places(&image).iter().all(|layer| layer.exists()).then_some(image)
    }

    pub(super) fn lease(&self, paths: Vec<PathBuf>) -> Lease {
        let (lease, mut leases) = (Lease::from(paths), self.leases.lock());
        leases.retain(|lease| lease.strong_count() > 0);
        leases.push(Arc::downgrade(&lease));
        lease
    }

    /// Keeps an image from making room for others before its container can pin it.
    pub(super) fn await_pin(&self, image: &Image) {
        let waiting = (self.clock.now() + MIN_AGE, self.lease(self.places(image)));
        self.awaiting_pin.lock().insert(image.name.clone(), waiting);
    }

    pub(super) fn pin(&self, pod: &str, image: &Image) -> io::Result<()> {
        let (dir, _lock) = (self.pins(pod)?, self.leases.lock());
        fs::create_dir_all(&dir)?;
        for (layer, place) in image.layers.iter().zip(self.places(image)) {
            fs::metadata(place)?;
            fs::write(dir.join(layer), "")?;
        }
        self.awaiting_pin.lock().remove(&image.name);
        Ok(())
    }

    pub(super) fn unpin(&self, pod: &str) -> io::Result<()> {
        let (dir, _lock) = (self.pins(pod)?, self.leases.lock());
        for layer in self.pinned(&dir).unwrap_or_default() {
            mark_used(&layer);
        }
        remove_tree(&dir)
    }

    fn pins(&self, pod: &str) -> io::Result<PathBuf> {
        let dir = is_plain_name(pod, 64).then(|| self.dir.join("pins").join(pod));
        dir.ok_or_else(|| io::ErrorKind::InvalidInput.into())
    }

    fn pinned(&self, pins: &Path) -> io::Result<Vec<PathBuf>> {
        fs::read_dir(pins)?.map(|pin| Ok(self.dir.join("layers").join(pin?.file_name()))).collect()
    }

    /// Makes room for a file to grow to this size, and takes it, so that other pulls reckon with it.
    pub(super) fn allocate(&self, file: &File, size: u64) -> io::Result<()> {
        let _lock = self.allocating.lock();
        let lacking = size.saturating_sub(file.metadata()?.blocks() * 512);
        Space::new(&self.dir, &|bytes| self.make_room(bytes)).take(lacking)?;
        // Not every file system can.
        let _ = fallocate(file, FallocateFlags::KEEP_SIZE, 0, size);
        Ok(())
    }

    /// Frees space for a pull, which fails later if that was not enough.
    pub(super) fn make_room(&self, bytes: u64) {
        if let Err(error) = self.evict(bytes, i64::MAX) {
            tracing::warn!(%error, "cannot delete unused images");
        }
    }

    pub(super) fn free(&self, bytes: u64) -> io::Result<()> {
        self.evict(bytes, self.clock.wall().as_secs().saturating_sub_unsigned(MIN_AGE.as_secs()))
    }

    pub(super) fn remove_unused(&self) -> io::Result<()> {
        self.awaiting_pin.lock().clear();
        self.sweep(&|_| true).map(drop)
    }

    /// Deletes what belongs to no image, and then the least recently used images, until `bytes`
    /// are freed. Spares what was used since the second `cutoff`.
    fn evict(&self, bytes: u64, cutoff: i64) -> io::Result<()> {
        let now = self.clock.now();
        self.awaiting_pin.lock().retain(|_, (until, _)| now < *until);
        let records = self.records()?;
        let mut images: Vec<_> =
            records.iter().filter_map(|it| Some(self.places(&self.read(it)?))).collect();
        images.sort_by_cached_key(|layers| layers.last().map(|top| last_use(top)));
        let is_old = |path: &Path| last_use(path).0 < cutoff;
        let old = images.partition_point(|layers| layers.last().is_none_or(|top| is_old(top)));
        let mut freed = 0;
        for evicted in 0..=old {
            if freed >= bytes {
                break;
            }
            let kept: HashSet<_> =
                images[evicted..].iter().flatten().map(PathBuf::as_path).collect();
            freed += self.sweep(&|path| !kept.contains(path) && is_old(path))?;
        }
        Ok(())
    }

    /// Deletes the chosen layers and downloads, unless they are pinned or leased. Returns their size.
    pub(super) fn sweep(&self, is_chosen: &dyn Fn(&Path) -> bool) -> io::Result<u64> {
        let (layers, _lock) = (self.dir.join("layers"), self.deleting.lock());
        let leases = self.leases.lock();
        let mut used: HashSet<_> =
            leases.iter().filter_map(Weak::upgrade).flat_map(|it| it.to_vec()).collect();
        for pins in list(&self.dir.join("pins"))? {
            used.extend(self.pinned(&pins)?);
        }
        let mut removed = Vec::new();
        for path in [list(&layers)?, list(&self.dir.join("downloads"))?].concat() {
            if !used.contains(&path) && is_chosen(&path) {
                let aside = self.dir.join("tmp").join(path.file_name().unwrap_or_default());
                disk::rename(&OsDisk, &path, &aside)?;
                removed.push(aside);
            }
        }
        drop(leases);
        if removed.is_empty() {
            return Ok(0);
        }
        let bytes = reclaimable(removed.clone());
        removed.iter().try_for_each(|path| remove_tree(path))?;
        for path in self.records()?.iter().filter(|path| self.read(path).is_none()) {
            record::remove(path)?;
        }
        Ok(bytes)
    }

    fn records(&self) -> io::Result<Vec<PathBuf>> {
        let names = list(&self.dir.join("names"))?;
        Ok(names.into_iter().filter(|path| path.extension().is_none()).collect())
    }
}

/// When it was written, or last unpinned. Unlike the time of modification, no image can set this one.
fn last_use(path: &Path) -> (i64, i64) {
    path.metadata().map_or((0, 0), |it| (it.ctime(), it.ctime_nsec()))
}

/// About what deleting these trees frees. Images may have hundreds of hard links to one file.
fn reclaimable(mut paths: Vec<PathBuf>) -> u64 {
    let mut bytes = 0;
    while let Some(path) = paths.pop() {
        let Ok(found) = path.symlink_metadata() else { continue };
        if found.is_dir() {
            paths.extend(list(&path).unwrap_or_default());
        }
        bytes += found.blocks() * 512 / found.nlink().max(1);
    }
    bytes
}

fn list(dir: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(dir)?.map(|entry| entry.map(|entry| entry.path())).collect()
}
