//! New files and directories that get their name only once they are complete.

use super::{Disk, OsDisk};
use crate::entropy;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// A temporary name beside the final one. What has this name on drop is removed.
#[derive(Debug)]
pub struct Unfinished {
    path: PathBuf,
    temporary: PathBuf,
}

impl Unfinished {
    /// Chooses the temporary name for a new file or directory, but creates nothing.
    ///
    /// # Errors
    /// Something exists at the path ([`io::ErrorKind::AlreadyExists`]), or the path has no file
    /// name.
    pub fn new(path: &Path) -> io::Result<Self> {
        is_new(path)?;
        let name = path.file_name().ok_or_else(|| io::Error::other("is not the name of a file"))?;
        let mut name = name.to_owned();
        // Unique for each attempt: several may write a file of the same name.
        name.push(format!(".{:016x}.partial", entropy()));
        Ok(Self { path: path.to_owned(), temporary: path.with_file_name(name) })
    }

    /// Where to create the file or directory.
    #[must_use]
    pub fn temporary(&self) -> &Path {
        &self.temporary
    }

    /// Gives the file or directory its final name. Its content must be synced.
    ///
    /// # Errors
    /// By now something else has that name, or the name cannot be made durable. Nothing is left
    /// behind.
    pub fn finish(self) -> io::Result<()> {
        self.rename(|parent| OsDisk.sync_dir(parent))
    }

    fn rename(&self, sync_dir: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
        OsDisk::rename_new(&self.temporary, &self.path)
            .or_else(|error| is_new(&self.path).and(Err(error)))?;
        sync_dir(self.path.parent().unwrap_or(&self.path)).inspect_err(|_| {
            // Under its temporary name, it is removed on drop.
            let _ = fs::rename(&self.path, &self.temporary);
        })
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        // Neither a file nor a directory is there after it has been renamed.
        let _ = fs::remove_file(&self.temporary).or_else(|_| fs::remove_dir_all(&self.temporary));
    }
}

fn is_new(path: &Path) -> io::Result<()> {
    if path.exists() {
        let reason = "already exists: choose another name";
        return Err(io::Error::new(io::ErrorKind::AlreadyExists, reason));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_temporary_name_is_beside_the_final_one() {
        for path in ["backups/monday", "backups/monday/"] {
            let unfinished = Unfinished::new(Path::new(path)).unwrap();
            assert_eq!(unfinished.temporary().parent(), Some(Path::new("backups")), "{path}");
        }
    }

    #[test]
    fn nothing_is_left_if_its_name_cannot_be_made_durable() {
        let root = tempfile::tempdir().unwrap();
        let [file, directory] =
            ["file", "directory"].map(|name| Unfinished::new(&root.path().join(name)).unwrap());
        fs::write(file.temporary(), "content").unwrap();
        fs::create_dir_all(directory.temporary().join("state")).unwrap();
        for unfinished in [file, directory] {
            let renamed = unfinished.rename(|parent| {
                assert_eq!(parent, root.path());
                assert!(unfinished.path.exists() && !unfinished.temporary.exists());
                Err(io::Error::other("cannot be synced"))
            });
            assert_eq!(renamed.unwrap_err().to_string(), "cannot be synced");
        }
        assert!(OsDisk.list(root.path()).unwrap().is_empty());
    }
}
