//! Builds a tree from the downloads of an artifact, and finds its programs. All of this blocks.

use super::format::{Format, is_native, is_wasm};
use super::spin_manifest::{self, MANIFEST, is_manifest};
use super::{Program, regular_file, spin, walk};
use crate::layers::{TreeWriter, decompress, normalized};
use crate::{Digest, Failure, Platform};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// How many of a tree's executables are recorded, to be suggested as commands.
const MAX_SUGGESTIONS: usize = 16;

/// What the parts of an artifact mean.
pub(crate) enum Layout {
    /// Files and archives, side by side.
    Plain,
    /// The layers of a container image with this entry point, whose path is empty if it has none.
    Container(Program),
    /// The layers of a container image that is not run.
    Layers,
    Spin(spin::Application),
}

/// One verified download.
pub(crate) struct Part {
    pub(crate) digest: Digest,
    /// Where the cache has it.
    pub(crate) path: PathBuf,
    /// Where it belongs in the tree, unless it is an archive.
    pub(crate) name: PathBuf,
    pub(crate) format: Format,
}

/// What is recorded about a tree.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Index {
    pub(super) programs: Vec<Program>,
    /// The settings for any other file that a command names.
    pub(super) defaults: Program,
    /// Why the entry point of a container image cannot run. A command may still name another file.
    #[serde(default)]
    pub(super) fault: Option<String>,
}

/// The directory in which a tree is built, and its limits.
#[derive(Clone, Copy)]
pub(super) struct Destination<'a> {
    pub(super) root: &'a Path,
    pub(super) limit: u64,
    pub(super) make_room: &'a dyn Fn(u64),
}

impl<'a> Destination<'a> {
    pub(super) fn writer(self) -> io::Result<TreeWriter<'a>> {
        std::fs::create_dir(self.root)?;
        TreeWriter::new(self.root, self.limit, self.make_room)
    }
}

impl Part {
    /// A plain file. Without a name, it is named after its digest.
    pub(crate) fn new(digest: Digest, path: PathBuf, name: &str) -> Self {
        let mut name = normalized(name.as_ref());
        if name.as_os_str().is_empty() {
            name = digest.hex().into();
        }
        Self { digest, path, name, format: Format::File }
    }

    fn write(&self, tree: &mut TreeWriter<'_>) -> io::Result<()> {
        match self.format {
            Format::Tar => tree.tar(&self.path),
            Format::Zip => tree.zip(&self.path),
            Format::Compressed => tree.file(
                &self.name.with_extension(""),
                0o755,
                decompress(File::open(&self.path)?)?,
            ),
            Format::File => {
                let mode = if is_native(&self.path)? { 0o755 } else { 0o644 };
                tree.file(&self.name, mode, File::open(&self.path)?)
            }
        }
    }
}

impl Layout {
    pub(super) fn build(
        self,
        parts: &[Part],
        destination: Destination<'_>,
        platform: &Platform,
    ) -> Result<Index, Failure> {
        let mut tree = destination.writer().map_err(Failure::io("unpacking it"))?;
        let written = match &self {
            Self::Plain => parts.iter().try_for_each(|part| part.write(&mut tree)),
            Self::Container(_) | Self::Layers => {
                parts.iter().try_for_each(|part| tree.layer(&part.path))
            }
            Self::Spin(application) => application.write(parts, &mut tree, destination),
        };
        written.map_err(|error| tree.failure(error))?;
        let entries = walk(destination.root).map_err(|error| tree.failure(error))?;
        let files: Vec<_> =
            entries.into_iter().filter(|(_, kind)| kind.is_file()).map(|(path, _)| path).collect();
        let mut index = Index::default();
        if files.len() > 1 {
            index.defaults.assets = Some(PathBuf::new());
        }
        let assets = index.defaults.assets.clone();
        index.programs = match self {
            Self::Plain => {
                let found = runnable(destination.root, files, platform)
                    .map_err(|error| tree.failure(error))?;
                found
                    .into_iter()
                    .map(|path| Program { assets: assets.clone(), ..Program::at(path) })
                    .collect()
            }
            Self::Container(entry) => {
                index.defaults.env.clone_from(&entry.env);
                let entry = Program { assets, ..entry };
                let found = entry_points(entry, destination.root, files, &mut tree);
                found.map_err(|error| tree.failure(error))?.unwrap_or_else(|fault| {
                    index.fault = Some(fault);
                    Vec::new()
                })
            }
            Self::Layers => Vec::new(),
            Self::Spin(application) => application.programs(),
        };
        Ok(index)
    }
}

/// What a container image runs without a command, or why it runs nothing.
fn entry_points(
    mut entry: Program,
    root: &Path,
    files: Vec<PathBuf>,
    tree: &mut TreeWriter<'_>,
) -> io::Result<Result<Vec<Program>, String>> {
    // That is where containerd's shim for Spin looks, so its images need no entry point.
    if entry.name.is_empty() && regular_file(root, MANIFEST.as_ref()).is_some() {
        entry = Program { name: MANIFEST.into(), path: MANIFEST.into(), ..entry };
    }
    if entry.name.is_empty() {
        let modules = runnable(root, files, &Platform::wasm())?;
        if modules.is_empty() {
            return Ok(Err("has no ENTRYPOINT, and no module".to_owned()));
        }
        let program = |path: PathBuf| Program {
            name: path.to_string_lossy().into_owned(),
            path,
            ..entry.clone()
        };
        return Ok(Ok(modules.into_iter().map(program).collect()));
    }
    let Some(path) = regular_file(root, &entry.path) else {
        return Ok(Err(format!("has no regular file at its entry point, /{}", entry.name)));
    };
    if !is_manifest(&entry.path) {
        return Ok(Ok(vec![Program { path, ..entry }]));
    }
    match spin_manifest::read(root, &path, &files) {
        Ok(application) => application.install(tree, &entry.env).map(Ok),
        Err(reason) => Ok(Err(format!("has a Spin manifest, /{}, that {reason}", entry.name))),
    }
}

/// The files that could be the program of a tree. Those that are marked as executable rule out the others.
fn runnable(root: &Path, files: Vec<PathBuf>, platform: &Platform) -> io::Result<Vec<PathBuf>> {
    let wants_wasm = *platform == Platform::wasm();
    let mut marked = Vec::new();
    let mut unmarked = Vec::new();
    for path in files {
        let Some(name) = path.to_str() else { continue };
        let file = root.join(&path);
        let is_library = name.ends_with(".so") || name.contains(".so.");
        let can_run = if wants_wasm { is_wasm(&file)? } else { !is_library && is_native(&file)? };
        if !can_run {
            continue;
        }
        if wants_wasm || file.metadata()?.mode() & 0o111 != 0 {
            marked.push(path);
        } else {
            unmarked.push(path);
        }
    }
    let mut found = if marked.is_empty() { unmarked } else { marked };
    found.truncate(MAX_SUGGESTIONS);
    Ok(found)
}
