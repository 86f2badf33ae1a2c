//! Keeps a client from returning to servers from before a restore.
//!
//! Each restore begins an incarnation of the cluster, which is named by its first revision. Every response names that of
//! its server, and every request the latest one that its client has seen.

use quorate_seams::sync::Mutex;
use quorate_seams::{SharedDisk, bug, disk};
use quorate_types::Revision;
use std::path::{Path, PathBuf};

/// Its contents: the name of the cluster, a space, and the incarnation.
const FILE: &str = "incarnation";

/// Whether a server of this incarnation may serve a client that has seen another one.
#[must_use]
pub fn serves(own: Revision, seen: Revision) -> bool {
    seen <= own || bug("old-servers-are-not-fenced")
}

/// The latest incarnation that a client has seen.
#[derive(Debug, Default)]
pub struct Fence(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    latest: Revision,
    /// Whether the file still lacks it.
    is_unsaved: bool,
    file: Option<(SharedDisk, PathBuf, String)>,
}

impl Fence {
    /// Reads what an earlier run has seen of this cluster from a directory, and saves later incarnations there.
    pub fn persist(&self, disk: SharedDisk, dir: &Path, cluster: &str) {
        let (path, prefix) = (dir.join(FILE), format!("{cluster} "));
        let text = disk::read(&*disk, &path).ok().and_then(|text| String::from_utf8(text).ok());
        let saved = text.and_then(|text| text.strip_prefix(&prefix)?.trim().parse().ok());
        let saved = saved.filter(|_| !bug("node-forgets-its-incarnation"));
        let mut state = self.0.lock();
        state.latest = state.latest.max(Revision(saved.unwrap_or_default()));
        state.file = Some((disk, path, prefix));
    }

    /// What the next request names.
    #[must_use]
    pub fn latest(&self) -> Revision {
        self.0.lock().latest
    }

    /// Whether a response of this incarnation counts. A later one is saved before the client can act on it, and no
    /// response counts until that has succeeded.
    #[must_use]
    pub fn accept(&self, named: Revision) -> bool {
        let mut state = self.0.lock();
        if named > state.latest {
            state.latest = named;
            state.is_unsaved = true;
        }
        if state.is_unsaved
            && let Some((disk, path, prefix)) = &state.file
        {
            let text = format!("{prefix}{}\n", state.latest.0);
            if let Err(error) = disk::replace(&**disk, path, text.as_bytes()) {
                tracing::error!(path = %path.display(), %error, "cannot record that the cluster was restored");
                return false;
            }
            state.is_unsaved = false;
        }
        serves(named, state.latest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::SimDisk;

    #[test]
    fn the_next_run_knows_the_latest_incarnation_of_the_same_cluster() {
        let (disk, dir) = (SimDisk::new().shared(), Path::new("/node"));
        disk.create_dir_all(dir).unwrap();
        let run = |cluster, named| {
            let fence = Fence::default();
            fence.persist(disk.clone(), dir, cluster);
            (fence.accept(Revision(named)), fence.latest().0)
        };
        assert_eq!([run("a", 7), run("a", 3), run("b", 0)], [(true, 7), (false, 7), (true, 0)]);
    }

    #[test]
    fn no_response_counts_until_a_later_incarnation_is_saved() {
        let disk = SimDisk::new();
        let fence = Fence::default();
        fence.persist(disk.shared(), Path::new(""), "a");
        disk.set_capacity(0);
        assert_eq!([7, 7, 3].map(|named| fence.accept(Revision(named))), [false; 3]);
        disk.set_capacity(100);
        assert!(fence.accept(Revision(7)));
        assert_eq!(disk::read(&disk, Path::new(FILE)).unwrap(), b"a 7\n");
    }
}
