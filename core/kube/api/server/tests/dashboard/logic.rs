//! Tests of the page's modules that need no browser, written in JavaScript.

use std::path::Path;
use std::process::Command;

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        match entry.file_type().unwrap().is_dir() {
            true => copy(&entry.path(), &target),
            false => drop(std::fs::copy(entry.path(), target).unwrap()),
        }
    }
}

#[test]
fn reasons_amounts_and_the_screen_are_right() {
    let Some(node) = quorate_test_support::installed("node") else { return };
    let home = tempfile::tempdir().unwrap();
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    copy(&here.join("src/dashboard/static"), &home.path().join("static"));
    copy(&here.join("tests/dashboard/logic"), &home.path().join("logic"));
    // Node.js treats the files as modules only with this setting.
    std::fs::write(home.path().join("package.json"), r#"{ "type": "module" }"#).unwrap();
    let ran = Command::new(node).arg("logic/all.js").current_dir(home.path()).output().unwrap();
    let told = String::from_utf8_lossy(&ran.stdout);
    assert!(ran.status.success(), "{told}{}", String::from_utf8_lossy(&ran.stderr));
    assert!(told.contains("# fail 0") && !told.contains("# tests 0"), "{told}");
}
