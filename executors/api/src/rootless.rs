//! Recognizes a node whose root is not the machine's.

use std::sync::LazyLock;

/// Whether this process is in another user namespace than the initial one. The first call decides.
#[must_use]
pub fn in_user_namespace() -> bool {
    static INSIDE: LazyLock<bool> = LazyLock::new(|| {
        // A kernel without user namespaces lacks the file.
        let map = std::fs::read_to_string("/proc/self/uid_map");
        map.is_ok_and(|map| map.split_whitespace().ne(["0", "0", "4294967295"]))
    });
    *INSIDE
}

/// The ID that the root of this user namespace has outside of it.
pub(crate) fn outer_root() -> Option<u32> {
    let map = in_user_namespace().then(|| std::fs::read_to_string("/proc/self/uid_map"))?.ok()?;
    let root = map.lines().find_map(|line| line.trim_start().strip_prefix("0 "))?;
    root.split_whitespace().next()?.parse().ok()
}
