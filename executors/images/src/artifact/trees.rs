//! The unpacked artifacts of a node: `trees/<id>/files/`, and their programs in `trees/<id>/index`.
//!
//! Invariant: the index is written once the files are complete and durable, and is removed before they are. So a tree
//! without one is unfinished, and is replaced.

use super::Files;
use super::layout::{Destination, Index, Layout, Part};
use crate::content_cache::ContentCache;
use crate::layers::blocking;
use crate::locks::Locks;
use crate::{Digest, Failure, ImageOptions, Platform, mark_used};
use quorate_executor::{inode_usage, record, remove_tree};
use quorate_seams::disk::{self, Disk, OsDisk};
use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};
use tokio::sync::Mutex;

const FILES: &str = "files";
const INDEX: &str = "index";
/// How many times the largest download a tree may be.
const MAX_EXPANSION: u64 = 8;
/// How many trees stay although no pod needs them. Others are unpacked again from the cached downloads.
const MAX_UNUSED: usize = 8;
/// Beyond this many files, syncing the whole file system is quicker than syncing each.
const MAX_SINGLE_SYNCS: u64 = 256;

pub(crate) struct Trees {
    dir: PathBuf,
    /// The most bytes of one tree.
    pub(crate) limit: u64,
    platform: Platform,
    cache: Arc<ContentCache>,
    /// A tree is locked while it is unpacked or removed, and in use while somebody has its lock.
    locks: Locks,
}

/// A complete tree, which is not removed while this exists.
#[derive(Clone, Debug)]
pub(crate) struct Tree {
    pub(super) id: Digest,
    pub(super) root: PathBuf,
    pub(super) index: Arc<Index>,
    _lease: Arc<Mutex<()>>,
}

impl Trees {
    pub(crate) fn open(options: &ImageOptions, cache: Arc<ContentCache>) -> io::Result<Self> {
        Ok(Self {
            dir: std::path::absolute(options.dir.join("trees"))?,
            limit: options.max_bytes.saturating_mul(MAX_EXPANSION),
            platform: options.platform,
            cache,
            locks: Locks::default(),
        })
    }

    /// Returns a tree. Only if the node lacks it, its parts are awaited.
    pub(crate) async fn get_or_unpack(
        self: &Arc<Self>,
        id: Digest,
        parts: impl Future<Output = Result<(Layout, Vec<Part>), Failure>>,
    ) -> Result<Files, Failure> {
        let lease = self.locks.get(id);
        let turn = Arc::clone(&lease).lock_owned().await;
        let dir = self.dir.join(id.hex());
        let root = dir.join(FILES);
        let file = dir.join(INDEX);
        let known = blocking(move || {
            mark_used(&file);
            record::read::<Index>(&file).map_err(Failure::io("reading its index"))
        });
        let index = match known.await? {
            Some(index) => index,
            None => {
                let (layout, parts) = parts.await?;
                let this = Arc::clone(self);
                // The thread has the lock, because it goes on if the pull is cancelled.
                blocking(move || {
                    let _turn = turn;
                    this.remove_unused(MAX_UNUSED);
                    this.unpack(&dir, layout, &parts).inspect_err(|_| drop(remove(&dir)))
                })
                .await?
            }
        };
        Ok(Files::Tree(Tree { id, root, index: Arc::new(index), _lease: lease }))
    }

    fn unpack(&self, dir: &Path, layout: Layout, parts: &[Part]) -> Result<Index, Failure> {
        remove(dir)
            .and_then(|()| OsDisk.create_dir_all(dir))
            .map_err(Failure::io("unpacking it"))?;
        let needed: Vec<Digest> = parts.iter().map(|part| part.digest).collect();
        let make_room = |bytes| self.make_room(bytes, &needed);
        let destination =
            Destination { root: &dir.join(FILES), limit: self.limit, make_room: &make_room };
        let index = layout.build(parts, destination, &self.platform)?;
        finish(dir, &index).map_err(Failure::io("storing it"))?;
        Ok(index)
    }

    /// Frees space on a disk that lacks it: removes all unused trees, and content other than `needed`. Blocks.
    pub(crate) fn make_room(&self, bytes: u64, needed: &[Digest]) {
        self.remove_unused(0);
        self.cache.reserve(bytes, needed);
    }

    /// Removes the trees that are neither pinned nor in use, except the `kept` most recently used. Blocks.
    pub(crate) fn remove_unused(&self, kept: usize) {
        let mut idle = Vec::new();
        for entry in fs::read_dir(&self.dir).into_iter().flatten().flatten() {
            let Some(id) = entry.file_name().to_str().and_then(Digest::from_hex) else { continue };
            let lock = self.locks.get(id);
            let Ok(turn) = Arc::clone(&lock).try_lock_owned() else { continue };
            // Nobody but `lock` and `turn` refers to it.
            if Arc::strong_count(&lock) == 2 {
                idle.push((id, entry.path(), turn));
            }
        }
        // Trees are pinned while they are in use, so none of these can get a pin from now on.
        let pinned = self.cache.pinned();
        idle.retain(|(id, ..)| !pinned.contains(id));
        idle.sort_by_cached_key(|(_, dir, _)| {
            Reverse(dir.join(INDEX).metadata().and_then(|it| it.modified()).ok())
        });
        for (_, dir, _turn) in idle.into_iter().skip(kept) {
            if let Err(error) = remove(&dir) {
                tracing::warn!(dir = %dir.display(), %error, "cannot remove an unused artifact");
            }
        }
    }
}

fn finish(dir: &Path, index: &Index) -> io::Result<()> {
    if inode_usage(dir)? > MAX_SINGLE_SYNCS {
        disk::sync_file_system(dir)?;
    } else {
        disk::sync_tree(dir)?;
    }
    disk::replace(&OsDisk, &dir.join(INDEX), &record::encode(index)?)
}

fn remove(dir: &Path) -> io::Result<()> {
    disk::remove_file(&OsDisk, &dir.join(INDEX))?;
    remove_tree(dir)
}
