//! Tells the builds of a program apart.

use object::{File, Object, ReadCache};
use ring::digest::{SHA256, digest};
use std::sync::LazyLock;

/// A number for a function in this build of the program. It is the same in all processes of the build, if the linker has
/// given the program an id. Otherwise it differs between any two processes.
pub(super) fn of_function(address: usize) -> u64 {
    static PROGRAM: LazyLock<Vec<u8>> = LazyLock::new(|| {
        linker_id().unwrap_or_else(|| quorate_seams::entropy().to_be_bytes().to_vec())
    });
    // A seed has to give the same run in any program.
    if quorate_seams::unstable::is_simulated() {
        return quorate_seams::entropy();
    }
    // The program may be loaded anywhere.
    let offset = address.wrapping_sub((&raw const PROGRAM).addr());
    let hash = digest(&SHA256, &[&PROGRAM[..], &offset.to_be_bytes()].concat());
    u64::from_be_bytes(*hash.as_ref().first_chunk().expect("the hash is longer"))
}

fn linker_id() -> Option<Vec<u8>> {
    // On Linux this is the running program, even after its file has been replaced.
    let path = if cfg!(target_os = "linux") {
        "/proc/self/exe".into()
    } else {
        std::env::current_exe().ok()?
    };
    let cache = ReadCache::new(std::fs::File::open(path).ok()?);
    let program = File::parse(&cache).ok()?;
    program
        .build_id()
        .ok()?
        .map(<[u8]>::to_vec)
        .or_else(|| Some(program.mach_uuid().ok()??.to_vec()))
}
