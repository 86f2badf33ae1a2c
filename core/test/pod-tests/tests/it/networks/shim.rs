//! Tests with whole clusters, which need the program `quorate-shim` beside the tests.

use super::machine::on_machine;
use crate::CLUSTER_LOCK;
use quorate_test_support::{Need, built, require};
use std::path::{Path, PathBuf};

/// Runs a test that requires these files in a network namespace of its own, while no other cluster
/// runs. The test gets the path of the shim.
pub(crate) fn with_shim(files: &[&str], test: impl FnOnce(PathBuf) + Send + 'static) {
    let exists = |file: &&str| require(Need::Peer(file), Path::new(file).exists()).is_some();
    let Some(shim) = built("quorate-shim").filter(|_| files.iter().all(exists)) else { return };
    let _lock = CLUSTER_LOCK.blocking_lock();
    on_machine(move || test(shim));
}
