//! Changes to directories that pods may change too, each by a descriptor and a single name.

use quorate_executor::Descriptor;
use rustix::fs::{Dir, Mode, OFlags, chmod, mkdirat, openat, readlinkat};
use rustix::io::Errno;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

pub(crate) use quorate_supervisor::support::find_file;

/// The mode of a new directory until it has its own, by which it is recognized.
const UNFINISHED: u32 = 0o1700;

/// Finds a path beneath `root`, and creates what is missing of it as directories: with this mode,
/// or else as the umask says.
pub(super) fn create_dirs(
    root: &Descriptor,
    path: &Path,
    mode: Option<u32>,
) -> io::Result<Descriptor> {
    let (mut at, mut walked) = (root.exact("")?, PathBuf::new());
    for name in path {
        walked.push(name);
        at = match at.exact(name) {
            Ok(next) => next,
            Err(error) if error.kind() == ErrorKind::NotFound => create_dir(&at, name, mode)?,
            // It may be a link.
            Err(_) => root.beneath(&walked)?,
        };
    }
    Ok(at)
}

fn create_dir(parent: &Descriptor, name: &OsStr, mode: Option<u32>) -> io::Result<Descriptor> {
    match mkdirat(parent, name, Mode::from_raw_mode(mode.map_or(0o777, |_| UNFINISHED))) {
        Ok(()) | Err(Errno::EXIST) => {}
        Err(errno) => return Err(errno.into()),
    }
    let made = parent.exact(name)?;
    // A pod may have put something else in its place, whose mode must stay.
    let found = made.metadata()?;
    if let Some(mode) = mode.filter(|_| found.is_dir() && found.mode() & 0o1777 == UNFINISHED) {
        chmod(made.proc_path(), Mode::from_raw_mode(mode))?;
    }
    Ok(made)
}

/// Opens a file in a directory for writing, and creates it with this mode if it is missing. A link
/// is an error.
pub(crate) fn create_file(
    dir: &Descriptor,
    name: &OsStr,
    flags: OFlags,
    mode: u32,
) -> Result<File, Errno> {
    let flags = flags | OFlags::WRONLY | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    openat(dir, name, flags, Mode::from_raw_mode(mode)).map(File::from)
}

/// The first bytes of a regular file, at most `limit`.
pub(crate) fn read_start(file: &Descriptor, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.reader()?.take(limit).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The target of a link in a directory; `None` if it is no link.
pub(super) fn target(dir: &Descriptor, name: impl AsRef<OsStr>) -> Option<PathBuf> {
    let target = readlinkat(dir, name.as_ref(), Vec::new()).ok()?;
    Some(OsString::from_vec(target.into_bytes()).into())
}

/// The names in a directory.
pub(super) fn names(dir: &Descriptor) -> io::Result<Vec<OsString>> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let mut names = Vec::new();
    for entry in Dir::new(openat(dir, ".", flags, Mode::empty())?)? {
        names.push(OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned());
    }
    names.retain(|name| name != "." && name != "..");
    Ok(names)
}
