//! The directory of a state: its format, and which database in it is active.
//!
//! Pure file handling below [`super::RocksDb`]; it does not depend on the engine.
//!
//! Invariants: a non-empty directory without our format mark is left untouched. A state becomes
//! active by the atomic rename of the pointer file, so a crash at any point leaves either the old
//! state or the new one. The next open removes inactive states.
//!
//! ```text
//! FORMAT          the mark: "quorate-state 1"
//! ACTIVE          the pointer: "state-000001"
//! state-000001/   the database
//! DAMAGED         only after RocksDB has reported damage: its message
//! DIVERGED        only if the state differs from that of the other members: how that was found
//! ```

use crate::Error;
use quorate_seams::{Disk, OsDisk, disk};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

const MARK: &str = "quorate-state 1\n";
const DAMAGED: &str = "DAMAGED";
const DIVERGED: &str = "DIVERGED";

/// A directory that holds one active state.
#[derive(Clone, Debug)]
pub(super) struct StateDir {
    root: PathBuf,
}

impl StateDir {
    /// Opens the directory; creates and marks it if it is new.
    pub(super) fn open(root: &Path) -> Result<Self, Error> {
        OsDisk.create_dir_all(root).map_err(Error::io("create the directory", root))?;
        let state_dir = Self { root: root.to_owned() };
        match state_dir.mark()? {
            Some(mark) if mark == MARK => {}
            Some(mark) => return Err(state_dir.foreign(format!("has format {:?}", mark.trim()))),
            None if state_dir.is_new()? => state_dir.publish("FORMAT", MARK)?,
            None => return Err(state_dir.foreign("holds something else".into())),
        }
        if state_dir.text("ACTIVE")?.is_none() {
            state_dir.publish("ACTIVE", &format!("{}\n", name(1)))?;
        }
        state_dir.number()?;
        Ok(state_dir)
    }

    /// An existing directory, unchanged; `None` if it has no mark or pointer of this format, which
    /// [`StateDir::open`] writes or refuses.
    pub(super) fn find(root: &Path) -> Result<Option<Self>, Error> {
        let state_dir = Self { root: root.to_owned() };
        let is_ours = state_dir.mark()?.is_some_and(|mark| mark == MARK);
        Ok((is_ours && state_dir.text("ACTIVE")?.is_some()).then_some(state_dir))
    }

    /// Records durably that RocksDB has reported damage.
    pub(super) fn mark_damaged(&self, reason: &str) -> Result<(), Error> {
        self.publish(DAMAGED, &format!("{reason}\n"))
    }

    pub(super) fn mark_diverged(&self, reason: &str) -> Result<(), Error> {
        self.publish(DIVERGED, &format!("{reason}\n"))
    }

    pub(super) fn divergence(&self) -> Result<Option<String>, Error> {
        self.text(DIVERGED)
    }

    pub(super) fn is_marked_damaged(&self) -> bool {
        self.root.join(DAMAGED).exists()
    }

    pub(super) fn unmark_damaged(&self) -> Result<(), Error> {
        let path = self.root.join(DAMAGED);
        match fs::remove_file(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(Error::io("remove", path)),
        }
    }

    /// The active state's directory; it may not exist yet.
    pub(super) fn active(&self) -> Result<PathBuf, Error> {
        Ok(self.root.join(name(self.number()?)))
    }

    /// The directory for the state that follows the active one.
    pub(super) fn next(&self) -> Result<PathBuf, Error> {
        Ok(self.root.join(name(self.number()? + 1)))
    }

    /// Makes the state in [`StateDir::next`] the active one.
    pub(super) fn advance(&self) -> Result<(), Error> {
        self.publish("ACTIVE", &format!("{}\n", name(self.number()? + 1)))
    }

    /// Removes inactive states, which a crash during a replacement may have left behind.
    pub(super) fn sweep(&self) -> Result<(), Error> {
        let active = self.active()?;
        for entry in self.entries()? {
            let path = entry.path();
            let is_state = entry.file_name().to_string_lossy().starts_with("state-");
            if is_state && path != active {
                fs::remove_dir_all(&path).map_err(Error::io("remove the old state", &path))?;
            }
        }
        Ok(())
    }

    /// The format mark. Beside a valid pointer, one that no version could have written is damage.
    fn mark(&self) -> Result<Option<String>, Error> {
        match self.text("FORMAT")? {
            Some(mark) if !mark.starts_with("quorate-state ") && self.number().is_ok() => {
                let reason = format!("{} names no format", self.root.join("FORMAT").display());
                Err(Error::Corrupt { reason })
            }
            mark => Ok(mark),
        }
    }

    fn number(&self) -> Result<u64, Error> {
        let text = self.text("ACTIVE")?.unwrap_or_default();
        let number = text.trim().strip_prefix("state-").and_then(|digits| digits.parse().ok());
        number.ok_or_else(|| Error::Corrupt {
            reason: format!("{} names no state: {text:?}", self.root.join("ACTIVE").display()),
        })
    }

    /// Whether the directory is empty, except for what a crash while marking it may have left.
    fn is_new(&self) -> Result<bool, Error> {
        Ok(self.entries()?.iter().all(|entry| entry.file_name() == "FORMAT.new"))
    }

    fn entries(&self) -> Result<Vec<fs::DirEntry>, Error> {
        fs::read_dir(&self.root)
            .and_then(Iterator::collect)
            .map_err(Error::io("list the directory", &self.root))
    }

    fn text(&self, file: &str) -> Result<Option<String>, Error> {
        let path = self.root.join(file);
        match fs::read(&path) {
            Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Error::io("read", path)(error)),
        }
    }

    /// Writes a file atomically.
    fn publish(&self, file: &str, text: &str) -> Result<(), Error> {
        let path = self.root.join(file);
        disk::replace(&OsDisk, &path, text.as_bytes()).map_err(Error::io("write", &path))
    }

    fn foreign(&self, found: String) -> Error {
        Error::Format { path: self.root.clone(), found, expected: MARK.trim().into() }
    }
}

fn name(number: u64) -> String {
    format!("state-{number:06}")
}

/// Moves a directory and syncs everything in it, so that the pointer can then refer to it.
pub(super) fn adopt(from: &Path, to: &Path) -> Result<(), Error> {
    if to.exists() {
        fs::remove_dir_all(to).map_err(Error::io("remove the unfinished state", to))?;
    }
    disk::rename(&OsDisk, from, to).map_err(Error::io("move the received state from", from))?;
    disk::sync_tree(to).map_err(Error::io("sync the received state in", to))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing(dir: &Path) -> Vec<String> {
        let mut names: Vec<_> = fs::read_dir(dir)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().to_string_lossy().into_owned())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn a_directory_with_other_files_is_refused_and_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("thesis.txt"), "years of work").unwrap();
        let error = StateDir::open(dir.path()).unwrap_err();
        assert!(error.to_string().contains("holds something else"), "{error}");
        assert_eq!(listing(dir.path()), ["thesis.txt"]);
    }

    #[test]
    fn a_directory_of_another_version_is_refused_and_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("FORMAT"), "quorate-state 7\n").unwrap();
        let error = StateDir::open(dir.path()).unwrap_err();
        assert!(error.to_string().contains("quorate-state 7"), "{error}");
        assert_eq!(listing(dir.path()), ["FORMAT"]);
    }

    #[test]
    fn a_zeroed_mark_is_damage() {
        let dir = tempfile::tempdir().unwrap();
        StateDir::open(dir.path()).unwrap();
        fs::write(dir.path().join("FORMAT"), [0; 16]).unwrap();
        assert!(matches!(StateDir::find(dir.path()), Err(Error::Corrupt { .. })));
        assert!(matches!(StateDir::open(dir.path()), Err(Error::Corrupt { .. })));
    }

    #[test]
    fn a_crash_before_the_pointer_moves_rolls_back_and_after_it_finishes() {
        let dir = tempfile::tempdir().unwrap();
        let state_dir = StateDir::open(dir.path()).unwrap();
        let old = state_dir.active().unwrap();
        let new = state_dir.next().unwrap();
        fs::create_dir(&old).unwrap();
        fs::create_dir(&new).unwrap();

        let reopened = StateDir::open(dir.path()).unwrap();
        reopened.sweep().unwrap();
        assert_eq!(reopened.active().unwrap(), old);
        assert!(old.exists() && !new.exists(), "an installation without pointer is undone");

        fs::create_dir(&new).unwrap();
        state_dir.advance().unwrap();
        let reopened = StateDir::open(dir.path()).unwrap();
        reopened.sweep().unwrap();
        assert_eq!(reopened.active().unwrap(), new);
        assert!(new.exists() && !old.exists(), "the replaced state is removed");
    }
}
