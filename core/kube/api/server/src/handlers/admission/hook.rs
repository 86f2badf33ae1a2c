//! A webhook: the changes for which it is called, and how.

use super::Change;
use super::condition::Condition;
use super::review::{self, Answer};
use super::rule::{self, Labelled, Rule, Subject};
use crate::outbound::WebhookClient;
use quorate_kinds::{LabelSelector, MutatingWebhook, RuleWithOperations};
use quorate_types::ContextError;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

/// The supported versions of `AdmissionReview`.
const REVIEWS: [&str; 2] = ["v1", "v1beta1"];

/// A mutating or validating webhook.
#[derive(Debug)]
pub(super) struct Hook {
    pub(super) name: String,
    rules: Vec<Rule>,
    is_exact: bool,
    labelled: Labelled,
    conditions: Vec<Condition>,
    client: Result<WebhookClient, ContextError>,
    timeout: Duration,
    review: String,
    /// Whether the change is allowed if the call fails.
    pub(super) ignores_failure: bool,
    /// Whether it is called again if later webhooks have changed the object.
    pub(super) again: bool,
}

impl Hook {
    /// Reads an entry of `webhooks`. Entries for validation have no fields that entries for
    /// mutation lack.
    pub(super) fn read(hook: &Value) -> Result<Self, ContextError> {
        let client = WebhookClient::of(&hook["clientConfig"]);
        let hook = serde_json::from_value::<MutatingWebhook>(hook.clone());
        let hook = hook.map_err(ContextError::wrap)?;
        let seconds = hook.timeout_seconds.and_then(|seconds| u64::try_from(seconds).ok());
        let mut reviews = hook.admission_review_versions.into_iter();
        Ok(Self {
            name: hook.name,
            rules: hook.rules.into_iter().flatten().map(Rule::from).collect(),
            is_exact: hook.match_policy.as_deref() == Some("Exact"),
            labelled: Labelled::new(
                hook.namespace_selector.as_ref(),
                hook.object_selector.as_ref(),
            )
            .map_err(ContextError::wrap)?,
            conditions: Condition::all(hook.match_conditions),
            client,
            timeout: Duration::from_secs(seconds.unwrap_or(10)),
            review: reviews.find(|it| REVIEWS.contains(&it.as_str())).unwrap_or_default(),
            ignores_failure: hook.failure_policy.as_deref() == Some("Ignore"),
            again: hook.reinvocation_policy.as_deref() == Some("IfNeeded"),
        })
    }

    /// Stands for an entry that cannot be read. Each call fails, so its `failurePolicy` decides. What cannot be read of its
    /// rules and selectors selects everything.
    pub(super) fn unreadable(hook: &Value, reason: &ContextError) -> Self {
        let rules = Option::<Vec<RuleWithOperations>>::deserialize(&hook["rules"]);
        let rules = rules.map(|rules| rules.into_iter().flatten().map(Rule::from).collect());
        let selector = |name: &str| LabelSelector::deserialize(&hook[name]).ok();
        let labelled = Labelled::new(
            selector("namespaceSelector").as_ref(),
            selector("objectSelector").as_ref(),
        );
        Self {
            name: hook["name"].as_str().unwrap_or_default().to_owned(),
            rules: rules.unwrap_or_else(|_| vec![Rule::everything()]),
            is_exact: hook["matchPolicy"] == "Exact",
            labelled: labelled.unwrap_or_default(),
            conditions: Vec::new(),
            client: Err(format!("its configuration cannot be read: {reason}").into()),
            timeout: Duration::ZERO,
            review: String::new(),
            ignores_failure: hook["failurePolicy"] == "Ignore",
            again: false,
        }
    }

    /// The version in which it wants the object; `None` if its rules and selectors do not match.
    pub(super) fn version<'s>(&self, subject: &Subject<'s>) -> Option<&'s str> {
        let version = rule::version(&self.rules, self.is_exact, subject)?;
        self.labelled.matches(subject).then_some(version)
    }

    /// Calls the webhook for a change; `None` if its conditions do not match.
    ///
    /// # Errors
    /// The call failed.
    pub(super) async fn ask(
        &self,
        change: &Change<'_>,
        subject: &Subject<'_>,
        version: &str,
    ) -> Result<Option<Answer>, ContextError> {
        let uid = change.uid();
        let request = review::request(subject, change.objects.request(), version, &uid);
        if !Condition::match_request(&self.conditions, change, &request).await? {
            return Ok(None);
        }
        let mut question = json!({
            "kind": "AdmissionReview", "apiVersion": format!("admission.k8s.io/{}", self.review),
        });
        question["request"] = request;
        let client = self.client.as_ref().map_err(Clone::clone)?;
        let answer = client.ask(change.objects, change.reach, &question, self.timeout).await?;
        review::read(&self.name, &answer, &uid, &self.review).map(Some)
    }
}
