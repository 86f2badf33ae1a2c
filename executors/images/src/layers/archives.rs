//! The directory of image archives, whose files may come and be replaced at any time.

use super::archive::{Archive, Catalog, Root};
use super::name::Name;
use super::space::Space;
use crate::Failure;
use quorate_seams::sync::Mutex;
use quorate_types::ContextError;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::{fs, io};

/// Also of compressions that cannot be read, so that such files are named.
const EXTENSIONS: [&str; 11] =
    ["tar", "gz", "tgz", "zst", "zstd", "tzst", "bz2", "tbz", "xz", "txz", "lz4"];
/// How many unreadable archives an error names.
const MAX_NAMED: usize = 3;

type SharedCatalog = Arc<OnceLock<io::Result<Catalog>>>;

#[derive(Debug)]
pub(super) struct Archives {
    dir: Option<PathBuf>,
    /// Where a compressed archive is expanded.
    scratch: PathBuf,
    /// By the versions of their files.
    catalogs: Mutex<HashMap<String, SharedCatalog>>,
}

pub(super) enum Search {
    /// The image still comes from the version that was imported.
    Unchanged,
    Found {
        archive: Archive,
        root: Root,
        version: String,
    },
    Missing(Unreadable),
}

/// The archives that might have had an image, each with its error.
pub(super) struct Unreadable(Vec<String>);

impl Archives {
    pub(super) fn new(dir: Option<PathBuf>, scratch: PathBuf) -> Self {
        Self { dir, scratch, catalogs: Mutex::default() }
    }

    /// Finds the most recently modified archive that has an image. Blocks.
    pub(super) fn find(
        &self,
        name: &Name,
        imported: Option<&str>,
        make_room: &dyn Fn(u64),
    ) -> Result<Search, Failure> {
        let mut unreadable = Unreadable(Vec::new());
        let files = self.dir.as_ref().map(|dir| list(dir, &mut unreadable)).unwrap_or_default();
        self.catalogs.lock().retain(|known, catalog| {
            // An error of the machine may pass, unlike one of the content.
            let may_pass = matches!(catalog.get(), Some(Err(it)) if it.raw_os_error().is_some());
            !may_pass && files.iter().any(|(_, version)| version == known)
        });
        for (path, version) in files {
            if imported == Some(version.as_str()) {
                return Ok(Search::Unchanged);
            }
            let catalog = self.catalogs.lock().entry(version.clone()).or_default().clone();
            let read = || {
                Catalog::read(&path).inspect_err(|error| {
                    tracing::warn!(path = %path.display(), %error, "cannot read an image archive");
                })
            };
            match catalog.get_or_init(read).as_ref().map(|catalog| catalog.root(name)) {
                Ok(Some(root)) => {
                    let space = Space::new(&self.scratch, make_room);
                    let archive = Archive::open(&path, &self.scratch, space)
                        .map_err(Failure::io(format!("reading {}", path.display())))?;
                    return Ok(Search::Found { archive, root, version });
                }
                Ok(None) => {}
                Err(error) => unreadable.add(&path, error),
            }
        }
        Ok(Search::Missing(unreadable))
    }
}

impl Unreadable {
    fn add(&mut self, path: &Path, error: &io::Error) {
        self.0.push(format!("; {} cannot be read: {error}", path.display()));
    }

    /// Adds them to the reason why an image was found nowhere else.
    pub(super) fn explain(&self, failure: Failure) -> Failure {
        let named = self.0[..self.0.len().min(MAX_NAMED)].concat();
        match failure {
            failure if named.is_empty() => failure,
            Failure::Io { what, source } => {
                let kind = source.kind();
                let explained = ContextError::new(format!("{source}{named}")).with_source(source);
                let source = io::Error::new(kind, explained);
                Failure::Io { what, source }
            }
            other => Failure::Source(format!("{other}{named}")),
        }
    }
}

/// The archives, the newest first, each with a version that changes when the file does.
fn list(dir: &Path, unreadable: &mut Unreadable) -> Vec<(PathBuf, String)> {
    let entries = fs::read_dir(dir).inspect_err(|error| unreadable.add(dir, error));
    let mut files = Vec::new();
    for path in entries.into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.extension().is_some_and(|found| EXTENSIONS.iter().any(|it| found == *it))
            && let Ok(file) = path.metadata().inspect_err(|error| unreadable.add(&path, error))
            && file.is_file()
        {
            let (modified, changed) =
                ((file.mtime(), file.mtime_nsec()), (file.ctime(), file.ctime_nsec()));
            let version = format!("{} {} {modified:?} {changed:?}", file.ino(), file.len());
            files.push((Reverse(modified), path, version));
        }
    }
    files.sort();
    files.into_iter().map(|(_, path, version)| (path, version)).collect()
}
