//! The archives in this folder.

use std::path::Path;
use std::process::Command;

const ARCHIVES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/releases");

pub(super) fn unpack(release: &str, dir: &Path) {
    let archive = format!("{ARCHIVES}/{release}.tar.gz");
    let tar =
        Command::new("tar").args(["--no-same-owner", "-xzf", &archive, "-C"]).arg(dir).status();
    assert!(tar.unwrap().success());
}
