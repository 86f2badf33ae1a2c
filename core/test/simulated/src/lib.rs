//! Simulated nodes: thousands of them in one process. They exist only as objects, and their pods
//! only report that they run.
//!
//! Place: reconcilers beside the built-in controllers, which see no difference from nodes with agents. For
//! tests, benches and experiments with a scheduler or a controller at a scale for which there are no machines.
//!
//! Invariants: a change costs work only for the objects that have changed, however many there are;
//! simultaneous writes of many nodes or pods share transactions; pods on nodes with agents are never touched.
//!
//! ```
//! use quorate_simulated::{Fate, SimulatedNodes};
//! use std::time::Duration;
//!
//! // Every pod runs for a minute and then fails.
//! let fate = Fate::Ends { after: Duration::from_secs(60), code: 1 };
//! let nodes = SimulatedNodes::new(1000).pods(move |_| fate);
//! assert_eq!(nodes.reconcilers().len(), 3);
//! ```

mod addresses;
mod fate;
mod inbox;
mod nodes;
mod object;
mod pods;
mod scope;
mod slots;
mod status;
mod volumes;

pub use fate::Fate;
pub use nodes::SimulatedNodes;
pub use object::SIMULATED_LABEL;
