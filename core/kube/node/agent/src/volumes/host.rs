//! Paths of the node that are mounted into pods.

use super::directory::{create_dirs, create_file};
use quorate_executor::Descriptor;
use quorate_types::{ContextError, ErrorContext};
use rustix::fs::{Mode, OFlags, fchmod};
use rustix::io::Errno;
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::{Component, Path, PathBuf};

const REMEDY: &str = "--host-path (mini-kube) or host_path() (in a program) allows more; for processes and \
                      containers also, without a restart, `kubectl annotate node NAME quorate.dev/host-paths=DIR`";

/// A path of the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HostPath {
    path: PathBuf,
    kind: Kind,
    /// The resolved path must lie in this directory.
    within: Option<PathBuf>,
    /// The resolved path, once it is known.
    resolved: Option<PathBuf>,
}

/// The expected type of the path, as in `hostPath.type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Any,
    Directory { create: bool },
    File { create: bool },
    Socket,
    CharDevice,
    BlockDevice,
}

impl HostPath {
    /// The path of a `hostPath` volume. It must lie in a directory that the node allows pods to
    /// mount.
    pub(super) fn asked(
        path: &str,
        kind: Option<&str>,
        given: &[PathBuf],
    ) -> Result<Self, ContextError> {
        let host = Self::of_volume(path, kind)?;
        // Pods can replace an allowed directory that lies in another one.
        let within = given.iter().filter(|directory| host.path.starts_with(directory));
        let within = within.min_by_key(|directory| directory.components().count());
        let within = within.ok_or_else(|| match given {
            [] => format!(
                "hostPath {path:?}: this node allows no hostPath volumes, use emptyDir; {REMEDY}"
            ),
            _ => format!("hostPath {path:?}: this node allows only {given:?}; {REMEDY}"),
        })?;
        Ok(Self { within: Some(within.clone()), ..host })
    }

    /// The path of a PersistentVolume. It is not restricted.
    pub(super) fn of_volume(path: &str, kind: Option<&str>) -> Result<Self, ContextError> {
        let plain = |part| matches!(part, Component::RootDir | Component::Normal(_));
        let path = PathBuf::from(path);
        if !path.is_absolute() || !path.components().all(plain) {
            return Err(format!("path {path:?} is not absolute or contains \"..\"").into());
        }
        let kind = match kind.unwrap_or_default() {
            "" => Kind::Any,
            "DirectoryOrCreate" => Kind::Directory { create: true },
            "Directory" => Kind::Directory { create: false },
            "FileOrCreate" => Kind::File { create: true },
            "File" => Kind::File { create: false },
            "Socket" => Kind::Socket,
            "CharDevice" => Kind::CharDevice,
            "BlockDevice" => Kind::BlockDevice,
            other => return Err(format!("type {other:?} is not a type of hostPath").into()),
        };
        Ok(Self { path, kind, within: None, resolved: None })
    }

    /// Opens the path in advance: [`Self::open`] then returns the result without accessing it
    /// again. Blocks.
    pub(super) fn resolve(&mut self) -> io::Result<()> {
        self.resolved = Some(self.open()?);
        Ok(())
    }

    /// Checks that the path exists and has the right type, and returns it with links resolved.
    /// Blocks.
    pub(super) fn open(&self) -> io::Result<PathBuf> {
        if let Some(resolved) = &self.resolved {
            return Ok(resolved.clone());
        }
        let path = self.path.display();
        let found = self.find().context(&path).map_err(io::Error::other)?;
        if !self.kind.is(&found.metadata()?) {
            return Err(io::Error::other(format!("{path}: is not {}", self.kind.name())));
        }
        found.real_path()
    }

    /// Finds the path within its directory, and creates it there if its type says so.
    fn find(&self) -> io::Result<Descriptor> {
        let machine = Path::new("/");
        let within = self.within.as_deref().unwrap_or(machine);
        let (root, base) = match Descriptor::open(within) {
            // The allowed directory itself may have to be created. No pod can be in it yet.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                (Descriptor::open(machine)?, machine)
            }
            root => (root?, within),
        };
        let path = self.path.strip_prefix(base).map_err(io::Error::other)?;
        match (self.kind, path.parent().zip(path.file_name())) {
            (Kind::Directory { create: true }, _) => return create_dirs(&root, path, Some(0o755)),
            (Kind::File { create: true }, Some((parent, name))) => {
                let dir = root.beneath(parent)?;
                // What exists is not opened: a FIFO would wait for its other end.
                match create_file(&dir, name, OFlags::EXCL, 0o600) {
                    Err(Errno::EXIST) => {}
                    new => fchmod(new?, Mode::from_raw_mode(0o644))?,
                }
            }
            _ => {}
        }
        match root.beneath(path) {
            // As container runtimes do. The path of a PersistentVolume may be on a disk that is not mounted yet.
            Err(error)
                if error.kind() == io::ErrorKind::NotFound
                    && self.kind == Kind::Any
                    && self.within.is_some() =>
            {
                create_dirs(&root, path, Some(0o755))
            }
            found => found,
        }
    }
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Self::Directory { .. } => "a directory",
            Self::Any | Self::File { .. } => "a file",
            Self::Socket => "a socket",
            Self::CharDevice => "a character device",
            Self::BlockDevice => "a block device",
        }
    }

    fn is(self, found: &Metadata) -> bool {
        let kind = found.file_type();
        match self {
            Self::Any => true,
            Self::Directory { .. } => kind.is_dir(),
            Self::File { .. } => kind.is_file(),
            Self::Socket => kind.is_socket(),
            Self::CharDevice => kind.is_char_device(),
            Self::BlockDevice => kind.is_block_device(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn only_allowed_host_paths_are_mounted() {
        let dir = tempfile::tempdir().unwrap();
        let given = [dir.path().join("given")];
        fs::create_dir_all(&given[0]).unwrap();
        std::os::unix::fs::symlink("/", given[0].join("out")).unwrap();
        let path = |name: &str| dir.path().join(name).display().to_string();
        let open = |name: &str, kind| {
            let host = HostPath::asked(&path(name), kind, &given)?;
            host.open().map_err(ContextError::wrap)
        };
        assert_eq!(open("given/new", Some("DirectoryOrCreate")), Ok(given[0].join("new")));
        assert!(open("given/new", Some("File")).unwrap_err().message().contains("is not a file"));
        assert!(
            open("given/none", Some("Directory")).unwrap_err().message().contains("No such file")
        );
        assert!(HostPath::of_volume(&path("given/none"), None).unwrap().open().is_err());
        assert!(open("given/none/below", None).unwrap().is_dir());
        assert!(open("given/out/etc", None).unwrap_err().message().contains("leads out"));
        assert!(open("given/../other", None).unwrap_err().message().contains("contains \"..\""));
        assert!(open("other", None).unwrap_err().message().contains("allows only"));
        assert!(HostPath::asked("/etc", None, &[]).unwrap_err().message().contains("use emptyDir"));
        assert!(
            HostPath::of_volume("/etc", Some("Disk")).unwrap_err().message().contains("\"Disk\"")
        );
    }

    #[test]
    fn a_fifo_in_place_of_a_file_is_refused_without_waiting() {
        let dir = tempfile::tempdir().unwrap();
        let fifo = dir.path().join("fifo");
        rustix::fs::mkfifoat(rustix::fs::CWD, &fifo, Mode::RWXU).unwrap();
        let host = HostPath::of_volume(fifo.to_str().unwrap(), Some("FileOrCreate")).unwrap();
        assert!(host.open().unwrap_err().to_string().contains("is not a file"));
    }

    #[test]
    fn nothing_is_created_or_reached_through_a_link_that_leads_out() {
        let dir = tempfile::tempdir().unwrap();
        let (outer, outside) = (dir.path().join("given"), dir.path().join("outside"));
        fs::create_dir(&outer).unwrap();
        fs::create_dir(&outside).unwrap();
        std::os::unix::fs::symlink(&outside, outer.join("inner")).unwrap();
        std::os::unix::fs::symlink(outside.join("file"), outer.join("dangling")).unwrap();
        let given = [outer.join("inner"), outer.clone()];
        for (name, kind) in [
            ("inner", ""),
            ("inner/new", ""),
            ("dangling", ""),
            ("inner/new", "DirectoryOrCreate"),
            ("inner/new", "FileOrCreate"),
            ("dangling", "DirectoryOrCreate"),
            ("dangling", "FileOrCreate"),
        ] {
            let host = HostPath::asked(outer.join(name).to_str().unwrap(), Some(kind), &given);
            let error = host.unwrap().open().unwrap_err().to_string();
            assert!(error.contains("leads out"), "{name} {kind}: {error}");
        }
        assert_eq!(fs::read_dir(&outside).unwrap().count(), 0);
    }
}
