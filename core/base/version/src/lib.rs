//! The version and the commit of Quorate's programs.
//!
//! Only programs depend on it, because whatever does is compiled again after every commit.

/// What `--version` prints, such as `0.5.0 (1a2b3c4d)`. A copy of the sources that is neither a
/// checkout nor a package has no commit.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), env!("COMMIT_SUFFIX"));
