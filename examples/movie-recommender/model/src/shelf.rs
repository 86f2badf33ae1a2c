//! Numbered files on a shared volume, which one service writes and others read.
//!
//! Invariants: a file appears under its name completely or not at all, and never changes; two writers never use the
//! same number; a damaged file is detected when it is read.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use thiserror::Error;

/// Number of files of a kind that are kept.
const MAX_FILES: usize = 5;
/// Limit on the bytes that are read from a file, since anything may be on a shared volume.
const MAX_FILE_BYTES: usize = 16 * 1024 * 1024;

/// Files of one kind in a directory: `model-000001`, `model-000002` and so on.
#[derive(Clone, Debug)]
pub struct Shelf {
    dir: PathBuf,
    kind: &'static str,
}

/// Why a file cannot be used.
#[derive(Debug, Error)]
pub enum Unusable {
    /// It cannot be read.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// It is far larger than any file that is written here.
    #[error("it is larger than {} bytes", MAX_FILE_BYTES)]
    TooLarge,
    /// Its contents differ from what was written.
    #[error("its checksum is wrong")]
    Damaged,
    /// Its contents cannot be parsed.
    #[error("{0}")]
    Contents(Box<dyn std::error::Error + Send + Sync>),
}

impl Shelf {
    /// The files of a kind in a directory, which must exist.
    pub fn new(dir: impl Into<PathBuf>, kind: &'static str) -> Self {
        Self { dir: dir.into(), kind }
    }

    /// The path of a file.
    #[must_use]
    pub fn path(&self, number: u64) -> PathBuf {
        self.dir.join(format!("{}-{number:06}", self.kind))
    }

    /// The numbers of all files, the newest first.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn numbers(&self) -> io::Result<Vec<u64>> {
        let mut numbers: Vec<u64> =
            self.files()?.into_iter().filter(|(_, rest)| rest.is_empty()).map(|it| it.0).collect();
        numbers.sort_unstable_by(|a, b| b.cmp(a));
        Ok(numbers)
    }

    /// Writes the next file, removes old ones, and returns its number.
    ///
    /// # Errors
    /// The volume is full, missing or read-only. There is no new file then.
    pub fn publish(&self, contents: &[u8]) -> io::Result<u64> {
        let mut number = self.numbers()?.first().map_or(1, |newest| newest + 1);
        let draft = self.dir.join(format!("{}-{number:06}.{}", self.kind, std::process::id()));
        let written = write(&draft, contents).and_then(|()| {
            // Unlike a rename, a link fails if another writer has just used the number.
            while let Err(error) = fs::hard_link(&draft, self.path(number)) {
                if error.kind() != io::ErrorKind::AlreadyExists {
                    return Err(error);
                }
                number += 1;
            }
            Ok(())
        });
        let removed = fs::remove_file(&draft);
        written.and(removed)?;
        File::open(&self.dir)?.sync_all()?;
        self.prune()?;
        Ok(number)
    }

    /// Reads the newest valid file with a number greater than `than`. Files that cannot be used are reported to `tell`;
    /// their numbers are added to `refused`, and they are not read again.
    pub fn newer<T, E>(
        &self,
        than: u64,
        refused: &mut Vec<u64>,
        read: impl Fn(&[u8]) -> Result<T, E>,
        tell: impl Fn(&Path, &Unusable),
    ) -> Option<(u64, T)>
    where
        E: std::error::Error + Send + Sync + 'static,
    {
        // A volume that cannot be listed right now has nothing new.
        let numbers = self.numbers().unwrap_or_default();
        refused.retain(|number| numbers.contains(number));
        for number in numbers.into_iter().take_while(|number| *number > than) {
            if refused.contains(&number) {
                continue;
            }
            let path = self.path(number);
            let contents = contents(&path);
            match contents.and_then(|it| read(&it).map_err(|e| Unusable::Contents(e.into()))) {
                Ok(value) => return Some((number, value)),
                Err(error) => {
                    tell(&path, &error);
                    refused.push(number);
                }
            }
        }
        None
    }

    /// The files of this kind: their numbers, and the rest of their names.
    fn files(&self) -> io::Result<Vec<(u64, String)>> {
        let mut found = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            let rest = name.strip_prefix(self.kind).and_then(|rest| rest.strip_prefix('-'));
            let Some(rest) = rest else { continue };
            let (number, rest) = rest.split_once('.').unwrap_or((rest, ""));
            found.extend(number.parse().ok().map(|number| (number, rest.to_owned())));
        }
        Ok(found)
    }

    /// Removes old files, and drafts that killed writers have left.
    fn prune(&self) -> io::Result<()> {
        let Some(oldest) = self.numbers()?.get(MAX_FILES - 1).copied() else { return Ok(()) };
        for (number, rest) in self.files()?.into_iter().filter(|(number, _)| *number < oldest) {
            let mut path = self.path(number);
            if !rest.is_empty() {
                path.set_extension(rest);
            }
            match fs::remove_file(path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }
}

/// Writes the checksum, and then the contents.
fn write(path: &Path, contents: &[u8]) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(&crc32c::crc32c(contents).to_le_bytes())?;
    file.write_all(contents)?;
    file.sync_all()
}

fn contents(path: &Path) -> Result<Vec<u8>, Unusable> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > MAX_FILE_BYTES {
        return Err(Unusable::TooLarge);
    }
    let (checksum, contents) = bytes.split_first_chunk().ok_or(Unusable::Damaged)?;
    if crc32c::crc32c(contents) != u32::from_le_bytes(*checksum) {
        return Err(Unusable::Damaged);
    }
    Ok(contents.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;

    fn newer(
        shelf: &Shelf,
        than: u64,
        refused: &mut Vec<u64>,
    ) -> (Option<(u64, String)>, Vec<String>) {
        let told = RefCell::new(Vec::new());
        let read = |bytes: &[u8]| String::from_utf8(bytes.to_vec());
        let found =
            shelf.newer(than, refused, read, |_, why| told.borrow_mut().push(why.to_string()));
        (found, told.into_inner())
    }

    #[test]
    fn the_newest_file_that_is_good_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let shelf = Shelf::new(dir.path(), "model");
        let mut refused = Vec::new();
        assert_eq!(newer(&shelf, 0, &mut refused), (None, vec![]));
        assert_eq!(shelf.publish(b"one").unwrap(), 1);
        assert_eq!(shelf.publish(b"two").unwrap(), 2);
        assert_eq!(newer(&shelf, 0, &mut refused).0, Some((2, "two".to_owned())));
        assert_eq!(newer(&shelf, 2, &mut refused).0, None);

        let half = fs::read(shelf.path(2)).unwrap();
        fs::write(shelf.path(7), &half[..half.len() - 1]).unwrap();
        fs::write(shelf.path(8), b"").unwrap();
        assert_eq!(shelf.publish(b"\xff").unwrap(), 9);
        let (found, told) = newer(&shelf, 0, &mut refused);
        assert_eq!(found, Some((2, "two".to_owned())), "the last good one");
        assert_eq!((told.len(), &refused), (3, &vec![9, 8, 7]));
        assert_eq!(newer(&shelf, 2, &mut refused), (None, vec![]), "told once");
        File::create(shelf.path(99)).unwrap().set_len(MAX_FILE_BYTES as u64 + 1).unwrap();
        let (_, told) = newer(&shelf, 2, &mut refused);
        assert!(told[0].contains("larger than"), "{told:?}");
        fs::remove_file(shelf.path(99)).unwrap();
        assert_eq!(shelf.publish(b"ten").unwrap(), 10);
        assert_eq!(newer(&shelf, 2, &mut refused).0, Some((10, "ten".to_owned())));
    }

    #[test]
    fn old_and_temporary_files_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let shelf = Shelf::new(dir.path(), "model");
        fs::write(dir.path().join("model-000001.123"), b"of a writer that was killed").unwrap();
        fs::write(dir.path().join("features-000001"), b"of another kind").unwrap();
        for _ in 0..8 {
            shelf.publish(b"x").unwrap();
        }
        assert_eq!(shelf.numbers().unwrap(), [8, 7, 6, 5, 4]);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 6);
        assert!(Shelf::new(dir.path().join("none"), "model").publish(b"x").is_err());
    }
}
