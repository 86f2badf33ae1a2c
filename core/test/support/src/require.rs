//! The only way to skip a test.

use std::fmt::Display;
use std::fs::File;
use std::io::Write;
use std::{env, thread};

/// The needs of the kind [`Need::Platform`] that a machine may lack even with `QUORATE_REQUIRE`.
const OPTIONAL: &[&str] = &[
    // Targets that only rustup can add.
    "the Rust target wasm32-wasip1",
    "the Rust target wasm32-wasip2",
    // Kernel modules.
    "WireGuard",
    "br_netfilter",
    "loop devices",
    // Ubuntu 24.04 has Linux 6.8, and restricts user namespaces.
    "Landlock ABI 6",
    "Linux 6.9, which protects nftables tables",
    "user namespaces",
    // Which controllers are delegated depends on the version of cgroups and on the container.
    "a writable pids cgroup",
    "writable cgroups",
    "writable memory cgroups",
];

/// What a test needs, in words that complete "needs …".
#[derive(Clone, Copy, Debug)]
pub enum Need<'a> {
    /// A program or a service. `.ci/run` provides it, so there a test fails without it.
    Peer(&'a str),
    /// Root, or a capability. `.ci/run` has all of them, so there a test fails without it.
    Privilege(&'a str),
    /// What only some kernels, file systems or toolchains have. In `.ci/run` a test fails without it, unless this
    /// module lists it as optional.
    Platform(&'a str),
}

/// The result of looking for a prerequisite, or of polling a condition.
pub trait Found {
    /// What was found.
    type Item;
    /// What was found, or why it was not.
    ///
    /// # Errors
    /// The text to append to the message; it may be empty.
    fn found(self) -> Result<Self::Item, String>;
}

impl Found for bool {
    type Item = ();
    fn found(self) -> Result<(), String> {
        self.then_some(()).found()
    }
}

impl<T> Found for Option<T> {
    type Item = T;
    fn found(self) -> Result<T, String> {
        self.ok_or_else(String::new)
    }
}

impl<T, E: Display> Found for Result<T, E> {
    type Item = T;
    fn found(self) -> Result<T, String> {
        self.map_err(|error| format!(" ({error})"))
    }
}

/// States what a test needs. If it is missing, the test is listed as skipped, on standard error and
/// in the file that `QUORATE_SKIPPED` names, and must return.
///
/// ```
/// use quorate_test_support::{Need, require};
/// let Some(dir) = require(Need::Platform("a current directory"), std::env::current_dir()) else {
///     return;
/// };
/// assert!(dir.is_absolute());
/// ```
///
/// # Panics
/// What is missing is not optional, and `QUORATE_REQUIRE` is set, as it is in `.ci/run`.
#[must_use = "without it, the test must return"]
#[track_caller]
pub fn require<F: Found>(need: Need<'_>, found: F) -> Option<F::Item> {
    let reason = match found.found() {
        Ok(item) => return Some(item),
        Err(reason) => reason.replace('\n', " "),
    };
    let (Need::Peer(what) | Need::Privilege(what) | Need::Platform(what)) = need;
    let strict = env::var_os("QUORATE_REQUIRE").is_some_and(|value| !value.is_empty());
    let is_optional = matches!(need, Need::Platform(_)) && OPTIONAL.contains(&what);
    assert!(!strict || is_optional, "this test needs {what}{reason}");
    let test = thread::current();
    let line = format!("skipped {}: needs {what}{reason}\n", test.name().unwrap_or("a test"));
    // Not `eprintln!`, which the harness hides for a test that passes.
    std::io::stderr().write_all(line.as_bytes()).expect("standard error");
    if let Some(list) = env::var_os("QUORATE_SKIPPED") {
        let list = File::options().create(true).append(true).open(list);
        list.and_then(|mut list| list.write_all(line.as_bytes())).expect("QUORATE_SKIPPED");
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    /// Runs itself again, because the behaviour depends on the environment.
    #[test]
    fn a_skip_is_listed_and_fails_in_the_gate_unless_optional() {
        let name = "require::tests::a_skip_is_listed_and_fails_in_the_gate_unless_optional";
        if let Ok(kind) = env::var("NEED") {
            let need = if kind == "peer" { Need::Peer(&kind) } else { Need::Platform(&kind) };
            return assert_eq!(require(need, Err::<(), _>("gone")), None);
        }
        let run = |need: &str, strict: &str| {
            let mut test = Command::new(env::current_exe().unwrap());
            test.args(["--exact", name]).env("NEED", need).env("QUORATE_REQUIRE", strict);
            let output = test.env("QUORATE_SKIPPED", "/dev/stdout").output().unwrap();
            let text = String::from_utf8(output.stdout).unwrap();
            (
                output.status.success(),
                text.contains(&format!("skipped {name}: needs {need} (gone)")),
            )
        };
        assert_eq!(run("peer", ""), (true, true));
        assert_eq!(run("peer", "1"), (false, false));
        assert_eq!(run("perl", ""), (true, true));
        assert_eq!(run("perl", "1"), (false, false));
        assert_eq!(run("WireGuard", "1"), (true, true));
    }
}
