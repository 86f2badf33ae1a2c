//! Decides which instance gets which item. Items are of any type, and a [`Policy`] describes them.
//!
//! [`plan`] is a pure function of the instances, the items and their present owners. A replica goes
//! only to an instance that is not draining, has room for it, has no other replica of the item, and
//! passes every [`Filter`]. Among those it prefers, in this order: a zone with fewer replicas of the
//! item, a zone with fewer items of its group, a higher [`Score`], fewer items of its group on the
//! instance itself, and a lower load, or with [`Policy::pack`] a higher one.
//!
//! Invariants: a replica leaves a live owner only for another one, unless it breaks a strict rule;
//! every move improves on the order above, so nothing moves back and forth.
//!
//! ```
//! use quorate_planner::{InstanceInfo, Item, Policy, plan};
//!
//! let instances = [InstanceInfo::new("a").with_capacity(10), InstanceInfo::new("b").with_capacity(5)];
//! let policy = Policy::new().weight(|gigabytes: &u64| *gigabytes);
//! let plan = plan(&policy, &instances, &[Item::new(&4), Item::new(&8), Item::new(&11)]);
//! assert_eq!(plan.owners(0), [Some(1)]);
//! assert_eq!(plan.owners(1), [Some(0)]);
//! let reason = plan.unplaced(2).unwrap().to_string();
//! assert_eq!(reason, "0/2 instances are available: 2 had too little capacity.");
//! ```

mod crowding;
mod group;
mod instance;
mod layout;
mod loads;
mod memory;
mod order;
mod plan;
mod planner;
mod plugin;
mod policy;
mod rebalance;
mod refusal;
mod replica;
mod resources;
#[doc(hidden)]
pub mod rollout;
#[doc(hidden)]
pub mod unstable;

pub use instance::InstanceInfo;
pub use plan::{Item, Move, Plan, Reason, plan};
pub use planner::Planner;
pub use plugin::{Filter, MAX_SCORE, Score};
pub use policy::Policy;
pub use refusal::{Refusal, Unplaced, write_refusals};
