//! The [`Supervisor`], which runs each program as a pod with one container.

mod adopt;
mod directory;
mod handle;
mod health;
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
pub use handle::Supervisor;
pub use health::NodeHealth;
pub use slot::Entry;
