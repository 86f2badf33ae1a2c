//! Replicated state machines of the application.
//!
//! ```
//! use quorate::machine::{State, StateMachine};
//!
//! struct Tickets;
//!
//! impl StateMachine for Tickets {
//!     const NAME: &'static str = "tickets";
//!     type Command = String;
//!     type Response = u64;
//!     type Rejection = String;
//!     type Value = u64;
//!
//!     fn apply(&self, state: &mut State<'_, u64>, queue: String) -> Result<u64, String> {
//!         let next = state.get(&queue).unwrap_or(0) + 1;
//!         state.put(&queue, &next);
//!         Ok(next)
//!     }
//! }
//!
//! # #[tokio::main] async fn main() -> quorate::Result<()> {
//! let cluster = quorate::Cluster::builder().machine(Tickets).start().await?;
//! let tickets = cluster.handle().machine::<Tickets>()?;
//! assert_eq!(tickets.execute("builds".to_owned()).await?, Ok(1));
//! # cluster.shutdown().await }
//! ```

#[doc(inline)]
pub use quorate_machine::{
    Announcement, AsKey, Client, Context, Cursor, Entry, Error, Event, Fence, Index, IndexClient,
    IndexHandle, IndexSnapshot, Machines, Migration, Mirror, Next, OpenTables, Page, Prefix,
    Proposer, Query, ReconcileError, Reconciler, RequestId, Rows, RuntimeMetrics, Schema, Snapshot,
    Stale, State, StateMachine, Table, TableClient, TableHandle, TableMachine, Timer, TimerHandle,
    check_versions, mirror, testing,
};
