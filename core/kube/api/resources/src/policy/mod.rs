//! Type checking of the CEL expressions in admission policies, in the match conditions of webhooks and in
//! the selectors of devices.
//!
//! Without the feature `rules`, nothing is checked.

#[cfg(feature = "rules")]
mod check;
#[cfg(feature = "rules")]
mod types;

use crate::schema::Schemas;
use crate::{FieldError, Object, Registry};

/// The expressions of a policy or a webhook configuration that do not compile or have the wrong type. `object` and
/// `params` may have any type here. Blank expressions are skipped.
#[must_use]
#[cfg_attr(not(feature = "rules"), allow(unused_variables, reason = "nothing can check it"))]
pub fn expression_faults(object: &Object) -> Vec<FieldError> {
    #[cfg(feature = "rules")]
    return check::faults(object);
    #[cfg(not(feature = "rules"))]
    Vec::new()
}

/// The validations of a policy that do not fit the schemas of the kinds that it matches, or that of its parameters:
/// its `status.typeChecking`. Resources that are matched by a wildcard are not checked.
#[must_use]
#[cfg_attr(not(feature = "rules"), allow(unused_variables, reason = "nothing can check it"))]
pub fn type_warnings(policy: &Object, registry: &Registry, schemas: &Schemas) -> Vec<FieldError> {
    #[cfg(feature = "rules")]
    return check::warnings(policy, registry, schemas);
    #[cfg(not(feature = "rules"))]
    Vec::new()
}

/// What is wrong with a selector of a DeviceClass or a ResourceClaim.
#[must_use]
#[cfg_attr(not(feature = "rules"), allow(unused_variables, reason = "nothing can check it"))]
pub fn device_selector_fault(expression: &str) -> Option<String> {
    #[cfg(feature = "rules")]
    return check::device_selector(expression);
    #[cfg(not(feature = "rules"))]
    None
}
