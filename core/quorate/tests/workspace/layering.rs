//! Enforces the architecture: allowed dependencies between crates, where heavy crates may be used, and licences. It
//! reads `cargo metadata`, so an error names the manifest that breaks a rule.

use crate::metadata;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Every crate of the workspace, with the workspace crates that it may depend on.
const ALLOWED: &[(&str, &[&str])] = &[
    ("quorate-types", &[]),
    ("quorate-seams", &["quorate-types"]),
    ("quorate-metrics", &[]),
    ("quorate-tls", &[]),
    ("quorate-macros", &[]),
    ("quorate-store", &["quorate-types", "quorate-seams"]),
    ("quorate-auth", &["quorate-types", "quorate-seams", "quorate-store"]),
    ("quorate-resources", &["quorate-types", "quorate-seams", "quorate-store"]),
    ("quorate-kinds", &["quorate-types", "quorate-resources"]),
    (
        "quorate-reconcile",
        &[
            "quorate-types",
            "quorate-seams",
            "quorate-metrics",
            "quorate-store",
            "quorate-resources",
        ],
    ),
    ("quorate-scheduler", CONTROL),
    ("quorate-controllers", CONTROL),
    ("quorate-network", NETWORK),
    ("quorate-ingress", INGRESS),
    ("quorate-dns", CONTROL),
    ("quorate-pod-network", &[]),
    ("quorate-pod-tests", &[]),
    ("quorate-agent", AGENT),
    (
        "quorate-api-client",
        &["quorate-types", "quorate-seams", "quorate-store", "quorate-resources", "quorate-tls"],
    ),
    ("quorate-server", SERVER),
    ("quorate-simulated", CONTROL),
    ("quorate-testing", TESTING),
    ("quorate-executor", &["quorate-types"]),
    ("quorate-conformance", EXECUTOR),
    (
        "quorate-images",
        &["quorate-types", "quorate-seams", "quorate-metrics", "quorate-executor", "quorate-tls"],
    ),
    ("quorate-process", FETCHING),
    ("quorate-docker", EXECUTOR),
    ("quorate-wasm", FETCHING),
    ("quorate-bolt", &[]),
    ("quorate-log", BASE),
    ("quorate-mvcc", &["quorate-types", "quorate-seams", "quorate-store", "quorate-auth"]),
    (
        "quorate-raft",
        &["quorate-types", "quorate-seams", "quorate-store", "quorate-log", "quorate-mvcc"],
    ),
    (
        "quorate-transport",
        &[
            "quorate-types",
            "quorate-seams",
            "quorate-store",
            "quorate-auth",
            "quorate-raft",
            "quorate-tls",
        ],
    ),
    (
        "quorate-member",
        &[
            "quorate-types",
            "quorate-seams",
            "quorate-store",
            "quorate-auth",
            "quorate-log",
            "quorate-mvcc",
            "quorate-raft",
            "quorate-transport",
            "quorate-metrics",
        ],
    ),
    (
        "quorate-etcd",
        &[
            "quorate-types",
            "quorate-seams",
            "quorate-store",
            "quorate-auth",
            "quorate-member",
            "quorate-bolt",
            "quorate-metrics",
        ],
    ),
    ("quorate-etcd-tests", &[]),
    ("quorate-raft-tests", &[]),
    ("quorate-store-tests", &[]),
    ("quorate-client", BASE),
    ("quorate", &["*"]),
    ("quorate-sim", &["*"]),
    ("quorate-cluster-sim", &["*"]),
    ("quorate-examples", &["*"]),
    ("game", &["*"]),
    ("operator", &[]),
    ("quickstart", &["*"]),
    ("mini-kube", &["*"]),
    ("movie-recommender", &["*"]),
    ("movie-recommender-guest", &["quorate-metrics"]),
    ("movie-recommender-model", &[]),
    ("movie-recommender-web", &["quorate-metrics", "quorate-seams"]),
    ("quorate-benches", &["*"]),
    ("quorate-workspace", &["*"]),
];
const BASE: &[&str] = &["quorate-types", "quorate-seams", "quorate-store"];
const EXECUTOR: &[&str] = &["quorate-types", "quorate-seams", "quorate-executor"];
/// Executors that download programs to the node themselves.
const FETCHING: &[&str] = &["quorate-types", "quorate-seams", "quorate-executor", "quorate-images"];
const CONTROL: &[&str] = &[
    "quorate-types",
    "quorate-seams",
    "quorate-store",
    "quorate-resources",
    "quorate-kinds",
    "quorate-reconcile",
];
const NETWORK: &[&str] = &[
    "quorate-types",
    "quorate-seams",
    "quorate-store",
    "quorate-resources",
    "quorate-kinds",
    "quorate-reconcile",
    "quorate-pod-network",
];
const INGRESS: &[&str] = &[
    "quorate-tls",
    "quorate-types",
    "quorate-seams",
    "quorate-store",
    "quorate-resources",
    "quorate-kinds",
    "quorate-reconcile",
    "quorate-network",
];
const SERVER: &[&str] = &[
    "quorate-tls",
    "quorate-metrics",
    "quorate-types",
    "quorate-seams",
    "quorate-store",
    "quorate-auth",
    "quorate-resources",
    "quorate-kinds",
    "quorate-reconcile",
];
/// A whole control plane, without heavy crates and without executors.
const TESTING: &[&str] = &[
    "quorate-types",
    "quorate-seams",
    "quorate-store",
    "quorate-resources",
    "quorate-kinds",
    "quorate-reconcile",
    "quorate-controllers",
    "quorate-scheduler",
    "quorate-network",
    "quorate-server",
    "quorate-simulated",
];
const AGENT: &[&str] = &[
    "quorate-tls",
    "quorate-types",
    "quorate-seams",
    "quorate-store",
    "quorate-resources",
    "quorate-kinds",
    "quorate-reconcile",
    "quorate-executor",
    "quorate-network",
    "quorate-pod-network",
    "quorate-dns",
];

/// Crates that take long to build or would be hard to replace: only these workspace crates may depend on them. Rust's
/// orphan rule requires `impl Kind` for Kubernetes' types to be next to the trait, in an optional part of `resources`.
const CONFINED: &[(&str, &[&str])] = &[
    ("rocksdb", &["quorate-mvcc"]),
    ("openraft", &["quorate-raft"]),
    ("tonic", &["quorate-transport", "quorate-etcd", "quorate-client"]),
    ("etcd-client", &["quorate-client"]),
    ("bcrypt", &["quorate-auth"]),
    ("bollard", &["quorate-docker"]),
    ("landlock", &["quorate-process"]),
    ("ring", &["quorate-auth", "quorate-etcd", "quorate-images", "quorate-wasm"]),
    ("wasmtime", &["quorate-wasm"]),
    ("wasmtime-wasi", &["quorate-wasm"]),
    ("wasmtime-wasi-http", &["quorate-wasm"]),
    ("k8s-openapi", &["quorate-kinds", "quorate-resources", "operator"]),
    // The benches only set its features, see there.
    ("kube", &["quorate-server", "quorate-testing", "quorate-benches", "operator"]),
    ("kube-cel", &["quorate-resources"]),
];

/// Accepted licences of dependencies. An expression needs one alternative that consists of these.
const LICENCES: &[&str] = &[
    "MIT",
    "Apache-2.0",
    "Apache-2.0 WITH LLVM-exception",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "ISC",
    "Zlib",
    "Unicode-3.0",
    "Unlicense",
    "0BSD",
    "BSL-1.0",
    "CC0-1.0",
    "MIT-0",
];

/// Normal and build dependencies of every crate in the workspace; dependencies of tests are not restricted.
fn dependencies() -> BTreeMap<String, BTreeSet<String>> {
    let metadata = metadata(&["--no-deps"]);
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let packages = metadata["packages"].as_array().expect("packages");
    let of = |package: &Value| {
        let all = package["dependencies"].as_array().expect("dependencies").iter();
        all.filter(|dep| dep["kind"] != "dev").map(|dep| text(&dep["name"])).collect()
    };
    packages.iter().map(|package| (text(&package["name"]), of(package))).collect()
}

#[test]
fn crates_depend_only_downwards() {
    let allowed: BTreeMap<&str, &[&str]> = ALLOWED.iter().copied().collect();
    for (name, dependencies) in dependencies() {
        let allowed = allowed.get(name.as_str());
        let allowed = allowed.unwrap_or_else(|| panic!("{name} has no place in the architecture"));
        for dependency in dependencies.iter().filter(|name| name.starts_with("quorate")) {
            let fits = allowed.contains(&"*") || allowed.contains(&dependency.as_str());
            assert!(fits, "{name} must not depend on {dependency}");
        }
    }
}

#[test]
fn heavy_crates_appear_in_one_crate_each() {
    for (name, dependencies) in dependencies() {
        for (heavy, homes) in CONFINED {
            let fits = !dependencies.contains(*heavy) || homes.contains(&name.as_str());
            assert!(fits, "{heavy} belongs to {homes:?}, not to {name}");
        }
    }
}

#[test]
fn every_dependency_has_a_permissive_licence() {
    let metadata = metadata(&[]);
    for package in metadata["packages"].as_array().expect("packages") {
        let (name, licence) = (&package["name"], package["license"].as_str().unwrap_or("none"));
        let alternatives = licence.replace('/', " OR ").replace(['(', ')'], "");
        let fits = alternatives
            .split(" OR ")
            .any(|all| all.split(" AND ").all(|one| LICENCES.contains(&one.trim())));
        assert!(fits, "{name} comes under {licence:?}, which is not on the list");
    }
}
