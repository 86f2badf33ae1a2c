//! Checks over the whole workspace: dependencies, what programs compile, what is published, and the tests of promises.

mod builds;
mod default_members;
mod durability;
mod layering;
mod manifests;
mod modules;
mod packages;
mod security;

use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;

fn here(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// The output of a program, which must succeed.
fn output(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Cargo as a user runs it, without the feature unification of this build. After a build of this package alone, it
/// downloads the dependencies of the others.
fn cargo(command: &str) -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.arg(command).current_dir(here("."));
    cargo.env_remove("CARGO_RESOLVER_FEATURE_UNIFICATION");
    cargo
}

/// The target triple of this build.
fn host() -> String {
    let text = output(Command::new("rustc").arg("-vV"));
    let host = text.lines().find_map(|line| line.strip_prefix("host: "));
    host.expect("rustc names its host").to_owned()
}

fn metadata(extra: &[&str]) -> Value {
    let mut cargo = cargo("metadata");
    cargo.args(["--locked", "--format-version", "1", "--filter-platform", &host()]).args(extra);
    serde_json::from_str(&output(&mut cargo)).expect("cargo metadata prints JSON")
}
