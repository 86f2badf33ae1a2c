//! The controller for the status of ValidatingAdmissionPolicies.
//!
//! Guarantees: `status.typeChecking` has a warning for each validation that does not fit the schema of a kind that the
//! policy matches, as the schemas were when `status.observedGeneration` was written. Warnings have no effect on
//! admission.
//!
//! Without the feature `policies` it writes nothing. It runs all the same, so that a seed of the simulation has the same
//! tasks, and so the same outcome, in every build.

use quorate_kinds::ValidatingAdmissionPolicy;
use quorate_macros::async_impl;
use quorate_reconcile::{Context, Error, Next, Reconciler, Watch};
use quorate_resources::{FieldError, Kind, Object, Registry};
use quorate_types::ObjectKey;
use serde_json::{Value, json};

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct PolicyStatus;

#[async_impl]
impl Reconciler for PolicyStatus {
    fn name(&self) -> &'static str {
        "validatingadmissionpolicy-status"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![Watch::own(ValidatingAdmissionPolicy::group_kind())]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let Some(object) = cx.snapshot().object(&ValidatingAdmissionPolicy::group_kind(), key)
        else {
            return Ok(Next::Done);
        };
        let generation = json!(object.metadata.generation);
        let mut status = object.body.get("status").cloned().unwrap_or_default();
        if status["observedGeneration"] == generation {
            return Ok(Next::Done);
        }
        let Some(warnings) = type_warnings(&object, cx.objects().registry()) else {
            return Ok(Next::Done);
        };
        let warnings: Vec<Value> = warnings
            .iter()
            .map(|it| json!({ "fieldRef": it.path, "warning": it.message }))
            .collect();
        status["observedGeneration"] = generation;
        status["typeChecking"] =
            if warnings.is_empty() { json!({}) } else { json!({ "expressionWarnings": warnings }) };
        cx.commit(crate::objects::edit::status(&object, status).into_iter().collect()).await?;
        Ok(Next::Done)
    }
}

/// `None` if this build cannot check types.
#[cfg_attr(not(feature = "policies"), allow(unused_variables, reason = "nothing can check it"))]
fn type_warnings(policy: &Object, registry: &Registry) -> Option<Vec<FieldError>> {
    #[cfg(feature = "policies")]
    return Some(quorate_resources::policy::type_warnings(
        policy,
        registry,
        &quorate_kinds::schemas(),
    ));
    #[cfg(not(feature = "policies"))]
    None
}

#[cfg(test)]
#[cfg(feature = "policies")]
mod tests;
