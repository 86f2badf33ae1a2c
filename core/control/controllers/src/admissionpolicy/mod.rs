//! The controller for the status of ValidatingAdmissionPolicies.
//!
//! Guarantees: `status.typeChecking` has a warning for each validation that does not fit the schema of a kind that the
//! policy matches, as the schemas were when `status.observedGeneration` was written. Warnings have no effect on
//! admission.

use async_trait::async_trait;
use quorate_kinds::ValidatingAdmissionPolicy;
use quorate_reconcile::{Context, Error, Next, Reconciler, Watch};
use quorate_resources::{Kind, policy};
use quorate_types::ObjectKey;
use serde_json::{Value, json};

/// The controller.
#[derive(Debug, Default)]
pub(crate) struct PolicyStatus;

#[async_trait]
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
        let warnings =
            policy::type_warnings(&object, cx.objects().registry(), &quorate_kinds::schemas());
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

#[cfg(test)]
mod tests;
