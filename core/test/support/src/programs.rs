//! Finds the programs that tests run.

use crate::{Need, require};
use std::env;
use std::path::PathBuf;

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

/// Requires a program of this workspace, such as `quorate-shim`, built beside the tests.
#[must_use]
pub fn built(name: &str) -> Option<PathBuf> {
    let test = env::current_exe().expect("the path of this test");
    let found = test.ancestors().nth(2).map(|dir| dir.join(name)).filter(|file| file.is_file());
    require(Need::Peer(&format!("{name}, which `cargo build --workspace` makes")), found)
}
