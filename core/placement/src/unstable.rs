//! Unstable: only for Quorate's own crates.

pub use crate::calls::{
    Classifier, Dispatch, ErrorClass, ExternalClient, InstanceCalls, MemoryTransport, Propagator,
    Transport, TransportError,
};
pub use crate::event_log::EventLog;
pub use crate::inventory::{Devices, Inventory, Reservation, Shortage};
pub use crate::registration::check_labels;
