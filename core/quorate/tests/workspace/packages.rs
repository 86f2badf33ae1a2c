//! What users install without a checkout: published packages, and programs that `cargo install` builds.

use crate::{cargo, here, metadata, output};
use quorate_test_support::on_path;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

#[test]
fn make_install_finds_each_program_with_the_default_features() {
    let metadata = metadata(&["--no-deps"]);
    let packages = metadata["packages"].as_array().expect("packages");
    for name in ["mini-kube", "quorate-etcd"] {
        let package = packages.iter().find(|package| package["name"] == name);
        let package = package.unwrap_or_else(|| panic!("there is no package {name}"));
        let mut targets = package["targets"].as_array().expect("targets").iter();
        let program = targets.find(|target| {
            target["name"] == name
                && target["kind"].as_array().expect("kinds").contains(&"bin".into())
        });
        let program = program.unwrap_or_else(|| panic!("package {name} has no program {name}"));
        let wants = program["required-features"].as_array().into_iter().flatten();
        let defaults = package["features"]["default"].as_array();
        let missing: Vec<_> =
            wants.filter(|one| !defaults.is_some_and(|all| all.contains(one))).collect();
        assert!(missing.is_empty(), "{name} is only built with {missing:?}");
    }
}

/// An application does not have our lock file, and cargo takes any later pre-release for compatible.
#[test]
fn every_pre_release_is_pinned_for_applications() {
    let metadata = metadata(&[]);
    let packages = metadata["packages"].as_array().expect("packages");
    let published = packages.iter().filter(|package| package["publish"].is_null());
    let dependencies =
        published.flat_map(|package| package["dependencies"].as_array().expect("dependencies"));
    let dependencies: Vec<_> = dependencies.filter(|one| one["kind"].is_null()).collect();
    for package in packages {
        let name = &package["name"];
        let version = package["version"].as_str().expect("a version");
        let version = version.split('+').next().unwrap_or(version);
        let pins = |one: &&Value| one["name"] == *name && one["req"] == format!("={version}");
        assert!(!version.contains('-') || dependencies.iter().any(pins), "{name} {version}");
    }
}

/// A program outside of this workspace that uses everything on which applications may depend.
const MANIFEST: &str = r#"
[package]
name = "outside"
version = "0.0.0"
edition = "2024"

[workspace]

[dependencies]
quorate = { version = "0.5", features = ["dashboard", "docker", "oci", "server", "simulated", "wasm", "worker"] }
quorate-client = "0.5"
quorate-conformance = "0.5"
quorate-etcd = "0.5"
quorate-runtime = "0.5"
quorate-testing = "0.5"
"#;

/// The files that the sources in a directory include by name. Tests are left out, because users do not compile them.
fn included(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.is_dir() && path.file_name() != Some("tests".as_ref()) {
            found.extend(included(&path));
        } else if path.extension() == Some("rs".as_ref()) {
            let text = fs::read_to_string(&path).expect("a source");
            for opening in ["include!(\"", "include_str!(\"", "include_bytes!(\""] {
                let names = text.split(opening).skip(1).filter_map(|rest| rest.split('"').next());
                found.extend(names.map(|name| path.with_file_name(name)));
            }
        }
    }
    found
}

/// Every published crate is packaged with all files that it needs to compile, and the packages are consistent with each
/// other. `.ci/outside packages` also compiles and runs a program from them.
#[test]
fn published_crates_are_packages_that_fit_together() {
    let Some(()) = on_path(&["python3"]) else { return };
    // This downloads all dependencies, so that the program can be resolved offline.
    metadata(&[]);
    let dir = tempfile::tempdir().expect("a directory");
    let (crates, program) = (dir.path().join("crates"), dir.path().join("program"));
    output(Command::new(here("../../.ci/packages")).arg(&crates));
    let included = included(&crates);
    assert!(included.len() > 5, "{included:?}");
    let missing: Vec<_> = included.iter().filter(|file| !file.exists()).collect();
    assert!(missing.is_empty(), "these are in no package: {missing:#?}");
    fs::create_dir_all(program.join("src")).expect("a directory");
    fs::write(program.join("src/main.rs"), "fn main() {}\n").expect("a program");
    fs::write(program.join("Cargo.toml"), MANIFEST).expect("a manifest");
    fs::copy(here("../../Cargo.lock"), program.join("Cargo.lock")).expect("versions");

    let mut cargo = cargo("metadata");
    cargo.arg("--offline");
    cargo.args(["--format-version", "1", "--filter-platform", &crate::host(), "--config"]);
    let found = output(cargo.arg(crates.join("config.toml")).current_dir(&program));
    let found: Value = serde_json::from_str(&found).expect("cargo metadata prints JSON");
    let packages = found["packages"].as_array().expect("packages").iter();
    let ours = packages
        .filter(|package| package["name"].as_str().is_some_and(|name| name.starts_with("quorate")));
    let places: Vec<&str> = ours.filter_map(|package| package["manifest_path"].as_str()).collect();
    assert!(places.len() > 30, "{places:#?}");
    let crates = crates.to_str().expect("a name");
    assert!(places.iter().all(|place| place.starts_with(crates)), "{places:#?}");
}
