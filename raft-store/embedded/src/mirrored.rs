//! `cluster.json`, `instance.json` and `server.json` have a copy in a member's directory, from which they are repaired.
//!
//! There, the copy is replaced and deleted together with the store that it describes. A file that is missing is not
//! restored, because administrators delete it on purpose.

use crate::Error;
use crate::layout::{io, read_json, write_json};
use quorate_seams::{Seams, disk};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::path::{Path, PathBuf};

/// A file with JSON, and its copy.
pub(crate) struct Mirrored {
    pub(crate) path: PathBuf,
    pub(crate) copy: PathBuf,
}

impl Mirrored {
    /// Reads the file, which is repaired first if it is no JSON.
    pub(crate) fn read<T: DeserializeOwned>(&self, seams: &Seams) -> Result<T, Error> {
        let is_json = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).is_ok();
        if !is_json(&self.bytes(seams)?)
            && let Ok(copy) = disk::read(&*seams.disk, &self.copy)
            && is_json(&copy)
        {
            replace(seams, &self.path, &copy)?;
            tracing::warn!(path = %self.path.display(), "restored a damaged file from its copy");
        }
        read_json(seams, &self.path)
    }

    pub(crate) fn write(&self, seams: &Seams, value: &impl Serialize) -> Result<(), Error> {
        write_json(seams, &self.path, value)?;
        self.update_copy(seams)
    }

    /// Does nothing if the copy is up to date, or the member has not created its directory yet.
    pub(crate) fn update_copy(&self, seams: &Seams) -> Result<(), Error> {
        let bytes = self.bytes(seams)?;
        let is_current = disk::read(&*seams.disk, &self.copy).is_ok_and(|copy| copy == bytes);
        if is_current || !seams.disk.exists(&self.copy.with_file_name("identity")) {
            return Ok(());
        }
        replace(seams, &self.copy, &bytes)
    }

    fn bytes(&self, seams: &Seams) -> Result<Vec<u8>, Error> {
        disk::read(&*seams.disk, &self.path).map_err(|source| io(&self.path, source))
    }
}

fn replace(seams: &Seams, path: &Path, bytes: &[u8]) -> Result<(), Error> {
    disk::replace(&*seams.disk, path, bytes).map_err(|source| io(path, source))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Layout;
    use serde_json::json;
    use std::fs;

    #[test]
    fn a_damaged_file_gets_its_latest_content_back() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path());
        let seams = Seams::system();
        for file in [layout.mirrored_file(), layout.mirrored_server_file()] {
            fs::create_dir_all(file.copy.parent().unwrap()).unwrap();
            fs::write(file.copy.with_file_name("identity"), "").unwrap();
            for damaged in ["", "\0\0\0", "{\"format\": 1,"] {
                let value = json!({"format": 1, "name": damaged});
                file.write(&seams, &value).unwrap();
                fs::write(&file.path, damaged).unwrap();
                assert_eq!(file.read::<Value>(&seams).unwrap(), value);
            }
        }
    }
}
