//! Finds files in a stack of layers as overlayfs would, without mounting it.

use super::whiteout::{is_opaque, is_whiteout};
use quorate_executor::Descriptor;
use rustix::fs::{AtFlags, FileType, statat};
use rustix::io::Errno;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::path::{Component, Path, PathBuf};

/// As in the kernel.
pub(super) const MAX_LINKS: usize = 40;

pub(super) fn type_of(dir: &Descriptor, name: &OsStr) -> Option<FileType> {
    Some(FileType::from_raw_mode(statat(dir, name, AtFlags::SYMLINK_NOFOLLOW).ok()?.st_mode))
}

/// A directory in each layer that contributes to it, the topmost first. Empty if it does not exist.
pub(super) struct Merged(pub(super) Vec<Descriptor>);

impl Merged {
    pub(super) fn root(layers: &[PathBuf]) -> io::Result<Self> {
        layers.iter().map(Descriptor::open).collect::<Result<_, _>>().map(Self)
    }

    /// A subdirectory. A link is none.
    pub(super) fn enter(self, name: &OsStr) -> io::Result<Self> {
        let mut found = Vec::new();
        for dir in self.0 {
            let inner = match type_of(&dir, name) {
                Some(FileType::Directory) => dir.exact(name)?,
                Some(_) => break,
                None => continue,
            };
            let is_opaque = is_opaque(&inner);
            found.push(inner);
            if is_opaque {
                break;
            }
        }
        Ok(Self(found))
    }

    /// The directory that holds an entry, and its type.
    pub(super) fn entry(&self, name: &OsStr) -> io::Result<(&Descriptor, FileType)> {
        let topmost = self.0.iter().find_map(|dir| Some((dir, type_of(dir, name)?)));
        Ok(topmost.filter(|(dir, _)| !is_whiteout(dir, name)).ok_or(Errno::NOENT)?)
    }
}

/// Opens a regular file of an image whose topmost layer comes first. Links stay within the image. Blocks.
///
/// # Errors
/// The image has no such file.
pub fn open_in_image(layers: &[PathBuf], path: &Path) -> io::Result<File> {
    let (holder, name) = locate(layers, path, true)?;
    holder.exact(name)?.reader()
}

/// The directory that holds a file of an image, and its name there. `follow` applies to a link at the path's end.
pub(super) fn locate(
    layers: &[PathBuf],
    path: &Path,
    follow: bool,
) -> io::Result<(Descriptor, OsString)> {
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        let (mut dir, mut walked, mut rest) =
            (Merged::root(layers)?, PathBuf::new(), path.components());
        let start = loop {
            let name = match rest.next().ok_or(Errno::ISDIR)? {
                Component::Normal(name) => name,
                Component::ParentDir => break walked.parent().unwrap_or(&walked).to_owned(),
                _ => continue,
            };
            let is_last = rest.clone().next().is_none();
            match dir.entry(name)? {
                (holder, FileType::Symlink) if follow || !is_last => {
                    break walked.join(holder.proc_path().join(name).read_link()?);
                }
                (holder, _) if is_last => return Ok((holder.exact("")?, name.to_owned())),
                _ => walked.push(name),
            }
            dir = dir.enter(name)?;
        };
        path = start.join(rest);
    }
    Err(Errno::LOOP.into())
}
