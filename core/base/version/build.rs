//! Finds the commit that is being built.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let commit = of_package().or_else(of_checkout);
    let suffix = commit.map(|commit| format!(" ({commit:.8})")).unwrap_or_default();
    println!("cargo::rustc-env=COMMIT_SUFFIX={suffix}");
}

/// The commit that `cargo package` has recorded.
fn of_package() -> Option<String> {
    let info = std::fs::read_to_string(".cargo_vcs_info.json").ok()?;
    Some(info.split_once("\"sha1\"")?.1.split('"').nth(1)?.to_owned())
}

fn of_checkout() -> Option<String> {
    let git = |arguments: &[&str]| {
        // Git must not search for it: a copy may lie within another repository.
        let repository = ["--git-dir", "../../../.git", "rev-parse"];
        let output = Command::new("git").args(repository).args(arguments).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
    };
    // Cargo runs the script every time if one of these files is missing.
    let files = git(&["--git-path", "HEAD", "--git-path", "logs/HEAD"])?;
    for file in files.lines().filter(|file| Path::new(file).exists()) {
        println!("cargo::rerun-if-changed={file}");
    }
    git(&["HEAD"])
}
