//! Jobs: programs that run once for a caller, which gets their exit status and every byte of their output.
//!
//! A [`Runner`] starts a job and returns a [`JobSession`]. Everything else is the same for all runners, and is done
//! here: feeding the input, delivering the output, and the timeout. Whatever runs the job enforces the timeout too, a
//! little later, in case the caller is paused or dead.

mod as_task;
mod builder;
mod child;
mod detach;
mod error;
mod owner;
mod removal;
mod runner;
mod session;
mod spec;
mod status;
mod supervisor;
mod variables;

pub(crate) use as_task::start_as_task;
pub use as_task::{MIN_DEADLINE, run_as_task, start_postponing};
pub use builder::Job;
pub use child::Child;
pub use detach::detach_job;
pub use error::{JobError, JobErrorKind};
pub use owner::JobOwner;
pub use runner::Runner;
pub use session::{Controller, JobControl, JobEvent, JobSession};
pub use spec::{HostAccess, JobSpec};
pub use status::{ExitStatus, Output};

/// The annotation of a pod that names a container which starts only once a client has attached to it. The pod ends if
/// that client leaves early.
pub const START_ON_ATTACH: &str = "quorate.dev/start-on-attach";

/// The waiting reason of such a container until then.
pub const WAITING_FOR_ATTACH: &str = "WaitingForAttach";
