//! What a pod's specification means for other components: which objects it references, which
//! resources of its node it takes, and how far it can reach into the node.
//!
//! The API server lets a node read what its pods reference, the scheduler and quotas count what pods request, and a
//! namespace can refuse pods that reach too far ([`security`]). Pure.

mod amounts;
mod claims;
mod references;
mod resize;
mod runtime_class;
pub mod security;
#[doc(hidden)]
pub mod view;

pub use amounts::{Amounts, is_extended_resource, limits, requests};
#[doc(hidden)]
pub use amounts::{aggregate, is_pod_level, quantity};
pub use claims::{claims, ephemeral_claim, ephemeral_claims};
pub use references::references;
pub use resize::{PendingResize, allocated_spec, is_resized, pending_resize, reserved};
pub use runtime_class::{RUNTIME_CLASS_ANNOTATION, runtime_class};
