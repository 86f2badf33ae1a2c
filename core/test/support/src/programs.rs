//! Finds the programs that tests run.

use crate::{Need, require};
use quorate_seams::sync::Mutex;
use std::env;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Requires a program from elsewhere, such as `etcd`: the one that the variable of its name in
/// capitals names (`ETCD`; `KUBECTL_1_20` for `kubectl-1.20`), or the one on the path.
#[must_use]
pub fn installed(name: &str) -> Option<PathBuf> {
    let variable = name.to_uppercase().replace(['-', '.'], "_");
    let found = env::var_os(&variable).map(PathBuf::from).or_else(|| search(name));
    require(Need::Peer(&format!("{name}, on the path or in {variable}")), found)
}

/// Requires programs that a test, its pods or the product call by their names, so they have to be on the path. A name
/// may also be an absolute path.
#[must_use]
pub fn on_path(names: &[&str]) -> Option<()> {
    names.iter().try_for_each(|name| require(Need::Peer(name), search(name)).map(drop))
}

fn search(name: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path).map(|dir| dir.join(name)).find(|file| file.is_file())
}

/// Requires a program of another package of this workspace, such as `quorate-shim`, beside the tests. Cargo builds only the
/// programs of the packages under test, so one that is missing is built here. One that exists is used as it is.
///
/// # Panics
/// The program does not compile.
#[must_use]
pub fn built(name: &str) -> Option<PathBuf> {
    static BUILDING: Mutex<()> = Mutex::new(());
    let _one_at_a_time = BUILDING.lock();
    let test = env::current_exe().expect("the path of this test");
    let dir = test.ancestors().nth(2).expect("a test in TARGET/PROFILE/deps");
    let program = dir.join(name);
    if !program.is_file() {
        let cargo = require(Need::Peer(&format!("cargo, to build {name}")), env::var_os("CARGO"))?;
        build(Command::new(cargo), name, dir);
    }
    require(Need::Peer(&program.to_string_lossy()), program.is_file())?;
    Some(program)
}

/// Builds a program into `dir`, which is `TARGET/PROFILE`.
fn build(mut cargo: Command, name: &str, dir: &Path) {
    let package = match name {
        "hello" => "quickstart",
        "quorate-probe" => "quorate-conformance",
        "quorate-shim" => "quorate-process",
        "quorate-wasm-worker" => "quorate-wasm",
        _ => name,
    };
    cargo.current_dir(env!("CARGO_MANIFEST_DIR"));
    cargo.args(["build", "--package", package, "--bin", name]);
    cargo.arg("--target-dir").arg(dir.parent().unwrap());
    if !dir.ends_with("debug") {
        cargo.arg("--profile").arg(dir.file_name().unwrap());
    }
    // These describe the package under test. Some build scripts watch them, and would run again.
    let prefixes = ["CARGO_MANIFEST_", "CARGO_PKG_", "OUT_DIR"];
    for (variable, _) in env::vars_os() {
        if prefixes.iter().any(|prefix| variable.to_string_lossy().starts_with(prefix)) {
            cargo.env_remove(variable);
        }
    }
    // Not `eprintln!`, which the harness hides.
    let mut stderr = io::stderr();
    writeln!(stderr, "building {name}, which the tests run").unwrap();
    assert!(cargo.status().unwrap().success(), "cannot build {name}");
}
