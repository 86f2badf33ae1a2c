//! Simulated nodes: thousands of them in one process. They exist only as objects, and their pods
//! only report that they run.
//!
//! They are reconcilers, and the built-in controllers see no difference from nodes with agents. For
//! tests, benches and experiments with a scheduler or a controller at a scale for which there are no machines.
//!
//! Invariants: a change costs work only for the objects that have changed, however many there are;
//! simultaneous writes of many nodes or pods share transactions; pods on nodes with agents are never touched.
//!
//! ```
//! use quorate_simulated::{PodBehavior, SimulatedNodes};
//! use std::time::Duration;
//!
//! // Every pod runs for a minute and then fails.
//! let behavior = PodBehavior::Ends { after: Duration::from_secs(60), code: 1 };
//! let nodes = SimulatedNodes::new(1000).pods(move |_| behavior);
//! assert_eq!(nodes.reconcilers().len(), 3);
//! ```

mod addresses;
mod behavior;
mod inbox;
mod nodes;
mod object;
mod pods;
mod scope;
mod slots;
mod status;
mod volumes;

pub use behavior::PodBehavior;
pub use nodes::SimulatedNodes;
pub use object::SIMULATED_LABEL;
