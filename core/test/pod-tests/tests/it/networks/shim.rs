//! Tests with whole clusters, which need the program `quorate-shim` beside the tests.

use super::machine::on_machine;
use quorate::process::testing::shim_program;
use quorate_seams::sync::Mutex;
use std::path::{Path, PathBuf};

/// Held by each test with a cluster: the range of a stopped cluster may be given to another one.
static ALONE: Mutex<()> = Mutex::new(());

/// Runs a test with clusters alone, and in a network namespace of its own. The test gets the path of the shim. Prints
/// what is missing if there is no shim, or one of the files does not exist.
pub(crate) fn with_shim(files: &[&str], test: impl FnOnce(PathBuf) + Send + 'static) {
    let are_there = files.iter().all(|file| Path::new(file).exists());
    let Some(shim) = shim_program().filter(|_| are_there) else {
        let all = [&["quorate-shim beside the tests"][..], files].concat();
        println!("SKIP: this takes {}", all.join(", "));
        return;
    };
    let _alone = ALONE.lock();
    on_machine(move || test(shim));
}
