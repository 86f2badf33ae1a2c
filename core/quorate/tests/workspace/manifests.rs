//! What every published package needs for crates.io, for docs.rs and for a plain `cargo test`.

use crate::{here, metadata};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Features that no test of their own package depends on.
const WITHOUT_TESTS: &[(&str, &[&str])] = &[
    ("*", &["aws-lc-rs", "fuzzing", "mutants", "ring"]),
    ("mini-kube", &["system-allocator", "wasm"]),
    ("quorate", &["dashboard", "docker", "kube", "oci", "plugins", "s3", "wasm"]),
    ("quorate-client", &["tls"]),
    ("quorate-runtime", &["s3"]),
    ("quorate-wasm", &["mimalloc"]),
];

/// The packages of which the manual shows something. All other published packages are internal.
const DOCUMENTED: &str = "quorate quorate-runtime quorate-simulation quorate-testing quorate-test-cluster quoratectl \
    mini-kube quorate-etcd quorate-executor quorate-process quorate-docker quorate-oci quorate-wasm quorate-supervisor \
    quorate-conformance quorate-member quorate-machine quorate-coordination quorate-store quorate-seams quorate-client \
    quorate-server quorate-embedded quorate-reconcile quorate-scheduler quorate-cel quorate-codec quorate-http";

fn is_internal(name: &str) -> bool {
    name.starts_with("quorate") && !DOCUMENTED.split(' ').any(|documented| documented == name)
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn features(package: &Value) -> impl Iterator<Item = &str> {
    let names = package["features"].as_object().expect("features").keys();
    names.map(String::as_str).filter(|name| *name != "default")
}

/// Fails with all that `check` finds in the published packages.
fn check_published(check: impl Fn(&Value, &mut Vec<String>)) {
    let metadata = metadata(&["--no-deps"]);
    let mut all = Vec::new();
    for package in items(&metadata["packages"]).filter(|package| package["publish"].is_null()) {
        let mut faults = Vec::new();
        check(package, &mut faults);
        all.extend(faults.iter().map(|fault| format!("{}: {fault}", text(&package["name"]))));
    }
    assert!(all.is_empty(), "{all:#?}");
}

#[test]
fn every_package_has_its_licences_and_a_readme() {
    check_published(|package, faults| {
        let manifest = Path::new(text(&package["manifest_path"]));
        for name in ["LICENSE-APACHE", "LICENSE-MIT"] {
            let licence = fs::read(here("../..").join(name)).unwrap();
            if fs::read(manifest.with_file_name(name)).ok() != Some(licence) {
                faults.push(format!("add a symbolic link to {name}"));
            }
        }
        if !package["readme"].as_str().is_some_and(|path| manifest.with_file_name(path).is_file()) {
            faults.push("set `readme.workspace = true`, or write a README.md".to_owned());
        }
        for key in ["description", "license", "rust_version"] {
            if package[key].is_null() {
                faults.push(format!("set `{key}`"));
            }
        }
    });
}

#[test]
fn internal_packages_say_so_and_are_pinned() {
    check_published(|package, faults| {
        let says_so = text(&package["description"]).starts_with("Internal to Quorate");
        if says_so != is_internal(text(&package["name"])) {
            faults.push("begin `description` with \"Internal to Quorate\" if it is so".to_owned());
        }
        for dependency in items(&package["dependencies"]) {
            let name = text(&dependency["name"]);
            let is_pinned = text(&dependency["req"]).starts_with('=');
            if dependency["kind"] != "dev" && is_internal(name) && !is_pinned {
                faults.push(format!("pin the version of {name} with `=`"));
            }
        }
    });
}

#[test]
fn every_feature_is_documented() {
    check_published(|package, faults| {
        // The library comes first, if there is one.
        let source = fs::read_to_string(text(&package["targets"][0]["src_path"])).unwrap();
        let front_page = source.lines().filter_map(|line| line.strip_prefix("//!"));
        let section: String = front_page.skip_while(|line| *line != " # Features").collect();
        for feature in features(package).filter(|name| !section.contains(&format!("`{name}`"))) {
            faults.push(format!("describe `{feature}` under `//! # Features`"));
        }
        if features(package).next().is_some() && package["metadata"]["docs"]["rs"].is_null() {
            faults.push("select features in `[package.metadata.docs.rs]`".to_owned());
        }
    });
}

/// The features that are on by default, or because the package is its own dev-dependency.
fn features_under_test(package: &Value) -> BTreeSet<&str> {
    let itself = items(&package["dependencies"]).filter(|it| it["name"] == package["name"]);
    let mut pending: Vec<&str> = itself.flat_map(|it| items(&it["features"])).map(text).collect();
    pending.push("default");
    let mut enabled = BTreeSet::new();
    while let Some(feature) = pending.pop() {
        if enabled.insert(feature) {
            pending.extend(items(&package["features"][feature]).map(text));
        }
    }
    enabled
}

/// `cargo test -p CRATE` would leave out the tests behind any other feature, without a word.
#[test]
fn the_tests_of_a_package_turn_on_its_features() {
    check_published(|package, faults| {
        let mut covered = features_under_test(package);
        for (name, exempt) in WITHOUT_TESTS {
            if *name == "*" || package["name"] == *name {
                covered.extend(exempt.iter().copied());
            }
        }
        for feature in features(package).filter(|name| !covered.contains(name)) {
            faults.push(format!("add a dev-dependency on itself with the feature `{feature}`"));
        }
    });
}
