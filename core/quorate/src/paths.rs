//! Paths that the application configures.

use std::path::PathBuf;

/// Resolves a path against the current working directory: pods and their shims have other working directories.
pub(crate) fn absolute(path: impl Into<PathBuf>) -> PathBuf {
    let path = path.into();
    // This fails for an empty path, or if the working directory was removed; `warn_of_missing` reports that.
    std::path::absolute(&path).unwrap_or(path)
}

/// Logs paths that do not exist. They may be created later; until then pods report what is missing.
pub(crate) fn warn_of_missing<'p>(
    field: &'static str,
    paths: impl IntoIterator<Item = &'p PathBuf>,
) {
    for path in paths.into_iter().filter(|path| !path.exists()) {
        tracing::warn!(path = %path.display(), "{field}: file or directory does not exist yet");
    }
}
