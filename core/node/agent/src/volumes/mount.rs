//! The mounts of a container.

use super::path_of;
use super::read::relative;
use crate::env::expand;
use quorate_executor::Mount;
use quorate_kinds::k8s_openapi::api::core::v1::{Container, PodSpec, Volume, VolumeMount};
use std::cell::Cell;
use std::fs;
use std::path::{Path, PathBuf};

/// The mounts of a container. `env` is used to expand `subPathExpr`. The volumes have to exist.
/// Blocks.
///
/// # Errors
/// A mount refers to an unknown volume, or to a path outside its volume.
pub(crate) fn mounts(
    pod_dir: &Path,
    spec: &PodSpec,
    container: &Container,
    env: &[(String, String)],
) -> Result<Vec<Mount>, String> {
    let mounts = container.volume_mounts.iter().flatten();
    mounts
        .map(|mount| {
            let volume = spec.volumes.iter().flatten().find(|volume| volume.name == mount.name);
            let volume = volume.ok_or_else(|| {
                format!("volumeMount {:?} names no volume of the pod", mount.name)
            })?;
            let seen = sub_path(mount, env)
                .and_then(|sub_path| seen(&path_of(pod_dir, &volume.name), sub_path.as_deref()));
            let host_path =
                seen.map_err(|reason| format!("volumeMount {:?}: {reason}", mount.name))?;
            let read_only = mount.read_only == Some(true) || !is_writable(volume);
            Ok(Mount { host_path, task_path: mount.mount_path.clone().into(), read_only })
        })
        .collect()
}

fn is_writable(volume: &Volume) -> bool {
    let claim = volume.persistent_volume_claim.as_ref();
    volume.empty_dir.is_some()
        || volume.host_path.is_some()
        || volume.ephemeral.is_some()
        || claim.is_some_and(|claim| claim.read_only != Some(true))
}

/// The `subPath` of a mount, or its expanded `subPathExpr`.
fn sub_path(mount: &VolumeMount, env: &[(String, String)]) -> Result<Option<String>, String> {
    let Some(expression) = mount.sub_path_expr.as_deref().filter(|text| !text.is_empty()) else {
        return Ok(mount.sub_path.clone().filter(|path| !path.is_empty()));
    };
    let missing = Cell::new(false);
    let path = expand(expression, |name| {
        let value = env.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str());
        missing.set(missing.get() || value.is_none());
        value
    });
    match missing.get() {
        true => Err(format!(
            "subPathExpr {expression:?} names a variable that the container does not have"
        )),
        false => Ok(Some(path)),
    }
}

/// The path to which a mount refers, with links resolved. A missing `subPath` is created as a
/// directory with the permissions of the volume. It is an error if the path leads out of the
/// volume, for example through links that a container has created.
fn seen(volume: &Path, sub_path: Option<&str>) -> Result<PathBuf, String> {
    let real = |path: &Path| path.canonicalize().map_err(|e| format!("{}: {e}", path.display()));
    let root = real(volume)?;
    let Some(sub_path) = sub_path else { return Ok(root) };
    let mut path = root.clone();
    for part in &relative(sub_path)? {
        let next = path.join(part);
        if fs::symlink_metadata(&next).is_err() {
            let like = fs::metadata(&root).map(|found| found.permissions());
            let made = fs::create_dir(&next).and_then(|()| fs::set_permissions(&next, like?));
            made.map_err(|error| format!("{}: {error}", next.display()))?;
        }
        path = real(&next)?;
        if !path.starts_with(&root) {
            return Err(format!("subPath {sub_path:?} leads out of the volume"));
        }
    }
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};
    use std::os::unix::fs::PermissionsExt;

    fn mount(dir: &Path, volume: Value, mount: Value) -> Result<Mount, String> {
        let spec =
            json!({"containers": [{"name": "main", "volumeMounts": [mount]}], "volumes": [volume]});
        let spec: PodSpec = serde_json::from_value(spec).unwrap();
        let env = [("POD".to_owned(), "web-0".to_owned())];
        mounts(dir, &spec, &spec.containers[0], &env).map(|mut mounts| mounts.remove(0))
    }

    #[test]
    fn a_mount_shows_its_volume_and_nothing_beside_it() {
        let dir = tempfile::tempdir().unwrap();
        let volume = dir.path().canonicalize().unwrap().join("volumes/v");
        fs::create_dir_all(volume.join("real")).unwrap();
        let open = PermissionsExt::from_mode(0o777);
        fs::set_permissions(&volume, open).unwrap();
        std::os::unix::fs::symlink("real", volume.join("near")).unwrap();
        std::os::unix::fs::symlink("/etc", volume.join("far")).unwrap();
        let scratch = || json!({"name": "v", "emptyDir": {}});
        let at = |sub_path: &str| {
            let mounted = json!({"name": "v", "mountPath": "/data", "subPath": sub_path});
            mount(dir.path(), scratch(), mounted).map(|mount| mount.host_path)
        };
        assert_eq!(at(""), Ok(volume.clone()));
        assert_eq!(at("near"), Ok(volume.join("real")));
        assert_eq!(at("new/deep"), Ok(volume.join("new/deep")));
        let mode = fs::metadata(volume.join("new/deep")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o777, "whoever may write to the volume may write there");
        for path in ["far", "far/passwd", "near/../../../x"] {
            let error = at(path).unwrap_err();
            assert!(error.contains("leads out") || error.contains("leaves"), "{path}: {error}");
        }
        let expressed = |expression: &str| {
            let mounted = json!({"name": "v", "mountPath": "/data", "subPathExpr": expression});
            mount(dir.path(), scratch(), mounted).map(|mount| mount.host_path)
        };
        assert_eq!(expressed("logs/$(POD)"), Ok(volume.join("logs/web-0")));
        assert!(expressed("$(NODE)").unwrap_err().contains("names a variable"));
        let other = mount(dir.path(), scratch(), json!({"name": "w", "mountPath": "/data"}));
        assert!(other.unwrap_err().contains("\"w\" names no volume"));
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
}
