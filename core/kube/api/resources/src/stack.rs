//! Room for libraries that recurse over input with large frames.
//!
//! Without optimization, the deepest YAML, schema or regular expression that is accepted takes most of the 2 MiB that a thread has
//! by default, or more. The threads belong to the application, so their size is not ours to choose.

/// Only the pages that are used take memory.
const STACK_BYTES: usize = 8 << 20;

/// Runs `work` on this thread, with a large temporary stack.
pub(crate) fn on_large_stack<T>(work: impl FnOnce() -> T) -> T {
    stacker::grow(STACK_BYTES, work)
}
