//! The limit of open files of this process, which also limits its connections.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The most files that a process needs for its connections.
const MAX_OPEN_FILES: u64 = 1 << 20;

/// Raises the process's limit of open files as far as its rights allow, and returns the new limit.
/// The default soft limit of most shells is too low for a server.
#[must_use]
pub fn open_files() -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current.is_some_and(|current| current < MAX_OPEN_FILES) {
        let maximum = maximum.map(|maximum| maximum.max(MAX_OPEN_FILES));
        // Without root this may fail. Then the soft limit is only raised to the hard limit.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(MAX_OPEN_FILES), maximum });
    }
    quorate_http::descriptors::open_files()
}
