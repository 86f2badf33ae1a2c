//! Finds images in the archives of `docker save` and in OCI archives, without extracting those.

use super::documents::{Listing, parse};
use super::name::Name;
use crate::Failure;
use crate::registry::MAX_MANIFEST_BYTES;
use serde::Deserialize;
use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Take};
use std::path::Path;

const NAMES: [&str; 2] = ["io.containerd.image.name", "org.opencontainers.image.ref.name"];

/// An uncompressed archive, with the offsets and sizes of its members.
pub(super) struct Archive {
    file: File,
    members: HashMap<String, (u64, u64)>,
}

/// An entry of Docker's `manifest.json`.
#[derive(Deserialize)]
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

impl Archive {
    /// The first `*.tar` of a directory that has the image. Unreadable ones are skipped.
    pub(super) fn find(dir: &Path, name: &Name) -> Option<(Self, Root)> {
        let mut paths: Vec<_> = fs::read_dir(dir).ok()?.flatten().map(|it| it.path()).collect();
        paths.retain(|path| path.extension().is_some_and(|it| it == "tar"));
        paths.sort();
        paths.iter().find_map(|path| {
            let archive = Self::open(path).ok()?;
            let root = archive.root(name)?;
            Some((archive, root))
        })
    }

    fn open(path: &Path) -> io::Result<Self> {
        let (mut tar, mut members) = (tar::Archive::new(File::open(path)?), HashMap::new());
        let mut links = Vec::new();
        let plain =
            |name: &[u8]| String::from_utf8_lossy(name).trim_start_matches(['.', '/']).to_owned();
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

    fn root(&self, name: &Name) -> Option<Root> {
        let is_it = |text: &String| Name::parse(text).is_ok_and(|found| found == *name);
        if let Ok(all) = self.read("manifest.json").and_then(|it| parse::<Vec<Saved>>("it", &it))
            && let Some(one) = all.into_iter().find(|it| it.repo_tags.iter().flatten().any(is_it))
        {
            return Some(Root::Saved(one));
        }
        let index: Listing = parse("it", &self.read("index.json").ok()?).ok()?;
        let found = index.manifests.into_iter().find(|link| match name.tag {
            Some(_) => NAMES.iter().find_map(|key| link.annotations.get(*key)).is_some_and(is_it),
            None => link.digest == name.remote.digest.to_string(),
        });
        found.map(|link| Root::Manifest(link.digest))
    }

    /// A member by its name or digest. Only one can be read at a time.
    pub(super) fn member(&self, name: &str) -> Result<Take<File>, Failure> {
        let what = format!("{name} in its archive");
        let found = self.members.get(&name.replace("sha256:", "blobs/sha256/"));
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
