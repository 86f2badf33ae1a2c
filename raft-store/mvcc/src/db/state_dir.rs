//! The directory of a state: its format, and which database in it is active.
//!
//! Pure file handling below [`super::RocksDb`]; it does not depend on the engine.
//!
//! Invariants: a directory with something else or of another format is left untouched. A state becomes
//! active by the atomic rename of the pointer file, so a crash at any point leaves either the old
//! state or the new one. The next open removes inactive states. Mark and pointer are written again
//! if they are lost, the pointer only while there is no choice between databases.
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
        if let Some(state_dir) = Self::find(root)? {
            return Ok(state_dir);
        }
        let state_dir = Self { root: root.to_owned() };
        if !state_dir.has_mark()? && !state_dir.is_new()? {
            return Err(state_dir.foreign("holds something else".into()));
        }
        state_dir.publish("FORMAT", MARK)?;
        state_dir.point_to(1)?;
        Ok(state_dir)
    }

    /// An existing directory, with its lost small files derived again; `None` if it has no database.
    pub(super) fn find(root: &Path) -> Result<Option<Self>, Error> {
        let state_dir = Self { root: root.to_owned() };
        let has_mark = state_dir.has_mark()?;
        let databases = state_dir.databases()?;
        match (state_dir.pointer()?, &databases[..]) {
            (_, []) => return Ok(None),
            (Some(number), _) if databases.contains(&number) => {}
            (_, [only]) => derive(&root.join("ACTIVE"), &format!("{}\n", name(*only)))?,
            _ => return Err(state_dir.no_pointer()),
        }
        if !has_mark {
            // The database records its layout too, so a newer one is still refused.
            derive(&root.join("FORMAT"), MARK)?;
        }
        derive_current(&state_dir.active()?)?;
        Ok(Some(state_dir))
    }

    /// The database that the pointer names, or else the newest one. Changes nothing.
    pub(super) fn likely_active(root: &Path) -> Result<Option<PathBuf>, Error> {
        let state_dir = Self { root: root.to_owned() };
        state_dir.has_mark()?;
        let databases = state_dir.databases()?;
        let named = state_dir.pointer()?.filter(|number| databases.contains(number));
        Ok(named.or(databases.into_iter().max()).map(|number| root.join(name(number))))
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
        self.point_to(self.number()? + 1)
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

    /// Whether the format mark is intact. Fails if it is that of another version.
    fn has_mark(&self) -> Result<bool, Error> {
        let mark = self.text("FORMAT")?.unwrap_or_default();
        let version = mark.trim().strip_prefix("quorate-state ");
        if mark.trim() != MARK.trim() && version.is_some_and(|it| it.parse::<u32>().is_ok()) {
            return Err(self.foreign(format!("has format {:?}", mark.trim())));
        }
        Ok(mark == MARK)
    }

    fn pointer(&self) -> Result<Option<u64>, Error> {
        Ok(self.text("ACTIVE")?.and_then(|text| parse_name(text.trim())))
    }

    fn point_to(&self, number: u64) -> Result<(), Error> {
        self.publish("ACTIVE", &format!("{}\n", name(number)))
    }

    fn number(&self) -> Result<u64, Error> {
        self.pointer()?.ok_or_else(|| self.no_pointer())
    }

    fn no_pointer(&self) -> Error {
        let path = self.root.join("ACTIVE");
        Error::Corrupt { reason: format!("{} names none of the states beside it", path.display()) }
    }

    /// The numbers of the databases.
    fn databases(&self) -> Result<Vec<u64>, Error> {
        if !self.root.exists() {
            return Ok(Vec::new());
        }
        let entries = self.entries()?;
        Ok(entries.iter().filter_map(|entry| parse_name(entry.file_name().to_str()?)).collect())
    }

    /// Whether the directory has nothing but mark and pointer, or their temporary files.
    fn is_new(&self) -> Result<bool, Error> {
        let is_own = |name: &str| matches!(name.split('.').next(), Some("FORMAT" | "ACTIVE"));
        Ok(self.entries()?.iter().all(|entry| entry.file_name().to_str().is_some_and(is_own)))
    }

    fn entries(&self) -> Result<Vec<fs::DirEntry>, Error> {
        fs::read_dir(&self.root)
            .and_then(Iterator::collect)
            .map_err(Error::io("list the directory", &self.root))
    }

    fn text(&self, file: &str) -> Result<Option<String>, Error> {
        read_text(&self.root.join(file))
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

fn parse_name(name: &str) -> Option<u64> {
    name.strip_prefix("state-")?.parse().ok()
}

/// The content of a small file; empty if the device cannot read it.
fn read_text(path: &Path) -> Result<Option<String>, Error> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) if disk::is_bad_block(&error) => Ok(Some(String::new())),
        Err(error) => Err(Error::io("read", path)(error)),
    }
}

fn derive(path: &Path, text: &str) -> Result<(), Error> {
    tracing::warn!("{} is missing or damaged; writing it again", path.display());
    disk::replace(&OsDisk, path, text.as_bytes()).map_err(Error::io("write", path))
}

/// Makes the file `CURRENT` of a database name its `MANIFEST`, if there is only one.
pub(super) fn derive_current(dir: &Path) -> Result<(), Error> {
    let mut names = OsDisk.list(dir).map_err(Error::io("list the directory", dir))?;
    // Without tables, the creation of the database may have been interrupted.
    let has_tables = names.iter().any(|name| name.ends_with(".sst"));
    names.retain(|name| name.starts_with("MANIFEST-"));
    let [manifest] = &names[..] else { return Ok(()) };
    let path = dir.join("CURRENT");
    let text = format!("{manifest}\n");
    if has_tables && read_text(&path)?.as_ref() != Some(&text) {
        derive(&path, &text)?;
    }
    Ok(())
}

/// Whether the state in a directory was found to differ from that of the other members.
pub(crate) fn has_diverged(root: &Path) -> bool {
    root.join(DIVERGED).exists()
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
    fn a_crash_while_the_mark_is_written_leaves_a_new_directory() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("FORMAT.tmp"), "quor").unwrap();
        StateDir::open(dir.path()).unwrap();
        assert_eq!(listing(dir.path()), ["ACTIVE", "FORMAT"]);
    }

    #[test]
    fn a_lost_pointer_is_derived_only_if_there_is_one_database() {
        let dir = tempfile::tempdir().unwrap();
        StateDir::open(dir.path()).unwrap();
        let [second, third] = [2, 3].map(|number| dir.path().join(name(number)));
        fs::create_dir(&second).unwrap();
        fs::create_dir(&third).unwrap();
        assert!(matches!(StateDir::open(dir.path()), Err(Error::Corrupt { .. })));
        fs::remove_dir(third).unwrap();
        assert_eq!(StateDir::open(dir.path()).unwrap().active().unwrap(), second);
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
