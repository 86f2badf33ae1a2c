//! Writes volumes to disk, or to memory if they contain secrets.
//!
//! Files are laid out as by a kubelet, so that programs that watch them work unchanged: a directory
//! `..<hash>` contains them all, `..data` is a symbolic link to it, and each top-level name is a
//! link through `..data`. An update creates a new directory and replaces that one link.
//!
//! `emptyDir` volumes are writable for all users. Files from ConfigMaps, Secrets and the downward
//! API belong to the pod's `fsGroup`, which may read them. Host paths keep their owners.

use super::claim::{ClaimedVolume, VolumeSource};
use super::directory::{create_dirs, create_file, names, target};
use super::links::show;
use super::{Content, File, Volumes, budget, memory, path_of};
use quorate_executor::{Descriptor, in_user_namespace, remove_tree};
use quorate_seams::OsDisk;
use quorate_types::io_context;
use rustix::fs::{
    AtFlags, Gid, Mode, OFlags, Uid, chmod, chownat, fchmod, fchown, fstatvfs, mkdirat, renameat,
    symlinkat, unlinkat,
};
use rustix::io::Errno;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

type Files = BTreeMap<PathBuf, File>;

/// The link that an update replaces.
pub(super) const DATA: &str = "..data";
/// The temporary name of the new link.
const NEXT: &str = "..next";

/// Opens the paths that the node provides. This blocks for as long as their file system does not
/// respond, for example because it is that of an NFS server that is down.
pub(super) fn open_paths(volumes: &mut Volumes) -> io::Result<()> {
    for (name, content) in volumes {
        let (Content::Host(host)
        | Content::Claim(ClaimedVolume {
            source: VolumeSource::Host(host) | VolumeSource::Disk(host),
            ..
        })) = content
        else {
            continue;
        };
        host.resolve().map_err(|error| of_volume(name, error))?;
    }
    Ok(())
}

fn of_volume(name: &str, error: io::Error) -> io::Error {
    io_context(format!("volume {name:?}"), error)
}

/// Updates all volumes, with this group if there is one. Files that containers have written stay.
/// Returns whether some secrets are on disk. Blocks.
pub(crate) fn fill(pod_dir: &Path, volumes: &Volumes, group: Option<u32>) -> io::Result<bool> {
    let all = own_dir(&pod_dir.join("volumes"))?;
    // A volume whose source is gone keeps its files, however many they are.
    let is_listed = |path: &PathBuf| {
        path.file_name().and_then(OsStr::to_str).is_some_and(|name| volumes.contains_key(name))
    };
    let is_rationed = budget::are_large(volumes) || !memory::secrets(pod_dir).iter().all(is_listed);
    let mut on_disk = false;
    for (name, content) in volumes {
        let mut fill_one = || match content {
            Content::Empty => make_empty(&all, name, group),
            Content::Memory(bytes) => {
                make_empty(&all, name, group)?;
                memory::mount_at(&path_of(pod_dir, name), *bytes)
            }
            Content::Files(files) => {
                write(&create_dirs(&all, name.as_ref(), None)?, files, group, false)
            }
            Content::Secret(files) => {
                let path = path_of(pod_dir, name);
                let in_memory = quorate_executor::memory::link(&path)?;
                on_disk |= !in_memory;
                write(&Descriptor::open(path)?, files, group, in_memory && is_rationed)
            }
            Content::Host(host) => link(&host.open()?, &all, name),
            Content::Claim(volume) => link(&volume.open(pod_dir, name, group)?, &all, name),
        };
        fill_one().map_err(|error| of_volume(name, error))?;
    }
    Ok(on_disk)
}

/// A directory that only the agent can change. It is created if necessary.
pub(crate) fn own_dir(path: &Path) -> io::Result<Descriptor> {
    OsDisk::create_dir_unsynced(path)?; // The agent's own path.
    Descriptor::open(path)
}

/// The names of the volumes whose files have been written before. Blocks.
pub(super) fn filled(pod_dir: &Path) -> BTreeSet<String> {
    let Ok(all) = Descriptor::open(pod_dir.join("volumes")) else { return BTreeSet::new() };
    // Other links lead to directories of the node, which may contain anything.
    let on_disk = names(&all).unwrap_or_default().into_iter();
    let on_disk = on_disk.map(|name| (all.exact(&name), name));
    let in_memory = memory::secrets(pod_dir).into_iter();
    let in_memory =
        in_memory.filter_map(|path| Some((Descriptor::open(&path), path.file_name()?.to_owned())));
    let filled = on_disk.chain(in_memory).filter_map(|(volume, name)| {
        target(&volume.ok()?, DATA)?;
        name.into_string().ok()
    });
    filled.collect()
}

/// Creates a directory that every user of a container can write to. An existing directory stays as
/// it is.
pub(super) fn make_empty(parent: &Descriptor, name: &str, group: Option<u32>) -> io::Result<()> {
    match mkdirat(parent, name, Mode::RWXU) {
        Err(Errno::EXIST) => return Ok(()),
        made => made?,
    }
    let volume = parent.exact(name)?;
    // The setgid bit makes new files belong to the group as well.
    let mode = if set_group(&volume, group)? { 0o2777 } else { 0o777 };
    Ok(chmod(volume.proc_path(), Mode::from_raw_mode(mode))?)
}

/// Sets the group of a file, if there is one. Returns whether the file now belongs to it: an agent
/// that is not root may only use its own groups.
fn set_group(file: impl AsFd, group: Option<u32>) -> io::Result<bool> {
    // To the kernel, the largest id means "no change".
    let Some(group) = group.filter(|group| *group != u32::MAX) else { return Ok(false) };
    match chownat(file, "", None, Some(Gid::from_raw(group)), AtFlags::EMPTY_PATH) {
        Err(Errno::INVAL) if in_user_namespace() => Err(io::Error::other(format!(
            "fsGroup {group} is not mapped in the node's user namespace: it needs subordinate IDs; see \
             /etc/subgid, and install uidmap"
        ))),
        Err(Errno::PERM | Errno::ACCESS) => {
            tracing::info!(group, "no permission to set the group of a volume");
            Ok(false)
        }
        set => Ok(set.map(|()| true)?),
    }
}

/// Like [`set_group`]. That takes root and, in a user namespace, a user that is mapped.
fn set_owner(file: impl AsFd, owner: Option<u32>) -> io::Result<bool> {
    let Some(owner) = owner.filter(|owner| *owner != u32::MAX) else { return Ok(false) };
    match fchown(file, Some(Uid::from_raw(owner)), None) {
        Err(Errno::PERM | Errno::INVAL) => Ok(false),
        set => Ok(set.map(|()| true)?),
    }
}

/// Replaces the files of a volume, unless they are unchanged and complete. Rationed files must
/// leave a part of their file system free.
fn write(volume: &Descriptor, files: &Files, group: Option<u32>, rationed: bool) -> io::Result<()> {
    // Everybody may enter, regardless of the agent's umask.
    const OPEN: u32 = 0o755;
    chmod(volume.proc_path(), Mode::from_raw_mode(OPEN))?;
    let mut sum = DefaultHasher::new();
    files.hash(&mut sum);
    let name = PathBuf::from(format!("..{:016x}", sum.finish()));
    // An earlier call may have been interrupted at any point.
    if target(volume, DATA).as_ref() != Some(&name) || !are_complete(volume, &name, files) {
        remove_in(volume, name.as_os_str())?;
        if rationed {
            check_room(volume, files.iter().map(|it| budget::size(it.0, it.1)).sum())?;
        }
        let fresh = create_dirs(volume, &name, Some(OPEN))?;
        for (path, file) in files {
            let dir = create_dirs(&fresh, path.parent().unwrap_or(path), Some(OPEN))?;
            // Nobody else may read the file before it has its final mode.
            let last = path.file_name().unwrap_or_default();
            let mut new = create_file(&dir, last, OFlags::EXCL, 0o600)?;
            new.write_all(&file.bytes)?;
            let for_group = if set_group(&new, group)? { 0o440 } else { 0 };
            let mode = if set_owner(&new, file.owner)? { 0o600 } else { file.mode };
            fchmod(&new, Mode::from_raw_mode(mode | for_group))?;
        }
        link(&name, volume, DATA)?;
    }
    show(volume, Path::new(""), volume)?;
    remove_versions(volume, name.as_os_str())
}

/// The machine's services and the tokens of all other pods need the same tmpfs.
pub(super) fn check_room(volume: &Descriptor, needed: u64) -> io::Result<()> {
    let room = fstatvfs(volume)?;
    let spare = room.f_bavail.saturating_sub(room.f_blocks / 4).saturating_mul(room.f_frsize);
    // A tmpfs without a limit has no blocks, or no inodes.
    if (room.f_blocks > 0 && needed > spare) || room.f_ffree < room.f_files / 4 {
        let reason = "less than a quarter of the node's memory for secrets would stay free";
        return Err(io::Error::new(io::ErrorKind::StorageFull, reason));
    }
    Ok(())
}

/// Whether the files have their full lengths. After a power failure, files that were written
/// shortly before may be empty.
fn are_complete(volume: &Descriptor, directory: &Path, files: &Files) -> bool {
    files.iter().all(|(path, file)| {
        let found = volume.exact(directory.join(path)).and_then(|found| found.metadata());
        found.is_ok_and(|found| usize::try_from(found.len()) == Ok(file.bytes.len()))
    })
}

/// Removes all versions of the files but the current one.
fn remove_versions(volume: &Descriptor, current: &OsStr) -> io::Result<()> {
    let mut names = names(volume)?;
    names.retain(|it| {
        it.as_encoded_bytes().starts_with(b"..") && it != current && target(volume, it).is_none()
    });
    names.iter().try_for_each(|name| remove_in(volume, name))
}

/// Atomically makes `name` a symbolic link to a path, whatever it pointed to before.
fn link(path: &Path, dir: &Descriptor, name: &str) -> io::Result<()> {
    if target(dir, name).is_some_and(|before| before == path) {
        return Ok(());
    }
    // If it is there and stays, the next step says so.
    let _ = unlinkat(dir, NEXT, AtFlags::empty());
    symlinkat(path, dir, NEXT)?;
    Ok(renameat(dir, NEXT, dir, name)?)
}

pub(super) fn remove_in(dir: &Descriptor, name: &OsStr) -> io::Result<()> {
    remove(&dir.proc_path().join(name))
}

/// Removes a directory if it exists.
pub(crate) fn remove(directory: &Path) -> io::Result<()> {
    match remove_tree(directory) {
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
    use quorate_test_support::{Need, require};
    use rustix::thread::set_thread_uid;
    use std::fs;
    use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
    use std::process::Command;

    fn volumes(files: &[(&str, &str)]) -> Volumes {
        let file = |text: &str| File { bytes: text.as_bytes().to_vec(), mode: 0o640, owner: None };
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
        let secret = File { bytes: b"1".to_vec(), mode: 0o400, owner: None };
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
    fn an_unmapped_group_is_reported_with_a_remedy() {
        // A process with threads cannot enter a user namespace, so the test runs itself in one.
        if std::env::var_os("UNSHARED").is_some() {
            let error = set_group(tempfile::tempfile().unwrap(), Some(54_321)).unwrap_err();
            return assert!(error.to_string().contains("/etc/subgid"), "{error}");
        }
        let unshare = |program: PathBuf| {
            let mut command = Command::new("unshare");
            command.arg("--map-root-user").arg(program).arg("an_unmapped_group_is_reported");
            command.env("UNSHARED", "1").output()
        };
        let is_allowed = unshare("true".into()).is_ok_and(|it| it.status.success());
        if require(Need::Platform("user namespaces"), is_allowed).is_some() {
            let output = unshare(std::env::current_exe().unwrap()).unwrap();
            assert!(String::from_utf8_lossy(&output.stdout).contains(" 1 passed"), "{output:?}");
        }
    }

    #[test]
    fn a_file_with_an_owner_is_private_unless_the_agent_may_not_give_it_away() {
        let (dir, user) = (tempfile::tempdir().unwrap(), 54_321);
        let token = File { bytes: b"1".to_vec(), mode: 0o644, owner: Some(user) };
        let files = Content::Files(BTreeMap::from([("token".into(), token)]));
        fill(dir.path(), &Volumes::from([("v".to_owned(), files)]), None).unwrap();
        let found = fs::metadata(dir.path().join("volumes/v/token")).unwrap();
        let expected =
            chown(dir.path(), Some(user), None).map_or((false, 0o644), |()| (true, 0o600));
        assert_eq!((found.uid() == user, found.mode() & 0o7777), expected);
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

    #[test]
    fn an_update_touches_nothing_that_links_in_the_volume_lead_to() {
        let dir = tempfile::tempdir().unwrap();
        let (volume, outside) = (dir.path().join("volumes/v"), dir.path().join("outside"));
        fs::create_dir(&outside).unwrap();
        fs::write(outside.join("b"), "1").unwrap();
        let files = volumes(&[("sub/b", "2")]);
        fill(dir.path(), &files, None).unwrap();
        let current = volume.join(fs::read_link(volume.join(DATA)).unwrap());
        for place in [current.join("sub"), current, volume.join(DATA), volume.join("..old")] {
            remove(&place).unwrap();
            symlink(&outside, &place).unwrap();
            fill(dir.path(), &files, None).unwrap();
            assert_eq!(fs::read_to_string(volume.join("sub/b")).unwrap(), "2", "{place:?}");
            assert_eq!(fs::read_to_string(outside.join("b")).unwrap(), "1", "{place:?}");
            assert_eq!(listed(&outside), ["b"]);
        }
    }

    #[test]
    fn secrets_are_in_memory_unless_an_earlier_release_has_put_them_on_disk() {
        let dir = tempfile::tempdir().unwrap();
        let secret = |name: &str, text: &str| {
            let file = File { bytes: text.into(), mode: 0o644, owner: None };
            Volumes::from([(name.to_owned(), Content::Secret([("a".into(), file)].into()))])
        };
        let path = |name: &str| dir.path().join("volumes").join(name);
        assert!(!fill(dir.path(), &secret("new", "1"), None).unwrap());
        let real = path("new/a").canonicalize().unwrap();
        assert!(!real.starts_with(dir.path().canonicalize().unwrap()), "{real:?}");
        assert_eq!(filled(dir.path()), BTreeSet::from(["new".to_owned()]));
        // A reboot.
        remove(&path("new").canonicalize().unwrap()).unwrap();
        assert!(filled(dir.path()).is_empty());
        fill(dir.path(), &secret("new", "1"), None).unwrap();
        assert_eq!(fs::read_to_string(&real).unwrap(), "1");
        memory::remove_secrets(dir.path()).unwrap();
        assert!(!real.exists() && !path("new").is_symlink());

        fill(dir.path(), &volumes(&[("a", "1")]), None).unwrap();
        let mounted = fs::metadata(path("v")).unwrap().ino();
        assert!(fill(dir.path(), &secret("v", "2"), None).unwrap());
        assert_eq!(fs::metadata(path("v")).unwrap().ino(), mounted, "containers still use it");
        assert_eq!(fs::read_to_string(path("v/a")).unwrap(), "2");
    }

    #[test]
    fn large_secrets_leave_room_for_those_of_other_pods() {
        let dir = tempfile::tempdir().unwrap();
        let place = dir.path().join("volumes/small");
        fs::create_dir_all(&place).unwrap();
        memory::mount_at(&place, 1 << 20).unwrap();
        let is_mounted = place.metadata().unwrap().dev() != dir.path().metadata().unwrap().dev();
        let need = Need::Privilege("CAP_SYS_ADMIN, for mounts");
        let Some(()) = require(need, is_mounted) else { return };
        let volume = Descriptor::open(&place).unwrap();
        memory::unmount_all(dir.path()).unwrap();
        let of = |kib: usize| {
            [("a".into(), File { bytes: vec![1; kib << 10], mode: 0o644, owner: None })].into()
        };
        let refused = write(&volume, &of(800), None, true).unwrap_err();
        assert!(refused.to_string().contains("a quarter"), "{refused}");
        write(&volume, &of(700), None, true).unwrap();
        write(&volume, &of(200), None, false).unwrap();
    }
}
