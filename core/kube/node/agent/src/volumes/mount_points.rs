//! Mount points within read-only mounts, where a container runtime cannot create them.

use super::API_ACCESS;
use super::directory::{create_dirs, create_file, target};
use super::fill::{DATA, check_room};
use super::links::{PINNED, pin};
use super::mount::has_only_files;
use quorate_executor::{Descriptor, TaskMount, memory};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, PodSpec};
use rustix::fs::{Mode, OFlags, fchmod};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// Maximum number of names between a mount and a mount point in it.
const MAX_DEPTH: usize = 32;

/// Whose files a volume has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owner {
    Agent,
    Pods,
    Node,
}

/// The place of one mount in another.
#[derive(Debug)]
pub(crate) struct MountPoint {
    outer: PathBuf,
    owner: Owner,
    /// Relative to the outer mount.
    pub(crate) path: PathBuf,
    /// What is mounted there.
    source: PathBuf,
}

/// Those that the mounts of a container need.
pub(crate) fn mount_points(
    spec: &PodSpec,
    container: &Container,
    mounts: &[TaskMount],
) -> Vec<MountPoint> {
    let owner = |path: &Path| {
        let mut asked = container.volume_mounts.iter().flatten();
        let Some(mount) = asked.find(|it| Path::new(&it.mount_path) == path) else {
            return (path == Path::new(API_ACCESS)).then_some(Owner::Agent);
        };
        Some(match spec.volumes.iter().flatten().find(|it| it.name == mount.name)? {
            // Other pods share its files.
            volume if volume.image.is_some() => return None,
            volume if has_only_files(volume) => Owner::Agent,
            volume if volume.host_path.is_some() => Owner::Node,
            _ => Owner::Pods,
        })
    };
    let point = |inner: &TaskMount, path: &Path| {
        let above =
            mounts.iter().filter(|it| it.task_path != path && path.starts_with(&it.task_path));
        let outer = above.max_by_key(|it| it.task_path.iter().count()).filter(|it| it.read_only)?;
        Some(MountPoint {
            outer: outer.unchecked_path().to_owned(),
            owner: owner(&outer.task_path)?,
            path: path.strip_prefix(&outer.task_path).ok()?.to_owned(),
            source: inner.unchecked_path().to_owned(),
        })
    };
    let mut points = Vec::new();
    for inner in mounts {
        points.extend(point(inner, &inner.task_path));
        // In most images, this is a link.
        if let Ok(rest) = inner.task_path.strip_prefix("/var/run") {
            points.extend(point(inner, &Path::new("/run").join(rest)));
        }
    }
    points
}

impl MountPoint {
    /// Whether it lies in a volume whose files the agent replaces.
    pub(crate) fn is_among_files(&self) -> bool {
        self.owner == Owner::Agent
    }

    /// Creates it unless it exists. The pod's volumes must not be updated meanwhile. Blocks.
    pub(crate) fn create(&self) -> io::Result<()> {
        let (outer, path) = (Descriptor::open_exact(&self.outer)?, self.path.as_path());
        if outer.exact(path).is_ok() {
            return Ok(());
        }
        if path.iter().count() > MAX_DEPTH {
            return Err(io::Error::other(format!("it is more than {MAX_DEPTH} levels deep")));
        }
        if memory::roots().iter().any(|root| self.outer.starts_with(root)) {
            check_room(&outer, 0)?;
        }
        let mut mode = 0o755;
        if self.is_among_files() && target(&outer, DATA).is_some() {
            if path.as_os_str().as_encoded_bytes().starts_with(b"..") {
                return Err(io::Error::other(
                    "names that begin with two dots are the volume's own",
                ));
            }
            pin(&outer, path)?;
            mode = PINNED;
        }
        if outer.beneath(path).is_ok() {
            return Ok(());
        }
        if Descriptor::open(&self.source)?.metadata()?.is_dir() {
            return create_dirs(&outer, path, Some(mode)).map(drop);
        }
        // A `subPath` creates directories there too, but an empty file can switch off a service.
        if self.owner == Owner::Node {
            return Err(io::Error::other("no file is created in a read-only hostPath"));
        }
        let (parent, name) = path.parent().zip(path.file_name()).ok_or(ErrorKind::InvalidInput)?;
        create_file(&create_dirs(&outer, parent, Some(mode))?, name, OFlags::EXCL, 0o644)
            .and_then(|file| fchmod(file, Mode::from_raw_mode(0o644)))?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volumes::{Content, File, Volumes, fill, mounts};
    use serde_json::{Value, json};
    use std::fs;
    use std::os::unix::fs::symlink;

    fn write(dir: &Path, paths: &[&str], text: &str) {
        let file = File { bytes: text.into(), mode: 0o440, owner: None };
        let files = Content::Files(paths.iter().map(|it| (it.into(), file.clone())).collect());
        let volumes = Volumes::from([("c".into(), files), ("e".into(), Content::Empty)]);
        fill(dir, &volumes, None).unwrap();
    }

    /// Returns the mounts, and how many mount points were refused.
    fn create(dir: &Path, asked: &[(&str, &str, &str)]) -> (Vec<TaskMount>, usize) {
        let asked = asked.iter().map(|(name, sub_path, path)| {
            json!({"name": name, "subPath": sub_path, "mountPath": path, "readOnly": true})
        });
        let spec = json!({
            "containers": [{"name": "main", "volumeMounts": asked.collect::<Value>()}],
            "volumes": [
                {"name": "c", "configMap": {"name": "c"}},
                {"name": "e", "emptyDir": {}},
                {"name": "h", "hostPath": {"path": "/checked/before"}},
            ],
        });
        let spec: PodSpec = serde_json::from_value(spec).unwrap();
        let mut all = mounts(dir, &spec, &spec.containers[0], &[], &[]).unwrap();
        all.push(TaskMount::new(dir, API_ACCESS));
        let points = mount_points(&spec, &spec.containers[0], &all);
        (all, points.iter().filter(|it| it.create().is_err()).count())
    }

    #[test]
    fn mount_points_outlast_updates_and_hide_no_file_from_other_containers() {
        let dir = tempfile::tempdir().unwrap();
        let dir = &dir.path().canonicalize().unwrap();
        let volume = dir.join("volumes/c");
        let read = |path: &str| fs::read_to_string(volume.join(path)).unwrap();
        write(dir, &["a", "key", "sub/old"], "1");
        let asked = [
            ("c", "", "/run/secrets"),
            ("e", "", "/run/secrets/sub/tls"),
            ("c", "a", "/run/secrets/key"),
            ("c", "a", "/run/secrets/later"),
        ];
        assert_eq!(create(dir, &asked).1, 0);
        assert_eq!(["key", "sub/old", "later"].map(read), ["1", "1", ""]);
        let points = ["sub/tls", "key", "later", "kubernetes.io/serviceaccount"];
        let held = points.map(|path| Descriptor::open(volume.join(path)).unwrap());
        write(dir, &["a", "key", "sub/new", "later"], "2");
        assert_eq!(["a", "key", "sub/new", "later"].map(read), ["2"; 4]);
        assert!(!volume.join("sub/old").is_symlink());
        let part = create(dir, &[("c", "sub", "/sub")]).0.remove(0).unchecked_path().to_owned();
        assert!(part.join("new").symlink_metadata().unwrap().is_file());
        write(dir, &[], "");
        assert_eq!(read("key"), "");
        assert_eq!(held.map(|it| it.real_path().unwrap()), points.map(|it| volume.join(it)));
    }

    #[test]
    fn mount_points_stay_in_the_nearest_volume_and_a_host_path_gets_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let dir = &dir.path().canonicalize().unwrap();
        let (host, scratch) = (dir.join("host"), dir.join("volumes/e"));
        write(dir, &["a"], "1");
        fs::create_dir(&host).unwrap();
        symlink(&host, dir.join("volumes/h")).unwrap();
        symlink(&host, scratch.join("out")).unwrap();
        let asked = [
            ("h", "", "/h"),
            ("e", "", "/h/e"),
            ("c", "a", "/h/e/deep/file"),
            ("c", "a", "/h/file"),
            ("c", "", "/h/e/out/dir"),
        ];
        assert_eq!(create(dir, &asked).1, 2);
        assert!(scratch.join("deep/file").is_file());
        assert_eq!([host.join("e"), host].map(|it| it.read_dir().unwrap().count()), [0, 1]);
    }
}
