//! Finds images in the archives of `docker save` and in OCI archives.

use super::documents::{Listing, parse};
use super::name::Name;
use super::space::{Limited, Space};
use super::stream::{compression, decompress};
use crate::Failure;
use crate::registry::MAX_MANIFEST_BYTES;
use serde::Deserialize;
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom, Take};
use std::path::Path;

const NAMES: [&str; 2] = ["io.containerd.image.name", "org.opencontainers.image.ref.name"];

/// An uncompressed archive, with the offsets and sizes of its members.
pub(super) struct Archive {
    file: File,
    members: HashMap<String, (u64, u64)>,
}

/// An entry of Docker's `manifest.json`.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Saved {
    pub(super) config: String,
    pub(super) layers: Vec<String>,
    repo_tags: Option<Vec<String>>,
}

/// Where an image begins.
pub(super) enum Root {
    Saved(Saved),
    /// The tag or digest of a manifest or an index.
    Manifest(String),
}

/// The images that an archive has.
#[derive(Debug, Default)]
pub(super) struct Catalog {
    saved: Vec<Saved>,
    /// The digests in `index.json`, with their names.
    indexed: Vec<(String, Option<String>)>,
}

impl Catalog {
    pub(super) fn read(path: &Path) -> io::Result<Self> {
        let (file, is_compressed) = open(path)?;
        if is_compressed {
            return Self::of(tar::Archive::new(decompress(file)?).entries()?, u64::MAX);
        }
        let length = file.metadata()?.len();
        Self::of(tar::Archive::new(file).entries_with_seek()?, length)
    }

    fn of(entries: tar::Entries<'_, impl Read>, length: u64) -> io::Result<Self> {
        let damaged = || io::Error::other("it is incomplete, damaged, or no tar file");
        let mut catalog = Self::default();
        let mut why =
            "it lists no image in manifest.json or index.json; write it with `docker save`"
                .to_owned();
        for entry in entries {
            // The library's errors quote the file's bytes.
            let entry =
                entry.map_err(|it| if it.raw_os_error().is_some() { it } else { damaged() })?;
            if entry.raw_file_position().saturating_add(entry.size()) > length {
                return Err(damaged());
            }
            let (name, mut bytes) = (plain(&entry.path_bytes()), Vec::new());
            if name == "manifest.json" || name == "index.json" {
                entry.take(MAX_MANIFEST_BYTES).read_to_end(&mut bytes)?;
                if let Err(failure) = catalog.add(&name, &bytes) {
                    why = failure.to_string();
                }
            }
        }
        if catalog.saved.is_empty() && catalog.indexed.is_empty() {
            return Err(io::Error::other(why));
        }
        Ok(catalog)
    }

    fn add(&mut self, document: &str, bytes: &[u8]) -> Result<(), Failure> {
        if document == "manifest.json" {
            self.saved = parse(document, bytes)?;
            return Ok(());
        }
        let named = parse::<Listing>(document, bytes)?.manifests.into_iter().map(|link| {
            let name = NAMES.iter().find_map(|key| link.annotations.get(*key)).cloned();
            (link.digest, name)
        });
        self.indexed = named.collect();
        Ok(())
    }

    pub(super) fn root(&self, name: &Name) -> Option<Root> {
        let is_it = |text: &String| Name::parse(text).is_ok_and(|found| found == *name);
        if let Some(one) = self.saved.iter().find(|it| it.repo_tags.iter().flatten().any(is_it)) {
            return Some(Root::Saved(one.clone()));
        }
        let found = self.indexed.iter().find(|(digest, named)| match name.tag {
            Some(_) => named.as_ref().is_some_and(is_it),
            None => *digest == name.remote.digest.to_string(),
        });
        found.map(|(digest, _)| Root::Manifest(digest.clone()))
    }
}

/// A file, and whether it is compressed.
fn open(path: &Path) -> io::Result<(File, bool)> {
    let mut file = File::open(path)?;
    let is_compressed = compression(&mut BufReader::new(&file))?.is_some();
    file.rewind()?;
    Ok((file, is_compressed))
}

fn plain(name: &[u8]) -> String {
    String::from_utf8_lossy(name).trim_start_matches(['.', '/']).to_owned()
}

impl Archive {
    /// A compressed archive is expanded into a file without a name in `scratch`.
    pub(super) fn open(path: &Path, scratch: &Path, space: Space<'_>) -> io::Result<Self> {
        let (mut file, is_compressed) = open(path)?;
        if is_compressed {
            let mut stream = Limited(decompress(file)?, space);
            file = tempfile::tempfile_in(scratch)?;
            io::copy(&mut stream, &mut file)?;
            file.rewind()?;
        }
        let (mut tar, mut members, mut links) =
            (tar::Archive::new(file), HashMap::new(), Vec::new());
        for entry in tar.entries_with_seek()? {
            let entry = entry?;
            let name = plain(&entry.path_bytes());
            // Docker links to a layer that it has saved before.
            links.extend(entry.link_name_bytes().map(|target| (name.clone(), plain(&target))));
            members.insert(name, (entry.raw_file_position(), entry.size()));
        }
        for (name, target) in links {
            let place = members.get(&target).copied();
            members.extend(place.map(|place| (name, place)));
        }
        Ok(Self { file: tar.into_inner(), members })
    }

    /// A member by its name or digest. Only one can be read at a time.
    pub(super) fn member(&self, name: &str) -> Result<Take<File>, Failure> {
        let what = format!("{name} in its archive");
        let found = self.members.get(&plain(name.as_bytes()).replace("sha256:", "blobs/sha256/"));
        let (offset, size) = *found.ok_or_else(|| Failure::Missing(what.clone()))?;
        let mut file = self.file.try_clone().map_err(Failure::io(&what))?;
        file.seek(SeekFrom::Start(offset)).map_err(Failure::io(&what))?;
        Ok(file.take(size))
    }

    pub(super) fn read(&self, name: &str) -> Result<Vec<u8>, Failure> {
        let (mut member, mut bytes) = (self.member(name)?.take(MAX_MANIFEST_BYTES), Vec::new());
        member.read_to_end(&mut bytes).map_err(Failure::io(name))?;
        Ok(bytes)
    }
}
