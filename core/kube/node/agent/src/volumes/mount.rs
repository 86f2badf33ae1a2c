//! The mounts of a container.

use super::budget::MAX_VOLUMES;
use super::directory::{create_dirs, target};
use super::drivers::DriverVolume;
use super::fill::DATA;
use super::read::relative;
use crate::lifecycle::env::expand;
use quorate_executor::{Descriptor, TaskMount};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, PodSpec, Volume, VolumeMount};
use quorate_types::{ContextError, ErrorContext};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Maximum length of a `subPath` in bytes, that of any path.
const MAX_SUB_PATH: usize = 4096;

/// The directory of a pod that stands for each `subPath` that a volume of files lacks.
const EMPTY: &str = "empty";

/// The mounts of a container. `env` is used to expand `subPathExpr`, and `host_paths` are the
/// directories that the node allows. The volumes have to exist. Blocks.
///
/// # Errors
/// A mount refers to an unknown volume, or to a path outside its volume.
pub(crate) fn mounts(
    pod_dir: &Path,
    spec: &PodSpec,
    container: &Container,
    env: &[(String, String)],
    host_paths: &[PathBuf],
) -> Result<Vec<TaskMount>, ContextError> {
    let asked = container.volume_mounts.as_deref().unwrap_or_default();
    if asked.len() > MAX_VOLUMES {
        return Err(
            format!("the container has more than the limit of {MAX_VOLUMES} volumeMounts").into()
        );
    }
    let volumes: BTreeMap<&str, &Volume> =
        spec.volumes.iter().flatten().map(|volume| (volume.name.as_str(), volume)).collect();
    let env = env.iter().rev().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let (writers, mut mounts) = (writers(spec, container, &volumes), Vec::new());
    for mount in asked {
        let context = || format!("volumeMount {:?}", mount.name);
        let volume = *volumes
            .get(mount.name.as_str())
            .ok_or_else(|| format!("volumeMount {:?} names no volume of the pod", mount.name))?;
        let sub_path = sub_path(mount, &env).with_context(context)?;
        let (root, host_path) = find(pod_dir, volume, sub_path.as_deref())
            .map_err(|error| {
                ContextError::new(format!("{}{error}", label(mount))).with_source(error)
            })
            .with_context(context)?;
        let mut given = TaskMount::new(&host_path, &mount.mount_path);
        if let Some(sub_path) = sub_path.filter(|_| !has_only_files(volume)) {
            given.exact = true;
            // Through a link, this mount may itself lie above those of the others.
            let has_link = host_path != root.join(&sub_path);
            let is_above =
                |dir: &&Path| has_link || (sub_path.starts_with(dir) && sub_path != *dir);
            given.contested =
                writers.get(&storage(volume)).is_some_and(|dirs| dirs.iter().any(is_above));
        } else if volume.host_path.is_some() && is_replaceable(&host_path, host_paths) {
            given.exact = true;
        }
        given.read_only = mount.read_only == Some(true) || !is_writable(volume);
        mounts.push(given);
    }
    Ok(mounts)
}

/// The directories that the containers which run beside this one can write, by [`storage`].
fn writers<'a>(
    spec: &'a PodSpec,
    container: &Container,
    volumes: &BTreeMap<&str, &'a Volume>,
) -> BTreeMap<(bool, &'a str), Vec<&'a Path>> {
    let is_sidecar = |it: &Container| it.restart_policy.as_deref() == Some("Always");
    let init = spec.init_containers.as_deref().unwrap_or_default();
    let runs_first = init.iter().any(|it| it.name == container.name && !is_sidecar(it));
    let others = spec.containers.iter().filter(|_| !runs_first);
    let others = others.chain(init.iter().filter(|it| is_sidecar(it)));
    let others = others.filter(|it| it.name != container.name).map(|it| &it.volume_mounts);
    let ephemeral = spec.ephemeral_containers.iter().flatten().map(|it| &it.volume_mounts);
    let mut writers = BTreeMap::<_, Vec<_>>::new();
    for mount in others.chain(ephemeral).flatten().flatten() {
        let volume = volumes.get(mount.name.as_str()).copied();
        if let Some(volume) = volume.filter(|it| is_writable(it) && mount.read_only != Some(true)) {
            // A `subPathExpr` may expand to anything, so it counts as the whole volume.
            let dir = mount.sub_path.as_deref().unwrap_or_default();
            writers.entry(storage(volume)).or_default().push(Path::new(dir));
        }
    }
    writers
}

/// Identifies the files of a volume: several volumes may name one claim.
fn storage(volume: &Volume) -> (bool, &str) {
    match &volume.persistent_volume_claim {
        Some(claim) => (true, &claim.claim_name),
        None => (false, &volume.name),
    }
}

/// Whether a pod can mount a directory above this real path. If the node allows `/`, no link could
/// lead to anything else.
fn is_replaceable(path: &Path, allowed: &[PathBuf]) -> bool {
    let real = allowed.iter().filter_map(|dir| Descriptor::open(dir).ok()?.real_path().ok());
    let above: Vec<PathBuf> = real.filter(|dir| path.starts_with(dir) && path != dir).collect();
    !above.is_empty() && above.iter().all(|dir| dir.parent().is_some())
}

/// Whether the agent writes the files of a volume, and updates them.
pub(super) fn has_only_files(volume: &Volume) -> bool {
    !is_writable(volume)
        && volume.persistent_volume_claim.is_none()
        && volume.nfs.is_none()
        && volume.csi.is_none()
        && volume.image.is_none()
}

fn is_writable(volume: &Volume) -> bool {
    let claim = volume.persistent_volume_claim.as_ref();
    volume.empty_dir.is_some()
        || volume.host_path.is_some()
        || volume.ephemeral.is_some()
        || volume.nfs.as_ref().is_some_and(|it| it.read_only != Some(true))
        || volume.csi.as_ref().is_some_and(|it| it.read_only != Some(true))
        || claim.is_some_and(|claim| claim.read_only != Some(true))
}

/// How errors name the `subPath` of a mount. An expanded one may contain the value of a Secret.
fn label(mount: &VolumeMount) -> String {
    match (mount.sub_path_expr.as_deref(), mount.sub_path.as_deref()) {
        (Some(text), _) if !text.is_empty() => format!("subPathExpr {text:?}: "),
        (_, Some(text)) if !text.is_empty() => format!("subPath {text:?}: "),
        _ => String::new(),
    }
}

/// The `subPath` of a mount, or its expanded `subPathExpr`.
fn sub_path(
    mount: &VolumeMount,
    env: &BTreeMap<&str, &str>,
) -> Result<Option<PathBuf>, ContextError> {
    let refused = |reason: &str| ContextError::new(format!("{}it {reason}", label(mount)));
    let (missing, added) = (Cell::new(false), Cell::new(0_usize));
    let value = |name: &str| {
        let value = env.get(name).copied();
        missing.set(missing.get() || value.is_none());
        added.set(added.get().saturating_add(value.map_or(0, str::len)));
        value.filter(|_| added.get() <= MAX_SUB_PATH)
    };
    let path = match (mount.sub_path_expr.as_deref(), mount.sub_path.as_deref()) {
        (Some(expression), _) if !expression.is_empty() => expand(expression, value),
        (_, Some(path)) if !path.is_empty() => path.to_owned(),
        _ => return Ok(None),
    };
    if missing.get() {
        return Err(refused("names a variable that the container does not have"));
    }
    if added.get().max(path.len()) > MAX_SUB_PATH {
        return Err(refused(&format!("is longer than the limit of {MAX_SUB_PATH} bytes")));
    }
    if Path::new(&path) == Path::new(".") {
        return Ok(None);
    }
    relative(&path).map(Some).map_err(|_| refused("leaves the volume"))
}

/// The real paths of a volume and of what a mount refers to. A missing `subPath` is created as a
/// directory with the permissions of the volume. It is an error if the path leads out of the
/// volume, for example through links that a container has created.
fn find(pod_dir: &Path, of: &Volume, sub_path: Option<&Path>) -> io::Result<(PathBuf, PathBuf)> {
    let (volume, sub_path) = (of.name.as_str(), sub_path.unwrap_or(Path::new("")));
    let all = Descriptor::open(pod_dir.join("volumes"))?;
    let root = match target(&all, volume) {
        None => all.exact(volume)?,
        // A driver may provide its volume as a link.
        Some(path) if DriverVolume::path(pod_dir, volume).as_ref() == Some(&path) => {
            Descriptor::open(path)?
        }
        // It had no links when it was checked.
        Some(path) => Descriptor::open_exact(path)?,
    };
    // Other pods share the files of an image, so nothing is created among them.
    if of.image.is_some() {
        return Ok((root.real_path()?, root.beneath(sub_path)?.real_path()?));
    }
    let mode = root.metadata()?.mode() & 0o7777;
    // The visible name may be a mount point, whose links work only in the whole volume.
    let current = Path::new(DATA).join(sub_path);
    let is_part = has_only_files(of) && sub_path.iter().next().is_some_and(|first| first != DATA);
    let sub_path = if is_part { current.as_path() } else { sub_path };
    // Such a volume may be in memory, and has a budget that new directories would get around.
    if has_only_files(of) && root.beneath(sub_path).is_err() {
        let empty = create_dirs(&Descriptor::open(pod_dir)?, Path::new(EMPTY), Some(0o755))?;
        return Ok((root.real_path()?, empty.real_path()?));
    }
    let found = create_dirs(&root, sub_path, Some(mode))?;
    let (root, found) = (root.real_path()?, found.real_path()?);
    if !found.starts_with(&root) {
        return Err(io::Error::other("it has been moved out of the volume"));
    }
    Ok((root, found))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};
    use std::collections::BTreeSet;
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    fn mount(dir: &Path, volume: Value, mount: Value) -> Result<TaskMount, ContextError> {
        let spec =
            json!({"containers": [{"name": "main", "volumeMounts": [mount]}], "volumes": [volume]});
        let spec: PodSpec = serde_json::from_value(spec).unwrap();
        let env = [("POD".to_owned(), "web-0".to_owned())];
        mounts(dir, &spec, &spec.containers[0], &env, &[]).map(|mut mounts| mounts.remove(0))
    }

    #[test]
    fn a_mount_shows_its_volume_and_nothing_beside_it() {
        let dir = tempfile::tempdir().unwrap();
        let volume = dir.path().canonicalize().unwrap().join("volumes/v");
        fs::create_dir_all(volume.join("real")).unwrap();
        let open = PermissionsExt::from_mode(0o777);
        fs::set_permissions(&volume, open).unwrap();
        symlink("real", volume.join("near")).unwrap();
        symlink("/etc", volume.join("far")).unwrap();
        let scratch = || json!({"name": "v", "emptyDir": {}});
        let with = |field: &str, value: &str| {
            let mounted = json!({"name": "v", "mountPath": "/data", field: value});
            mount(dir.path(), scratch(), mounted).map(|mount| mount.unchecked_path().to_owned())
        };
        let at = |sub_path| with("subPath", sub_path);
        assert_eq!(at(""), Ok(volume.clone()));
        assert_eq!(at("near"), Ok(volume.join("real")));
        assert_eq!(at("new/deep"), Ok(volume.join("new/deep")));
        let mode = fs::metadata(volume.join("new/deep")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o777, "whoever may write to the volume may write there");
        for path in ["far", "far/passwd", "near/../../../x"] {
            let error = at(path).unwrap_err().message().to_owned();
            assert!(error.contains("leads out") || error.contains("leaves"), "{path}: {error}");
        }
        assert_eq!(with("subPathExpr", "logs/$(POD)"), Ok(volume.join("logs/web-0")));
        let refusal = |text: &str| with("subPathExpr", text).unwrap_err().message().to_owned();
        assert!(refusal("$(NODE)").contains("names a variable"));
        assert!(refusal(&"$(POD)".repeat(1000)).contains("limit of 4096 bytes"));
        assert!(!refusal("far/$(POD)").contains("web-0"), "it may be a secret");
        let other = mount(dir.path(), scratch(), json!({"name": "w", "mountPath": "/data"}));
        assert!(other.unwrap_err().message().contains("\"w\" names no volume"));
    }

    #[test]
    fn projected_volumes_are_mounted_read_only() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("volumes/v")).unwrap();
        let read_only = |volume: Value| {
            let mounted = json!({"name": "v", "mountPath": "/data"});
            mount(dir.path(), volume, mounted).unwrap().read_only
        };
        let claim = |read_only: bool| json!({"name": "v", "persistentVolumeClaim": {"claimName": "c", "readOnly": read_only}});
        assert!(!read_only(json!({"name": "v", "emptyDir": {}})));
        assert!(read_only(json!({"name": "v", "configMap": {"name": "c"}})));
        assert!(read_only(claim(true)) && !read_only(claim(false)));
    }

    #[test]
    fn executors_are_told_which_paths_can_be_replaced_and_notice_it() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().canonicalize().unwrap();
        let (volume, allowed) = (dir.join("volumes/v"), dir.join("allowed"));
        fs::create_dir_all(&volume).unwrap();
        fs::create_dir_all(allowed.join("inner")).unwrap();
        symlink(".", volume.join("all")).unwrap();
        symlink(&allowed, dir.join("volumes/outer")).unwrap();
        symlink(allowed.join("inner"), dir.join("volumes/inner")).unwrap();
        let beside = |other: Value| {
            let at = |name: &str, sub: &str| json!({"name": name, "mountPath": format!("/{name}/{sub}"), "subPath": sub});
            let own =
                [at("v", ""), at("v", "a/b"), at("v", "all"), at("outer", ""), at("inner", "")];
            let host = |name: &str| json!({"name": name, "hostPath": {"path": "/checked/before"}});
            let spec = json!({
                "containers": [{"name": "main", "volumeMounts": own}, {"name": "other", "volumeMounts": [other]}],
                "volumes": [{"name": "v", "emptyDir": {}}, host("outer"), host("inner")],
            });
            let spec: PodSpec = serde_json::from_value(spec).unwrap();
            mounts(&dir, &spec, &spec.containers[0], &[], std::slice::from_ref(&allowed))
        };
        let set = |paths: &[&str]| paths.iter().map(PathBuf::from).collect::<BTreeSet<_>>();
        for (sub_path, read_only, contested) in [
            ("", false, &["/v/a/b", "/v/all"][..]),
            ("a", false, &["/v/a/b", "/v/all"]),
            ("a/b", false, &["/v/all"]),
            ("", true, &[]),
        ] {
            let other =
                json!({"name": "v", "mountPath": "/v", "subPath": sub_path, "readOnly": read_only});
            let found = beside(other).unwrap();
            let paths = |has: fn(&&TaskMount) -> bool| {
                BTreeSet::from_iter(found.iter().filter(has).map(|it| it.task_path.clone()))
            };
            assert_eq!(paths(|it| it.exact), set(&["/v/a/b", "/v/all", "/inner"]));
            assert_eq!(paths(|it| it.contested), set(contested), "{sub_path:?}");
        }
        let whole = || json!({"name": "v", "mountPath": "/v"});
        let given = beside(whole()).unwrap().remove(1).unchecked_path().to_owned();
        Descriptor::open_exact(&given).unwrap();
        fs::remove_dir(&given).unwrap();
        symlink(&allowed, &given).unwrap();
        assert!(Descriptor::open_exact(&given).is_err());
        fs::remove_file(&given).unwrap();
        fs::remove_dir(allowed.join("inner")).unwrap();
        symlink(&dir, allowed.join("inner")).unwrap();
        assert!(
            beside(whole()).unwrap_err().message().contains("symbolic link"),
            "after it was checked"
        );
    }

    #[test]
    fn a_sub_path_that_a_secret_lacks_is_empty_and_creates_nothing_in_it() {
        let dir = tempfile::tempdir().unwrap();
        let volume = dir.path().join("volumes/v");
        fs::create_dir_all(&volume).unwrap();
        let mounted = json!({"name": "v", "mountPath": "/data", "subPath": "a/b/c"});
        let found = mount(dir.path(), json!({"name": "v", "secret": {}}), mounted).unwrap();
        assert!(found.read_only);
        assert_eq!(
            [found.unchecked_path().to_owned(), volume].map(|it| fs::read_dir(it).unwrap().count()),
            [0, 0]
        );
    }
}
