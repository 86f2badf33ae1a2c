//! A lint for the code that handles what pods name or can change: it uses
//! [`quorate_executor::Descriptor`], not paths. Clippy can forbid methods only for whole crates.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod jobs;

use std::fs;
use std::path::{Path, PathBuf};

/// The files and directories of that code.
const GUARDED: [&str; 17] = [
    "core/kube/node/agent/src/node/logs",
    "core/kube/node/agent/src/pod/managed_files",
    "core/kube/node/agent/src/pod/managed_files.rs",
    "core/kube/node/agent/src/pod/pod_volumes.rs",
    "core/kube/node/agent/src/pod/relabel.rs",
    "core/kube/node/agent/src/pod/termination.rs",
    "core/kube/node/agent/src/volumes",
    "executors/api/src/disk.rs",
    "executors/docker/src/pins.rs",
    "executors/images/src/layers/unpack.rs",
    "executors/oci/src/user.rs",
    "executors/process/src/shim/bundle.rs",
    "executors/process/src/shim/mount_points.rs",
    "executors/supervisor/src/logs",
    "executors/wasm/src/guest.rs",
    "executors/wasm/src/image.rs",
    "executors/wasm/src/mounts.rs",
];

/// These only keep the directories around volumes, which no pod sees.
const EXEMPT: [&str; 6] = [
    "volumes/drivers/nfs.rs",
    "volumes/drivers/unpublish.rs",
    "volumes/drivers/records.rs",
    "volumes/local.rs",
    "volumes/memory.rs",
    "tests.rs",
];

/// The comment for a line whose path no pod can change.
const OWN: &str = "// The agent's own path.";

/// The beginnings of calls that resolve a path each time.
const PLAIN: [&str; 19] = [
    "fs::canonicalize(",
    "fs::chown(",
    "fs::copy(",
    "fs::create_dir",
    "fs::hard_link(",
    "fs::metadata(",
    "fs::read",
    "fs::remove_",
    "fs::rename(",
    "fs::set_permissions(",
    "fs::symlink",
    "fs::write(",
    "File::create",
    "File::open(",
    "File::options(",
    "OpenOptions::new(",
    ".canonicalize()",
    "exists()",
    ".symlink_metadata()",
];

fn files(path: PathBuf) -> Vec<PathBuf> {
    match fs::read_dir(&path) {
        Ok(entries) => entries.flat_map(|entry| files(entry.unwrap().path())).collect(),
        Err(_) => vec![path],
    }
}

/// The lines before a file's tests that use a plain path.
fn plain_lines(text: &str) -> Vec<&str> {
    let code = text.lines().take_while(|line| *line != "mod tests {");
    let code = code.filter(|line| !line.trim_start().starts_with("//") && !line.ends_with(OWN));
    code.filter(|line| PLAIN.iter().any(|call| line.contains(call))).collect()
}

#[test]
fn what_pods_can_change_is_not_used_by_its_path() {
    let sample = format!("fs::read(a);\nfs::read(b); {OWN}\nmod tests {{\nfs::read(c);");
    assert_eq!(plain_lines(&sample), ["fs::read(a);"]);
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut found = Vec::new();
    for file in GUARDED.iter().flat_map(|place| files(root.join(place))) {
        if !EXEMPT.iter().any(|name| file.ends_with(name)) {
            let (text, name) = (fs::read_to_string(&file).unwrap(), file.display());
            found.extend(plain_lines(&text).iter().map(|line| format!("{name}: {}", line.trim())));
        }
    }
    assert!(found.is_empty(), "use a Descriptor, or end the line with `{OWN}`: {found:#?}");
}
