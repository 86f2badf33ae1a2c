//! Reads the files that a container's `fileKeyRef`s name. The pod's containers write them, and may do so meanwhile.

use super::directory::read_start;
use super::read::relative;
use crate::base::error::if_exists;
use crate::lifecycle::env::{EnvFile, EnvFiles};
use quorate_executor::Descriptor;
use quorate_kinds::k8s_openapi::api::core::v1::{Container, PodSpec};
use quorate_seams::spawn_blocking;
use quorate_types::{ContextError, ErrorContext};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// How large the files of one container may be together.
const MAX_BYTES: u64 = 1 << 20;

/// The files that exist.
///
/// # Errors
/// One is not a regular file in an `emptyDir`, or they are too large.
pub(crate) async fn env_files(
    pod_dir: PathBuf,
    spec: &PodSpec,
    container: &Container,
) -> Result<EnvFiles, ContextError> {
    let named = named(spec, container)?;
    if named.is_empty() {
        return Ok(EnvFiles::new());
    }
    let read = spawn_blocking(move || read_all(&pod_dir, named)).await;
    read.unwrap_or_else(|| Err("reading the volumes failed, see the agent's log".into()))
}

/// The volume and the path of each file.
fn named(
    spec: &PodSpec,
    container: &Container,
) -> Result<BTreeSet<(String, String)>, ContextError> {
    let variables = container.env.iter().flatten();
    let selectors = variables.filter_map(|it| it.value_from.as_ref()?.file_key_ref.as_ref());
    let named: BTreeSet<_> =
        selectors.map(|it| (it.volume_name.clone(), it.path.clone())).collect();
    let allowed = spec.volumes.iter().flatten().filter(|it| it.empty_dir.is_some());
    let allowed: BTreeSet<&String> = allowed.map(|it| &it.name).collect();
    if let Some((volume, _)) = named.iter().find(|(volume, _)| !allowed.contains(volume)) {
        return Err(format!("fileKeyRef: the pod has no emptyDir {volume:?}").into());
    }
    Ok(named)
}

fn read_all(pod_dir: &Path, named: BTreeSet<(String, String)>) -> Result<EnvFiles, ContextError> {
    let mut files = EnvFiles::new();
    let mut left = MAX_BYTES;
    for (volume, path) in named {
        let context = || format!("fileKeyRef: file {path:?} of volume {volume:?}");
        let within = relative(&path).with_context(context)?;
        let read = Descriptor::open(pod_dir.join("volumes"))
            .and_then(|all| all.exact(&volume)?.beneath(within))
            .and_then(|file| read_start(&file, left + 1));
        let Some(bytes) = if_exists(read).with_context(context)? else { continue };
        left = left.checked_sub(bytes.len() as u64).ok_or_else(|| {
            format!("{}: the files of a container exceed the limit of {MAX_BYTES} bytes", context())
        })?;
        let text = String::from_utf8(bytes).map_err(|_| format!("{} is not UTF-8", context()))?;
        files.insert((volume, path), EnvFile::parse(&text));
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::symlink;

    #[test]
    fn only_small_regular_files_within_the_volume_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let volume = dir.path().join("volumes/v");
        fs::create_dir_all(volume.join("directory")).unwrap();
        fs::write(dir.path().join("outside"), "A='b'").unwrap();
        fs::write(volume.join("env"), "A='b'").unwrap();
        fs::write(volume.join("large"), vec![b'#'; 1 << 20]).unwrap();
        symlink("env", volume.join("near")).unwrap();
        symlink("../../outside", volume.join("up")).unwrap();
        symlink(dir.path().join("outside"), volume.join("far")).unwrap();
        let read = |paths: &[&str]| {
            let named = paths.iter().map(|path| ("v".to_owned(), (*path).to_owned())).collect();
            read_all(dir.path(), named).map(|files| files.len())
        };
        assert_eq!(read(&["env", "near", "none"]), Ok(2));
        assert_eq!(read(&["up", "far"]), Ok(0));
        assert_eq!(read(&["large"]), Ok(1));
        assert!(read(&["env", "large"]).unwrap_err().message().contains("exceed the limit"));
        assert!(read(&["../../outside"]).is_err() && read(&["directory"]).is_err());
    }
}
