//! The [`Supervisor`], which runs each program as a pod with one container.

mod adopt;
mod directory;
mod handle;
mod node;
mod output;
mod ports;
mod published;
mod removal;
mod report;
mod slot;
mod start;
mod worker;

pub use directory::Extras;
pub use handle::{NodeHealth, Supervisor};
pub use slot::Entry;
