//! Paths that the application configures.

use std::path::PathBuf;

/// Resolves a path against the current working directory: pods and their shims have other working directories.
pub(crate) fn absolute(path: impl Into<PathBuf>) -> PathBuf {
    let path = path.into();
    // This fails for an empty path, or if the working directory was removed; the checks of a start report that.
    std::path::absolute(&path).unwrap_or(path)
}
