//! The names that containers see in a volume of files: links through `..data`, and mount points.
//!
//! A mount ends when its mount point is deleted, so none may lie behind `..data`. The directories on
//! the way to it are real ones, with links of their own. A file that is a mount point is a copy, which
//! is updated in place for the containers that mount nothing on it.

use super::directory::{create_dirs, create_file, names, read_start, target};
use super::fill::{DATA, remove_in};
use quorate_executor::Descriptor;
use rustix::fs::{
    Gid, Mode, OFlags, RenameFlags, chmod, fchmod, fchown, renameat, renameat_with, symlinkat,
};
use rustix::io::Errno;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The mode of the real directories, by which they are recognized.
pub(super) const PINNED: u32 = 0o1755;
/// The temporary name of what replaces a link.
const NEXT: &str = "..pinned";

/// Makes `dir` show the current files at `path` of the volume.
pub(super) fn show(volume: &Descriptor, path: &Path, dir: &Descriptor) -> io::Result<()> {
    let wanted = match current(volume, path)? {
        Some(source) if source.metadata()?.is_dir() => BTreeSet::from_iter(names(&source)?),
        _ => BTreeSet::new(),
    };
    for name in names(dir)? {
        if path.as_os_str().is_empty() && name.as_encoded_bytes().starts_with(b"..") {
            continue;
        }
        if target(dir, &name).is_some() {
            if !wanted.contains(&name) {
                remove_in(dir, &name)?;
            }
            continue;
        }
        let real = dir.exact(&name)?;
        match real.metadata()? {
            it if !it.is_dir() => copy(current(volume, &path.join(&name))?, dir, &name)?,
            it if it.mode() & 0o1777 == PINNED => show(volume, &path.join(&name), &real)?,
            // Earlier releases created a directory for a `subPath` that the volume did not contain.
            // It may be mounted, and stays until there is such a file.
            _ if wanted.contains(&name) => remove_in(dir, &name)?,
            _ => {}
        }
    }
    let source = path.iter().map(|_| "..").collect::<PathBuf>().join(DATA).join(path);
    for name in wanted {
        match symlinkat(source.join(&name), dir, &name) {
            Ok(()) | Err(Errno::EXIST) => {}
            Err(errno) => return Err(errno.into()),
        }
    }
    Ok(())
}

/// Replaces the links in a path, each in one step, by real directories and files that show the same.
pub(super) fn pin(volume: &Descriptor, path: &Path) -> io::Result<()> {
    let (mut walked, next) = (PathBuf::new(), OsStr::new(NEXT));
    for name in path {
        let dir = volume.exact(&walked)?;
        walked.push(name);
        let Some(source) = current(volume, &walked)? else { break };
        if target(&dir, name).is_none() {
            continue;
        }
        remove_in(volume, next)?;
        let is_directory = source.metadata()?.is_dir();
        if is_directory {
            show(volume, &walked, &create_dirs(volume, next.as_ref(), Some(PINNED))?)?;
        } else {
            create_file(volume, next, OFlags::EXCL, 0o600)?;
            copy(Some(source), volume, next)?;
        }
        match renameat_with(volume, next, &dir, name, RenameFlags::EXCHANGE) {
            // NFS and many FUSE file systems cannot exchange names. There, a directory is missing for a moment.
            Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => {
                if is_directory {
                    remove_in(&dir, name)?;
                }
                renameat(volume, next, &dir, name)?;
            }
            exchanged => exchanged?,
        }
        remove_in(volume, next)?;
    }
    Ok(())
}

fn current(volume: &Descriptor, path: &Path) -> io::Result<Option<Descriptor>> {
    match volume.beneath(Path::new(DATA).join(path)) {
        Err(it) if matches!(it.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        found => found.map(Some),
    }
}

/// Makes an existing file equal to its source, or empty if that is no file.
fn copy(source: Option<Descriptor>, dir: &Descriptor, name: &OsStr) -> io::Result<()> {
    let old = dir.exact(name)?;
    let (bytes, model) = match source {
        Some(it) if it.metadata()?.is_file() => (read_start(&it, u64::MAX)?, it.metadata()?),
        _ => (Vec::new(), old.metadata()?),
    };
    if old.metadata()?.mode() == model.mode() && read_start(&old, u64::MAX)? == bytes {
        return Ok(());
    }
    // An agent that is not root needs the permission to write.
    chmod(old.proc_path(), Mode::from_raw_mode(model.mode() | 0o200))?;
    let mut file = create_file(dir, name, OFlags::TRUNC, 0)?;
    fchown(&file, None, Some(Gid::from_raw(model.gid())))?;
    file.write_all(&bytes)?;
    Ok(fchmod(&file, Mode::from_raw_mode(model.mode()))?)
}
