//! The mounts of the agent's process.

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

/// A line of `/proc/self/mountinfo`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MountPoint {
    pub(crate) path: PathBuf,
    /// Mounts below it reach its copies, and theirs reach it.
    pub(crate) is_shared: bool,
    /// It receives the mounts below the one that it is a copy of.
    pub(crate) is_downstream: bool,
}

/// All mounts, each after those that it covers.
#[derive(Debug)]
pub(crate) struct MountTable(Vec<MountPoint>);

impl MountTable {
    pub(crate) fn read() -> io::Result<Self> {
        std::fs::read("/proc/self/mountinfo").map(|text| Self::parse(&text))
    }

    fn parse(text: &[u8]) -> Self {
        let mounts = text.split(|byte| *byte == b'\n').filter_map(|line| {
            let mut fields = line.split(|byte| *byte == b' ').skip(4);
            let path = unescape(fields.next()?);
            let tags: Vec<&[u8]> = fields.skip(1).take_while(|tag| *tag != b"-").collect();
            let has = |name: &[u8]| tags.iter().any(|tag| tag.starts_with(name));
            Some(MountPoint { path, is_shared: has(b"shared:"), is_downstream: has(b"master:") })
        });
        Self(mounts.collect())
    }

    /// The mount in which a canonical path lies.
    pub(crate) fn containing(&self, path: &Path) -> Option<&MountPoint> {
        let above = self.0.iter().filter(|mount| path.starts_with(&mount.path));
        above.max_by_key(|mount| mount.path.as_os_str().len())
    }

    /// The mount points below a canonical path, the latest first.
    pub(crate) fn below(&self, path: &Path) -> Vec<&Path> {
        let all = self.0.iter().rev().map(|mount| mount.path.as_path());
        all.filter(|mount| mount.starts_with(path) && *mount != path).collect()
    }
}

/// The kernel writes blanks and backslashes as a backslash with three octal digits.
fn unescape(field: &[u8]) -> PathBuf {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut path = parts.next().unwrap_or_default().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at(part.len().min(3));
        path.extend(u8::from_str_radix(&String::from_utf8_lossy(digits), 8));
        path.extend(rest);
    }
    OsString::from_vec(path).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_lies_in_the_innermost_and_latest_mount() {
        let table = MountTable::parse(
            b"1 0 8:1 / / rw - ext4 shared:9 rw\n\
              2 1 0:2 / /srv/my\\040data rw master:3 - tmpfs none rw\n\
              3 2 0:3 / /srv/my\\040data rw shared:4 - tmpfs none rw\n",
        );
        let modes = |path: &str| {
            table.containing(Path::new(path)).map(|mount| (mount.is_shared, mount.is_downstream))
        };
        assert_eq!(modes("/srv/my"), Some((false, false)));
        assert_eq!(modes("/srv/my data/file"), Some((true, false)));
        assert_eq!(table.below(Path::new("/srv")), [Path::new("/srv/my data"); 2]);
    }
}
