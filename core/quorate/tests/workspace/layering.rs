//! The direction of dependencies, as `ARCHITECTURE.md` draws it. Dependencies of tests are not restricted.

use crate::{here, metadata};
use serde_json::Value;
use std::path::{Path, PathBuf};

/// The folders whose crates the crates in a folder may depend on, besides their own. The first match counts.
const WINGS: &[(&str, &[&str])] = &[
    ("core/base", &[]),
    ("core/kube/api", &["core/base"]),
    ("core/kube/net", &["core/base", "core/kube/api"]),
    ("core/kube/control", &["core/base", "core/kube/api", "core/kube/net"]),
    (
        "core/kube/node",
        &["core/base", "core/kube/api", "core/kube/net", "executors/api", "executors/supervisor"],
    ),
    ("raft-store", &["core/base"]),
    ("executors", &["core/base"]),
    ("core/placement", &["core/base"]),
    (
        "core/runtime",
        &["core/base", "core/placement", "raft-store", "executors/api", "executors/supervisor"],
    ),
    ("core/quoratectl", &["core/runtime"]),
    ("core/quorate", &["core", "raft-store", "executors"]),
    ("core/test", &["core", "raft-store", "executors"]),
];

/// Crates that take long to build or would be hard to replace: only these workspace crates may depend on them. Rust's
/// orphan rule requires `impl Kind` for Kubernetes' types to be next to the trait, in an optional part of `resources`.
const CONFINED: &[(&str, &[&str])] = &[
    ("rocksdb", &["quorate-mvcc"]),
    ("openraft", &["quorate-raft"]),
    // The benches compare calls with it.
    ("tonic", &["quorate-transport", "quorate-etcd", "quorate-client", "quorate-benches"]),
    ("etcd-client", &["quorate-client"]),
    ("bcrypt", &["quorate-auth"]),
    ("bollard", &["quorate-docker"]),
    ("landlock", &["quorate-process"]),
    (
        "ring",
        &[
            "quorate-api-client",
            "quorate-auth",
            "quorate-encryption",
            "quorate-etcd",
            "quorate-images",
            "quorate-machine",
            "quorate-server",
            "quorate-tls",
            "quorate-wasm",
        ],
    ),
    ("wasmtime", &["quorate-wasm"]),
    ("wasmtime-wasi", &["quorate-wasm"]),
    ("wasmtime-wasi-http", &["quorate-wasm"]),
    ("k8s-openapi", &["quorate-kinds", "quorate-resources", "operator"]),
    // The benches and `quorate-workspace` only set its features, see there.
    (
        "kube",
        &[
            "quorate-server",
            "quorate-testing",
            "quorate-benches",
            "quorate-workspace",
            "neighbours",
            "operator",
        ],
    ),
    // Optional in `resources`, so that a control plane without an API server is built without it.
    ("quorate-cel", &["quorate-resources", "quorate-server"]),
];

/// A package of the workspace.
struct Package {
    name: String,
    folder: PathBuf,
    is_published: bool,
    dependencies: Vec<String>,
}

fn packages() -> Vec<Package> {
    let root = here("../..").canonicalize().expect("the workspace");
    let text = |value: &Value| value.as_str().expect("a string").to_owned();
    let package = |package: &Value| {
        let manifest = PathBuf::from(text(&package["manifest_path"]));
        let folder = manifest.parent().and_then(|folder| folder.strip_prefix(&root).ok());
        let all = package["dependencies"].as_array().expect("dependencies").iter();
        Package {
            name: text(&package["name"]),
            folder: folder.map(Path::to_owned).expect("a folder in the workspace"),
            is_published: package["publish"].is_null(),
            dependencies: all
                .filter(|it| it["kind"] != "dev")
                .map(|it| text(&it["name"]))
                .collect(),
        }
    };
    metadata(&["--no-deps"])["packages"].as_array().expect("packages").iter().map(package).collect()
}

#[test]
fn crates_depend_only_on_lower_wings() {
    let packages = packages();
    for package in &packages {
        let Package { name, folder, .. } = package;
        let Some((wing, lower)) = WINGS.iter().find(|(wing, _)| folder.starts_with(wing)) else {
            assert!(!folder.starts_with("core"), "{name} is in no wing");
            continue;
        };
        for other in packages.iter().filter(|other| package.dependencies.contains(&other.name)) {
            let is_below = lower.iter().chain([wing]).any(|wing| other.folder.starts_with(wing));
            let is_allowed = is_below && (other.is_published || !package.is_published);
            assert!(is_allowed, "{name} must not depend on {}", other.name);
        }
    }
}

#[test]
fn heavy_dependencies_are_confined() {
    for Package { name, dependencies, .. } in packages() {
        for (heavy, users) in CONFINED {
            let is_used = dependencies.iter().any(|dependency| dependency == heavy);
            assert!(
                !is_used || users.contains(&&*name),
                "{heavy} belongs to {users:?}, not {name}"
            );
        }
    }
}
