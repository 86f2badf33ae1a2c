//! Unpacks a layer into a lower directory for overlayfs.
//!
//! Invariant: each entry is created by one name in a directory that was found without following any
//! link. Nobody else can enter the layer meanwhile.

use super::documents::{unfit, verify};
use super::headers::{Recorder, capabilities};
use super::merged::{Merged, opaque_attribute, type_of};
use super::stream::{Metered, decompress};
use crate::{Digest, Failure};
use quorate_executor::{Descriptor, remove_tree};
use rustix::fs::{
    self as sys, AtFlags, FileType, Gid, Mode, OFlags, Timespec, Timestamps, Uid, XattrFlags,
};
use rustix::io::Errno;
use std::cell::{Cell, RefCell};
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Take};
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};
use tar::{Entry, EntryType};

/// A layer may expand to this many times its size, or to [`MIN_ROOM`] bytes if that is more.
const MAX_RATIO: u64 = 100;
const MIN_ROOM: u64 = 64 << 20;
/// What an entry or an implied directory is charged besides its content.
const ENTRY_BYTES: u64 = 1024;
/// The headers of an entry are held in memory.
const MAX_HEADER_BYTES: u64 = 1 << 20;

/// Verifies a blob by its `digest`, unpacks it, and verifies its content by `diff_id`. Blocks.
pub(super) fn unpack(
    mut blob: Take<File>,
    digest: Option<Digest>,
    diff_id: Digest,
    dir: &Path,
    lower: Vec<PathBuf>,
) -> Result<(), Failure> {
    let (what, size) = (format!("layer {}", digest.unwrap_or(diff_id)), blob.limit());
    let failed = |source| Failure::Io { what: format!("unpacking {what}"), source };
    if let Some(digest) = digest {
        let start = blob.get_mut().stream_position().map_err(failed)?;
        verify(digest, Metered::new(&mut blob, &Cell::new(size)).finish().map_err(failed)?)?;
        blob.get_mut().seek(SeekFrom::Start(start)).map_err(failed)?;
        blob.set_limit(size);
    }
    let root = Descriptor::open(dir).map_err(failed)?;
    let room = size.saturating_mul(MAX_RATIO).max(MIN_ROOM);
    let mut layer = Layer { root, lower, room, path: PathBuf::new() };
    match layer.fill(blob) {
        Ok(found) => verify(diff_id, found),
        Err(error) => Err(match Errno::from_io_error(&error) {
            Some(Errno::NOSPC | Errno::DQUOT | Errno::IO | Errno::MFILE | Errno::NOMEM) => {
                failed(error)
            }
            _ => unfit(
                &what,
                format!("is refused at \"{:.200}\": {error}", layer.path.to_string_lossy()),
            ),
        }),
    }
}

struct Layer {
    root: Descriptor,
    /// The layers below it, the topmost first.
    lower: Vec<PathBuf>,
    room: u64,
    /// Of the present entry.
    path: PathBuf,
}

impl Layer {
    fn fill(&mut self, blob: impl Read) -> io::Result<Digest> {
        let budget = Cell::new(MAX_HEADER_BYTES);
        let recorded = RefCell::new(Some(Vec::new()));
        let mut tar =
            tar::Archive::new(Recorder::new(Metered::new(decompress(blob)?, &budget), &recorded));
        for entry in tar.entries()? {
            let mut entry = entry?;
            self.path = entry.path()?.into_owned();
            let headers = (MAX_HEADER_BYTES - budget.replace(entry.size())).max(ENTRY_BYTES);
            self.charge(entry.size().saturating_add(headers))?;
            self.add(&mut entry, &recorded.take().unwrap_or_default())?;
            io::copy(&mut entry, &mut io::sink())?;
            budget.set(MAX_HEADER_BYTES);
            recorded.replace(Some(Vec::new()));
        }
        tar.into_inner().inner.finish()
    }

    fn charge(&mut self, bytes: u64) -> io::Result<()> {
        let full =
            || io::Error::other(format!("it expands to more than {MAX_RATIO} times its size"));
        self.room = self.room.checked_sub(bytes).ok_or_else(full)?;
        Ok(())
    }

    /// Finds a directory, and creates what the archive has left out of its path: as the lower layers have it.
    fn directory(&mut self, path: &Path) -> io::Result<Descriptor> {
        match self.root.exact(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            found => return found,
        }
        let (mut dir, mut lower) = (self.root.exact("")?, Merged::root(&self.lower)?);
        for name in path {
            lower = lower.enter(name)?;
            if !matches!(type_of(&dir, name), Some(FileType::Directory | FileType::Symlink)) {
                self.charge(ENTRY_BYTES)?;
                sys::mkdirat(&dir, name, Mode::RWXU)?;
                let model = lower.0.first().map(sys::fstat).transpose()?;
                let (user, group) =
                    model.map(|it| (Uid::from_raw(it.st_uid), Gid::from_raw(it.st_gid))).unzip();
                sys::chownat(&dir, name, user, group, AtFlags::empty())?;
                let mode = Mode::from_raw_mode(model.map_or(0o755, |it| it.st_mode));
                sys::chmodat(&dir, name, mode, AtFlags::empty())?;
            }
            dir = dir.exact(name)?;
        }
        Ok(dir)
    }

    /// Creates a hard link to a file of this layer, or else of a lower one.
    fn link(&self, target: &Path, dir: &Descriptor, name: &OsStr) -> io::Result<()> {
        let (from, file) = target.parent().zip(target.file_name()).ok_or(Errno::INVAL)?;
        let link =
            |holder: &Descriptor| Ok(sys::linkat(holder, file, dir, name, AtFlags::empty())?);
        match self.root.exact(from).and_then(|own| link(&own)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            done => return done,
        }
        let lower = from.iter().try_fold(Merged::root(&self.lower)?, Merged::enter)?;
        let missing = |_| io::Error::other("it is a hard link to a file that no layer has");
        link(lower.entry(file).map_err(missing)?.0)
    }

    fn add(&mut self, entry: &mut Entry<'_, impl Read>, headers: &[u8]) -> io::Result<()> {
        let (path, kind) = (relative(&self.path)?, entry.header().entry_type());
        let Some((parent, name)) = path.parent().zip(path.file_name()) else { return Ok(()) };
        let is_device = matches!(kind, EntryType::Char | EntryType::Block);
        // The runtime covers `/dev` anyway.
        if kind == EntryType::XGlobalHeader || (is_device && path.starts_with("dev")) {
            return Ok(());
        }
        let dir = self.directory(parent)?;
        if let Some(hidden) = name.as_bytes().strip_prefix(b".wh.") {
            return white_out(&dir, OsStr::from_bytes(hidden));
        }
        let former = type_of(&dir, name);
        match former {
            Some(FileType::Directory) if kind.is_dir() => {
                return describe(entry, headers, &dir, name);
            }
            Some(FileType::Directory) => remove_tree(&dir.proc_path().join(name))?,
            Some(_) => sys::unlinkat(&dir, name, AtFlags::empty())?,
            None => {}
        }
        let target = entry.link_name()?.unwrap_or_default().into_owned();
        match kind {
            EntryType::Directory => {
                sys::mkdirat(&dir, name, Mode::RWXU)?;
                if former.is_some() {
                    make_opaque(&dir.exact(name)?)?;
                }
            }
            EntryType::Regular | EntryType::Continuous => {
                let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
                io::copy(entry, &mut File::from(sys::openat(&dir, name, flags, Mode::RUSR)?))?;
            }
            EntryType::Symlink => sys::symlinkat(&target, &dir, name)?,
            EntryType::Fifo => sys::mknodat(&dir, name, FileType::Fifo, Mode::RUSR, 0)?,
            EntryType::Link => return self.link(&relative(&target)?, &dir, name),
            _ if is_device => return Err(io::Error::other("it is a device file outside /dev")),
            _ => return Err(io::Error::other(format!("its type {kind:?} is not supported"))),
        }
        describe(entry, headers, &dir, name)
    }
}

fn relative(path: &Path) -> io::Result<PathBuf> {
    if path.components().any(|part| part == Component::ParentDir) {
        return Err(io::Error::other("the path contains \"..\""));
    }
    Ok(path.components().filter(|part| matches!(part, Component::Normal(_))).collect())
}

/// Hides a name of the lower layers, but nothing of this one.
fn white_out(dir: &Descriptor, name: &OsStr) -> io::Result<()> {
    match type_of(dir, name) {
        _ if name == ".wh..opq" => make_opaque(dir),
        Some(FileType::Directory) => make_opaque(&dir.exact(name)?),
        Some(_) => Ok(()),
        None => Ok(sys::mknodat(dir, name, FileType::CharacterDevice, Mode::empty(), 0)?),
    }
}

fn make_opaque(dir: &Descriptor) -> io::Result<()> {
    Ok(sys::setxattr(dir.proc_path(), opaque_attribute(), b"y", XattrFlags::empty())?)
}

/// Sets owner, mode, file capabilities and time. Other attributes could instruct overlayfs.
fn describe(
    entry: &mut Entry<'_, impl Read>,
    headers: &[u8],
    dir: &Descriptor,
    name: &OsStr,
) -> io::Result<()> {
    let header = entry.header().clone();
    let id = |id: u64| u32::try_from(id).ok().filter(|id| *id != u32::MAX).ok_or(Errno::INVAL);
    let (user, group) = (Uid::from_raw(id(header.uid()?)?), Gid::from_raw(id(header.gid()?)?));
    let owned = sys::chownat(dir, name, Some(user), Some(group), AtFlags::SYMLINK_NOFOLLOW);
    if owned == Err(Errno::INVAL) {
        let (user, group) = (user.as_raw(), group.as_raw());
        return Err(io::Error::other(format!(
            "the node's user namespace lacks its owner {user}:{group}; see /etc/subuid and /etc/subgid"
        )));
    }
    owned?;
    if !header.entry_type().is_symlink() {
        sys::chmodat(dir, name, Mode::from_raw_mode(header.mode()? & 0o7777), AtFlags::empty())?;
        if let Some(value) = entry.pax_extensions()?.and_then(|_| capabilities(headers)) {
            let file = dir.exact(name)?;
            sys::setxattr(file.proc_path(), "security.capability", &value, XattrFlags::empty())?;
        }
    }
    let time = Timespec { tv_sec: header.mtime()?.try_into().unwrap_or(0), tv_nsec: 0 };
    let times = Timestamps { last_access: time, last_modification: time };
    Ok(sys::utimensat(dir, name, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}
