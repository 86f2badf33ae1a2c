//! Unstable: only for Quorate's own crates.

pub use crate::calls::{
    Classifier, Dispatch, ErrorClass, InstanceCalls, MemoryTransport, Outsider, Propagator,
    Transport, TransportError,
};
pub use crate::chronicle::Chronicle;
pub use crate::inventory::{Devices, Inventory, Reservation, Shortage};
