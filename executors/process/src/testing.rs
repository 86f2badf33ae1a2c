//! Support for tests of other crates that run real tasks.

use std::path::PathBuf;

/// The program `quorate-shim` for the running test: `target/<profile>/quorate-shim` for a test in
/// `target/<profile>/deps`. `None` if it has not been built; `cargo build -p quorate-process` and
/// `cargo test --workspace` build it.
///
/// Tests of this crate use `env!("CARGO_BIN_EXE_quorate-shim")` instead.
#[must_use]
pub fn shim_program() -> Option<PathBuf> {
    let test = std::env::current_exe().ok()?;
    test.ancestors().skip(1).take(2).map(|dir| dir.join("quorate-shim")).find(|path| path.is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_found_shim_lies_in_the_directory_of_the_test_or_above_it() {
        let test = std::env::current_exe().unwrap();
        let found = shim_program();
        assert!(found.is_none_or(|path| test.starts_with(path.parent().unwrap())));
    }
}
