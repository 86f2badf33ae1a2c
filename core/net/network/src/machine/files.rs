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
        let set = |current, maximum| setrlimit(Resource::Nofile, Rlimit { current, maximum });
        let raised = set(Some(MAX_OPEN_FILES), maximum.map(|maximum| maximum.max(MAX_OPEN_FILES)));
        // Without root, the soft limit can only be raised to the hard limit.
        let _ = raised.or_else(|_| set(maximum, maximum));
    }
    let now = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    usize::try_from(now).unwrap_or(usize::MAX)
}
