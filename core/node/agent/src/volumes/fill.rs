//! Writes volumes to disk.
//!
//! Files are laid out as by a kubelet, so that programs that watch them work unchanged: a directory
//! `..<hash>` contains them all, `..data` is a symbolic link to it, and each top-level name is a
//! link through `..data`. An update creates a new directory and replaces that one link.
//!
//! `emptyDir` volumes are writable for all users. Files from ConfigMaps, Secrets and the downward
//! API belong to the pod's `fsGroup`, which may read them. Persistent volumes and host paths keep
//! their owners.

use super::claim::{ClaimedVolume, VolumeSource};
use super::{Content, File, Volumes, memory, path_of};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};

/// The link that an update replaces.
const DATA: &str = "..data";
/// The temporary name of the new link.
const NEXT: &str = "..next";

/// Opens the paths that the node provides. This blocks for as long as their file system does not
/// respond, for example because it is that of an NFS server that is down.
pub(super) fn open_paths(volumes: &mut Volumes) -> io::Result<()> {
    for (name, content) in volumes {
        let (Content::Host(host)
        | Content::Claim(ClaimedVolume { source: VolumeSource::Host(host), .. })) = content
        else {
            continue;
        };
        host.resolve().map_err(|error| of_volume(name, &error))?;
    }
    Ok(())
}

fn of_volume(name: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("volume {name:?}: {error}"))
}

/// Updates all volumes, with this group if there is one. Files that containers have written stay.
/// Blocks.
pub(crate) fn fill(pod_dir: &Path, volumes: &Volumes, group: Option<u32>) -> io::Result<()> {
    for (name, content) in volumes {
        let target = path_of(pod_dir, name);
        let filled = match content {
            Content::Empty => make_empty(&target, group),
            Content::Memory(bytes) => {
                make_empty(&target, group).and_then(|()| memory::mount_at(&target, *bytes))
            }
            Content::Files(files) => make_open(&target).and_then(|()| write(&target, files, group)),
            Content::Host(host) => host.open().and_then(|path| link(&path, &target)),
            Content::Claim(volume) => {
                volume.open(pod_dir, name, group).and_then(|path| link(&path, &target))
            }
        };
        filled.map_err(|error| of_volume(name, &error))?;
    }
    Ok(())
}

/// The names of the volumes whose files have been written before. Blocks.
pub(super) fn filled(pod_dir: &Path) -> BTreeSet<String> {
    let volumes = fs::read_dir(pod_dir.join("volumes")).into_iter().flatten().flatten();
    // Other volumes may be links to directories that contain such a link, too.
    let is_filled = |volume: &fs::DirEntry| {
        volume.file_type().is_ok_and(|kind| kind.is_dir())
            && fs::read_link(volume.path().join(DATA)).is_ok()
    };
    let filled = volumes.filter(is_filled);
    filled.filter_map(|volume| volume.file_name().into_string().ok()).collect()
}

/// Creates a directory that every user of a container can write to. An existing directory stays as
/// it is.
pub(super) fn make_empty(volume: &Path, group: Option<u32>) -> io::Result<()> {
    fs::create_dir_all(volume.parent().unwrap_or(volume))?;
    match fs::create_dir(volume) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return Ok(()),
        made => made?,
    }
    // The setgid bit makes new files belong to the group as well.
    let mode = if set_group(volume, group)? { 0o2777 } else { 0o777 };
    fs::set_permissions(volume, fs::Permissions::from_mode(mode))
}

/// Sets the group of a path, if there is one. Returns whether the path now belongs to it: an agent
/// that is not root may only use its own groups.
fn set_group(path: &Path, group: Option<u32>) -> io::Result<bool> {
    if group.is_none() {
        return Ok(false);
    }
    match chown(path, None, group) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            tracing::info!(path = %path.display(), group, "no permission to set the group of a volume");
            Ok(false)
        }
        set => set.map(|()| true),
    }
}

/// Creates a directory that everybody may enter, regardless of the agent's umask.
fn make_open(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    fs::set_permissions(directory, fs::Permissions::from_mode(0o755))
}

/// Replaces the files of a volume, unless they are unchanged and complete.
fn write(volume: &Path, files: &BTreeMap<PathBuf, File>, group: Option<u32>) -> io::Result<()> {
    let mut sum = DefaultHasher::new();
    files.hash(&mut sum);
    let name = format!("..{:016x}", sum.finish());
    let before = fs::read_link(volume.join(DATA)).ok();
    if before.as_deref() == Some(Path::new(&name)) && are_complete(&volume.join(&name), files) {
        // An earlier call may have been interrupted before it had created all links.
        return show(volume, files);
    }
    let fresh = volume.join(&name);
    remove(&fresh)?;
    for (path, file) in files {
        for above in path.ancestors().skip(1) {
            make_open(&fresh.join(above))?;
        }
        let path = fresh.join(path);
        // Nobody else may read the file before it has its final mode.
        let mut private = fs::OpenOptions::new();
        private.write(true).create_new(true).mode(0o600).open(&path)?.write_all(&file.bytes)?;
        let for_group = if set_group(&path, group)? { 0o440 } else { 0 };
        fs::set_permissions(&path, fs::Permissions::from_mode(file.mode | for_group))?;
    }
    make_open(&fresh)?;
    link(Path::new(&name), &volume.join(DATA))?;
    show(volume, files)?;
    match before.filter(|before| before != Path::new(&name)) {
        Some(before) => remove(&volume.join(before)),
        None => Ok(()),
    }
}

/// Whether the files have their full lengths. After a power failure, files that were written
/// shortly before may be empty.
fn are_complete(directory: &Path, files: &BTreeMap<PathBuf, File>) -> bool {
    files.iter().all(|(path, file)| {
        let found = fs::metadata(directory.join(path));
        found.is_ok_and(|found| usize::try_from(found.len()) == Ok(file.bytes.len()))
    })
}

/// Creates the links to the top-level files, and removes outdated links.
fn show(volume: &Path, files: &BTreeMap<PathBuf, File>) -> io::Result<()> {
    let top = |path: &PathBuf| path.iter().next().map(OsString::from);
    let wanted: BTreeSet<OsString> = files.keys().filter_map(top).collect();
    for entry in fs::read_dir(volume)? {
        let entry = entry?;
        let name = entry.file_name();
        if name.as_encoded_bytes().starts_with(b"..") {
            continue;
        }
        // A directory was created for the mount of a `subPath` that the volume did not contain. It
        // stays until there is such a file.
        match (entry.file_type()?.is_dir(), wanted.contains(&name)) {
            (true, true) => remove(&entry.path())?,
            (false, false) => fs::remove_file(entry.path())?,
            _ => {}
        }
    }
    for name in wanted {
        let shown = volume.join(&name);
        if fs::symlink_metadata(&shown).is_err() {
            symlink(Path::new(DATA).join(&name), shown)?;
        }
    }
    Ok(())
}

/// Atomically makes `at` a symbolic link to a path, whatever it pointed to before.
fn link(path: &Path, at: &Path) -> io::Result<()> {
    if fs::read_link(at).is_ok_and(|before| before == path) {
        return Ok(());
    }
    let directory = at.parent().unwrap_or(at);
    fs::create_dir_all(directory)?;
    let next = directory.join(NEXT);
    if fs::symlink_metadata(&next).is_ok() {
        fs::remove_file(&next)?;
    }
    symlink(path, &next)?;
    fs::rename(&next, at)
}

/// Removes a directory if it exists.
pub(crate) fn remove(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            let reason = format!(
                "{} contains files that a container has created as another user ({error}): delete \
                 it as root, or run this program as root",
                directory.display()
            );
            Err(io::Error::new(error.kind(), reason))
        }
        removed => removed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volumes::host::HostPath;
    use rustix::thread::{Uid, set_thread_uid};
    use std::os::unix::fs::MetadataExt;

    fn volumes(files: &[(&str, &str)]) -> Volumes {
        let file = |text: &str| File { bytes: text.as_bytes().to_vec(), mode: 0o640 };
        let files = files.iter().map(|(path, text)| (PathBuf::from(path), file(text))).collect();
        Volumes::from([("v".to_owned(), Content::Files(files))])
    }

    fn listed(volume: &Path) -> Vec<String> {
        let entries = fs::read_dir(volume).unwrap();
        let mut names: Vec<String> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names.retain(|name| !name.starts_with(".."));
        names
    }

    #[test]
    fn files_change_all_at_once_and_only_when_they_differ() {
        let dir = tempfile::tempdir().unwrap();
        let volume = dir.path().join("volumes/v");
        let old = volumes(&[("a", "1"), ("sub/b", "1")]);
        fill(dir.path(), &old, None).unwrap();
        assert_eq!(fs::read_to_string(volume.join("sub/b")).unwrap(), "1");
        let mode = fs::metadata(volume.join("a")).unwrap().permissions().mode();
        assert_eq!((listed(&volume), mode & 0o777), (vec!["a".into(), "sub".into()], 0o640));
        let first = fs::read_link(volume.join(DATA)).unwrap();
        fs::remove_file(volume.join("a")).unwrap();
        fill(dir.path(), &old, None).unwrap();
        assert_eq!(fs::read_link(volume.join(DATA)).unwrap(), first);
        assert_eq!(listed(&volume), ["a", "sub"], "a name that a crash kept back");
        // A process that has an old file open can continue to read it.
        let held = fs::File::open(volume.join("a")).unwrap();
        fill(dir.path(), &volumes(&[("a", "2"), ("c", "2")]), None).unwrap();
        assert_eq!(io::read_to_string(held).unwrap(), "1");
        assert_eq!(fs::read_to_string(volume.join("a")).unwrap(), "2");
        assert_eq!(listed(&volume), ["a", "c"]);
        assert!(!volume.join(first).exists());
        fill(dir.path(), &volumes(&[]), None).unwrap();
        assert!(listed(&volume).is_empty());
    }

    #[test]
    fn files_that_a_power_failure_has_emptied_are_written_again() {
        let dir = tempfile::tempdir().unwrap();
        let volume = dir.path().join("volumes/v");
        let files = volumes(&[("a", "1"), ("sub/b", "1")]);
        fill(dir.path(), &files, None).unwrap();
        fs::write(volume.join("sub/b"), "").unwrap();
        fill(dir.path(), &files, None).unwrap();
        let read = |name: &str| fs::read_to_string(volume.join(name)).unwrap();
        assert_eq!((read("a"), read("sub/b")), ("1".to_owned(), "1".to_owned()));
    }

    #[test]
    fn a_group_has_access_unless_the_agent_may_not_set_it() {
        let (dir, group) = (tempfile::tempdir().unwrap(), 54_321);
        let secret = File { bytes: b"1".to_vec(), mode: 0o400 };
        let volumes = Volumes::from([
            ("scratch".to_owned(), Content::Empty),
            ("v".to_owned(), Content::Files(BTreeMap::from([("a".into(), secret)]))),
        ]);
        fill(dir.path(), &volumes, Some(group)).unwrap();
        let found = ["scratch", "v/a"].map(|path| {
            let found = fs::metadata(dir.path().join("volumes").join(path)).unwrap();
            (found.gid() == group, found.mode() & 0o7777)
        });
        let expected = match chown(dir.path(), None, Some(group)) {
            Ok(()) => [(true, 0o2777), (true, 0o440)],
            Err(_) => [(false, 0o777), (false, 0o400)],
        };
        assert_eq!(found, expected);
    }

    #[test]
    fn undeletable_files_are_reported_with_a_remedy() {
        let dir = tempfile::tempdir().unwrap();
        let volume = dir.path().join("volume");
        fs::create_dir(&volume).unwrap();
        fs::write(volume.join("file"), "x").unwrap();
        let allow = |mode| fs::set_permissions(&volume, fs::Permissions::from_mode(mode)).unwrap();
        allow(0o555);
        let remove_as_user = || {
            // This works for root only. Other users cannot delete the file anyway.
            let _ = set_thread_uid(Uid::from_raw(4321));
            remove(&volume)
        };
        let removed = std::thread::scope(|scope| scope.spawn(remove_as_user).join().unwrap());
        allow(0o755);
        let error = removed.unwrap_err().to_string();
        assert!(error.contains("delete it as root"), "{error}");
    }

    #[test]
    fn a_directory_that_a_mount_has_created_gives_way_to_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("volumes/v/b");
        fill(dir.path(), &volumes(&[("a", "1")]), None).unwrap();
        fs::create_dir(&file).unwrap();
        fill(dir.path(), &volumes(&[("a", "1")]), None).unwrap();
        fill(dir.path(), &volumes(&[("a", "2")]), None).unwrap();
        assert!(file.is_dir(), "it may be mounted");
        fill(dir.path(), &volumes(&[("a", "2"), ("b", "2")]), None).unwrap();
        assert_eq!(fs::read_to_string(file).unwrap(), "2");
    }

    #[test]
    fn empty_dirs_keep_their_contents_and_host_paths_are_links() {
        let dir = tempfile::tempdir().unwrap();
        let outside = dir.path().join("outside");
        let host = HostPath::of_volume(outside.to_str().unwrap(), Some("DirectoryOrCreate"));
        let volumes = Volumes::from([
            ("scratch".to_owned(), Content::Empty),
            ("data".to_owned(), Content::Host(host.unwrap())),
        ]);
        fill(dir.path(), &volumes, None).unwrap();
        let mode = fs::metadata(dir.path().join("volumes/scratch")).unwrap().permissions().mode();
        assert_eq!(mode & 0o7777, 0o777, "whoever the containers run as can write to it");
        for name in ["scratch", "data"] {
            fs::write(dir.path().join("volumes").join(name).join("file"), "x").unwrap();
        }
        fill(dir.path(), &volumes, None).unwrap();
        assert!(dir.path().join("volumes/scratch/file").exists() && outside.join("file").exists());
        let missing = HostPath::of_volume("/none/at/all", Some("Directory")).unwrap();
        let missing = Volumes::from([("gone".to_owned(), Content::Host(missing))]);
        let error = fill(dir.path(), &missing, None).unwrap_err().to_string();
        assert!(error.contains("volume \"gone\": /none/at/all"), "{error}");
    }
}
