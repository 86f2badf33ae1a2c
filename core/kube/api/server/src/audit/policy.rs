//! Which requests are logged: Kubernetes' `Policy`. Pure.

use crate::access::{Action, ResourceAction, Target, User};
use serde::Deserialize;
use serde_json::Value;
use thiserror::Error;

/// How much of a request is logged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(super) enum Level {
    #[default]
    None,
    /// Metadata: user, action and time.
    Metadata,
    /// Also the object in the request.
    Request,
    /// Also the object in the response.
    RequestResponse,
}

impl Level {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::None => "None",
            Self::Metadata => "Metadata",
            Self::Request => "Request",
            Self::RequestResponse => "RequestResponse",
        }
    }
}

/// A stage of a request that can cause an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(super) enum Stage {
    RequestReceived,
    /// Only for long-lived responses: watches, followed logs and connections to pods.
    ResponseStarted,
    ResponseComplete,
    /// Accepted in policies, but only Kubernetes writes such events.
    Panic,
}

impl Stage {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::RequestReceived => "RequestReceived",
            Self::ResponseStarted => "ResponseStarted",
            Self::ResponseComplete => "ResponseComplete",
            Self::Panic => "Panic",
        }
    }
}

/// Why a policy cannot be used.
#[derive(Debug, Error)]
#[error("invalid audit policy: {reason}")]
#[non_exhaustive]
pub struct AuditPolicyError {
    /// The reason.
    pub reason: String,
}

/// Which requests are logged, and in how much detail. The first rule that matches a request decides; requests without
/// a matching rule are not logged.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AuditPolicy {
    api_version: String,
    kind: String,
    #[serde(default, rename = "metadata")]
    _metadata: Value,
    rules: Vec<Rule>,
    #[serde(default)]
    omit_stages: Vec<Stage>,
    #[serde(default)]
    omit_managed_fields: bool,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Rule {
    level: Level,
    #[serde(default)]
    users: Vec<String>,
    #[serde(default)]
    user_groups: Vec<String>,
    #[serde(default)]
    verbs: Vec<String>,
    #[serde(default)]
    resources: Vec<GroupResources>,
    #[serde(default)]
    namespaces: Vec<String>,
    #[serde(default, rename = "nonResourceURLs")]
    paths: Vec<String>,
    #[serde(default)]
    omit_stages: Vec<Stage>,
    omit_managed_fields: Option<bool>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct GroupResources {
    #[serde(default)]
    group: String,
    #[serde(default)]
    resources: Vec<String>,
    #[serde(default)]
    resource_names: Vec<String>,
}

/// The result of a policy for one request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Decision {
    pub(super) level: Level,
    pub(super) omit_stages: Vec<Stage>,
    pub(super) omit_managed_fields: bool,
}

impl AuditPolicy {
    /// Parses a policy of the version `audit.k8s.io/v1`.
    ///
    /// # Errors
    /// The policy is invalid.
    pub fn parse(policy: &Value) -> Result<Self, AuditPolicyError> {
        let fault = |reason: String| AuditPolicyError { reason };
        let read = Self::deserialize(policy).map_err(|error| fault(error.to_string()))?;
        let (version, kind) = (read.api_version.as_str(), read.kind.as_str());
        if (version, kind) != ("audit.k8s.io/v1", "Policy") {
            return Err(fault(format!(
                "expected kind Policy of audit.k8s.io/v1, got {kind:?} of {version:?}"
            )));
        }
        for (at, rule) in read.rules.iter().enumerate() {
            let has_objects = !rule.resources.is_empty() || !rule.namespaces.is_empty();
            if has_objects && !rule.paths.is_empty() {
                return Err(fault(format!(
                    "rules[{at}] combines nonResourceURLs with resources or namespaces: split it \
                     into two rules"
                )));
            }
        }
        Ok(read)
    }

    pub(super) fn decide(&self, user: &User, action: &Action) -> Decision {
        let Some(rule) = self.rules.iter().find(|rule| rule.fits(user, action)) else {
            return Decision::default();
        };
        let omit_stages = [&self.omit_stages[..], &rule.omit_stages].concat();
        let omit_managed_fields = rule.omit_managed_fields.unwrap_or(self.omit_managed_fields);
        let most = if is_secret(action) { Level::Metadata } else { Level::RequestResponse };
        Decision { level: rule.level.min(most), omit_stages, omit_managed_fields }
    }
}

/// Whether request or response contain credentials.
fn is_secret(action: &Action) -> bool {
    let target = match &action.target {
        Target::Resource(target) => target,
        // These carry tokens of servers, and keys.
        Target::Path(path) => {
            return ["/maintenance/join", "/maintenance/server-tokens"].contains(&&**path);
        }
    };
    matches!(
        (target.resource.as_str(), target.subresource.as_str()),
        ("secrets" | "tokenreviews", _) | ("serviceaccounts", "token")
    )
}

impl Rule {
    fn fits(&self, user: &User, action: &Action) -> bool {
        let fits =
            |list: &[String], text: &str| list.is_empty() || list.iter().any(|it| it == text);
        let in_group =
            self.user_groups.is_empty() || self.user_groups.iter().any(|it| user.is_in(it));
        fits(&self.users, &user.name)
            && in_group
            && fits(&self.verbs, &action.verb)
            && self.leads_to(action)
    }

    fn leads_to(&self, action: &Action) -> bool {
        let objects = !self.resources.is_empty() || !self.namespaces.is_empty();
        match &action.target {
            _ if !objects && self.paths.is_empty() => true,
            Target::Path(path) => self.paths.iter().any(|rule| match rule.strip_suffix('*') {
                Some(prefix) => path.starts_with(prefix),
                None => rule == path,
            }),
            Target::Resource(target) => {
                let here =
                    self.namespaces.is_empty() || self.namespaces.contains(&target.namespace);
                let fits = |one: &GroupResources| one.fits(target);
                objects && here && (self.resources.is_empty() || self.resources.iter().any(fits))
            }
        }
    }
}

impl GroupResources {
    fn fits(&self, target: &ResourceAction) -> bool {
        let (whole, part) = (target.combined(), target.subresource.as_str());
        let named = self.resource_names.is_empty() || self.resource_names.contains(&target.name);
        let fits = |rule: &String| match rule.split_once('/') {
            None => rule == "*" || *rule == whole,
            Some(("*", rule)) => !part.is_empty() && rule == part,
            Some((rule, "*")) => rule == target.resource,
            Some(_) => *rule == whole,
        };
        self.group == target.group
            && (self.resources.is_empty() || (named && self.resources.iter().any(fits)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn policy(rules: &Value) -> Result<AuditPolicy, AuditPolicyError> {
        AuditPolicy::parse(&json!({ "apiVersion": "audit.k8s.io/v1", "kind": "Policy",
            "omitStages": ["RequestReceived"], "rules": rules }))
    }

    #[test]
    fn the_first_rule_that_fits_decides_as_in_kubernetes() {
        // After the example in Kubernetes' documentation.
        let policy = policy(&json!([
            { "level": "RequestResponse", "resources": [{ "group": "", "resources": ["pods"] }] },
            { "level": "Metadata", "resources": [{ "group": "", "resources": ["pods/log", "*/status"] }] },
            { "level": "None", "resources": [
                { "group": "", "resources": ["configmaps"], "resourceNames": ["controller-leader"] }] },
            { "level": "None", "users": ["system:kube-proxy"], "verbs": ["watch"] },
            { "level": "None", "userGroups": ["system:authenticated"], "nonResourceURLs": ["/api*", "/version"] },
            { "level": "Request", "resources": [{ "group": "", "resources": ["configmaps"] }],
              "namespaces": ["kube-system"], "omitStages": ["ResponseStarted"] },
            { "level": "RequestResponse", "resources": [{ "group": "" }] },
        ]))
        .unwrap();
        let user = User::new("alice").with_group("system:authenticated");
        let core = |verb: &str, resource: &str| Action::resource(verb, "", resource);
        let level = |action: &Action| policy.decide(&user, action).level;
        for (action, expected) in [
            (core("get", "pods"), Level::RequestResponse),
            (core("get", "pods").part("log"), Level::Metadata),
            (core("update", "nodes").part("status"), Level::Metadata),
            (core("get", "configmaps").on("controller-leader"), Level::None),
            (core("get", "configmaps").in_namespace("kube-system"), Level::Request),
            (core("get", "configmaps").in_namespace("shop"), Level::RequestResponse),
            (core("get", "secrets"), Level::Metadata),
            (core("create", "serviceaccounts").part("token"), Level::Metadata),
            (Action::resource("get", "apps", "deployments"), Level::None),
            (Action::path("get", "/apis/apps"), Level::None),
            (Action::path("get", "/metrics"), Level::None),
        ] {
            assert_eq!(level(&action), expected, "{action}");
        }
        let decision = policy.decide(&user, &core("get", "configmaps").in_namespace("kube-system"));
        assert_eq!(decision.omit_stages, [Stage::RequestReceived, Stage::ResponseStarted]);
    }

    #[test]
    fn invalid_policies_are_reported() {
        for (rules, reason) in [
            (json!([{ "level": "All" }]), "All"),
            (json!([{ "level": "None", "user": ["a"] }]), "user"),
            (json!([{ "level": "None", "omitStages": ["Received"] }]), "Received"),
            (
                json!([{ "level": "None", "nonResourceURLs": ["/"], "namespaces": ["a"] }]),
                "rules[0]",
            ),
        ] {
            let error = policy(&rules).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
        assert!(
            AuditPolicy::parse(&json!({ "apiVersion": "v1", "kind": "Policy", "rules": [] }))
                .is_err()
        );
    }
}
