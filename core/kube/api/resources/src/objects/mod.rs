//! Reads and writes objects.
//!
//! A write takes the same steps for every kind. `prepare` handles each group of changes by itself:
//! `plan` builds the new object (pure), admission handles it, and `plan` validates it (pure).
//! `settle` combines groups that fit into one transaction (`pack`), and `attempt` writes it.
//! `refusal` finds the group that an error concerns.

pub(crate) mod admission;
mod admission_chain;
mod apply;
mod attempt;
mod change;
mod configuration;
mod defined;
mod generation;
mod handle;
mod inherited;
mod last_applied;
mod memo;
mod namespace;
mod pack;
mod page;
mod patch;
mod plan;
mod pod_update;
mod position;
mod prepare;
mod range_watcher;
mod read;
mod read_cache;
mod refusal;
mod remove;
mod request;
mod requested;
mod server_side;
mod settle;
mod shared;
mod stored;
mod versions;
mod write;
mod write_through;
mod writer;
mod writer_queues;

pub use change::{
    Action, Applied, Change, Committed, DeleteOptions, Deleted, ObjectList, Propagation,
};
pub use configuration::ApplyConfiguration;
pub(crate) use generation::desires_same;
pub use handle::Objects;
pub use page::{ObjectPage, PageRequest, StoredPage};
pub use range_watcher::RangeWatcher;
pub use request::Request;
pub use server_side::ApplyOptions;
pub use versions::Converter;
pub use write_through::WriteThrough;
pub use writer::Attempts;
