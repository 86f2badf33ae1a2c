//! The network and the disks of members in a [`quorate_seams::World`].
//!
//! Quorate's simulations share this crate. It is not a stable interface: applications use `quorate-simulation`.

mod disk;
mod net;
mod partial;
mod state;
#[doc(hidden)]
pub mod unstable;
mod wan;

pub use disk::{MemberDisk, copy_dir, remove_dir};
pub use net::{Listener, Net, NetworkFaults, SimTransport, pipe};
pub use state::SavedState;
pub use wan::{Distances, Flow, Wan};

/// One of the values, at random.
///
/// # Panics
/// There are none.
pub fn pick<T: Copy>(random: &dyn quorate_seams::Random, values: &[T]) -> T {
    values[usize::try_from(random.below(values.len() as u64)).unwrap_or(0)]
}
