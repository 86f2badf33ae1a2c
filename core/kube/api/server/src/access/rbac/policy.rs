//! Decides by roles and bindings. Pure.

use crate::access::rule_index::RuleIndex;
use crate::access::{Action, Rule, Target, User, Verdict};
use quorate_kinds::LabelSelector;
use quorate_resources::{Object, Selector};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

/// All roles and bindings at one moment. Those that cannot be read grant nothing, and are logged.
#[derive(Clone, Debug, Default)]
pub struct Policy {
    roles: RedBlackTreeMapSync<RoleKey, Role>,
    /// The roles that gather the rules of others.
    aggregated: RedBlackTreeSetSync<RoleKey>,
    /// The subjects that are bound in each namespace; the empty one stands for the whole cluster.
    index: RedBlackTreeMapSync<String, Bound>,
}

/// A namespace's bindings, by subject.
#[derive(Clone, Debug, Default)]
struct Bound {
    users: RedBlackTreeMapSync<String, Bindings>,
    groups: RedBlackTreeMapSync<String, Bindings>,
}

type Bindings = RedBlackTreeSetSync<Arc<Binding>>;

/// What one object adds to a policy.
#[derive(Debug)]
pub(super) enum Part {
    Role(RoleKey, Role),
    Binding(Arc<Binding>, Vec<SubjectKind>),
}

impl Part {
    /// `None` if the object is neither a role nor a binding.
    pub(super) fn of(object: &Object) -> Option<Self> {
        let namespace = object.metadata.namespace.clone().unwrap_or_default();
        let name = object.metadata.name.clone();
        match object.kind.as_str() {
            "Role" | "ClusterRole" => return Some(Self::Role((namespace, name), role(object))),
            "RoleBinding" | "ClusterRoleBinding" => {}
            _ => return None,
        }
        let subjects: Vec<Value> = field(object, "subjects");
        let subjects = subjects.iter().filter_map(|it| decode(object, "subjects", it));
        let whom = subjects.filter_map(|subject: Subject| subject.who(&namespace)).collect();
        let role = RoleRef::of(object);
        let key = role.key(&namespace);
        Some(Self::Binding(Arc::new(Binding { name, namespace, role, key }), whom))
    }
}

/// Namespace (empty for cluster roles) and name of a role.
type RoleKey = (String, String);

#[derive(Clone, Debug)]
pub(super) struct Role {
    rules: Vec<Arc<Rule>>,
    labels: BTreeMap<String, String>,
    /// The label selectors of an aggregated role, whose own rules do not count.
    gathers: Option<Vec<Selector>>,
    /// Its rules, or those of all roles that it aggregates, computed at first use.
    granted: OnceLock<Arc<RuleIndex>>,
}

impl Role {
    /// Whether it aggregates a cluster role.
    fn selects(&self, other: &Self) -> bool {
        self.gathers.iter().flatten().any(|selector| selector.matches_map(&other.labels))
    }
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Binding {
    name: String,
    namespace: String,
    role: RoleRef,
    key: RoleKey,
}

/// The role that a binding refers to.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(default)]
pub(crate) struct RoleRef {
    pub(crate) kind: String,
    pub(crate) name: String,
}

impl RoleRef {
    /// Reads the role reference of a binding.
    pub(crate) fn of(binding: &Object) -> Self {
        field(binding, "roleRef")
    }

    fn key(&self, namespace: &str) -> RoleKey {
        let own = self.kind == "Role";
        (if own { namespace.to_owned() } else { String::new() }, self.name.clone())
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Subject {
    kind: String,
    name: String,
    namespace: String,
}

/// A subject of a binding. A service account is a user with the account's user name.
#[derive(Debug)]
pub(super) enum SubjectKind {
    User(String),
    Group(String),
}

impl Subject {
    fn who(&self, namespace: &str) -> Option<SubjectKind> {
        match self.kind.as_str() {
            "User" => Some(SubjectKind::User(self.name.clone())),
            "Group" => Some(SubjectKind::Group(self.name.clone())),
            "ServiceAccount" => {
                let own = if self.namespace.is_empty() { namespace } else { &self.namespace };
                let user = User::service_account(own, &self.name).name;
                (!own.is_empty()).then_some(SubjectKind::User(user))
            }
            _ => None,
        }
    }
}

/// A field of an object, or the default if it is missing or invalid.
fn field<T: DeserializeOwned + Default>(object: &Object, name: &str) -> T {
    let value = object.body.get(name).filter(|value| !value.is_null());
    value.and_then(|value| decode(object, name, value)).unwrap_or_default()
}

/// Decodes a value in this field of an object.
fn decode<T: DeserializeOwned>(object: &Object, field: &str, value: &Value) -> Option<T> {
    T::deserialize(value).inspect_err(|error| log_unreadable(object, field, error)).ok()
}

fn log_unreadable(object: &Object, field: &str, error: &dyn std::fmt::Display) {
    let kind = &object.kind;
    let key = object.key();
    tracing::error!(
        "the {kind} {key} grants less than it says, because its {field} cannot be read: {error}"
    );
}

/// The rules of a role object; `None` if they are invalid.
pub(crate) fn rules_of(object: &Object) -> Option<Vec<Rule>> {
    match object.body.get("rules") {
        None | Some(Value::Null) => Some(Vec::new()),
        Some(rules) => serde_json::from_value(rules.clone()).ok(),
    }
}

impl Policy {
    /// Reads the roles and bindings among some objects; others are ignored.
    pub fn new<'o>(objects: impl IntoIterator<Item = &'o Object>) -> Self {
        let mut policy = Self::default();
        for part in objects.into_iter().filter_map(Part::of) {
            policy.replace(None, Some(&part));
        }
        policy
    }

    /// Takes out what an object has added, and puts in what it adds now.
    pub(super) fn replace(&mut self, old: Option<&Part>, new: Option<&Part>) {
        for (part, exists) in [(old, false), (new, true)] {
            match part {
                Some(Part::Role(key, role)) => self.set_role(key, role, exists),
                Some(Part::Binding(binding, whom)) => self.set_binding(binding, whom, exists),
                None => {}
            }
        }
    }

    fn set_role(&mut self, key: &RoleKey, role: &Role, exists: bool) {
        if exists {
            self.roles.insert_mut(key.clone(), role.clone());
        } else {
            self.roles.remove_mut(key);
        }
        if exists && role.gathers.is_some() {
            self.aggregated.insert_mut(key.clone());
        } else {
            self.aggregated.remove_mut(key);
        }
        let selects = |key: &RoleKey| self.roles.get(key).is_some_and(|it| it.selects(role));
        if !key.0.is_empty() || !self.aggregated.iter().any(selects) {
            return;
        }
        // Aggregation is transitive, so any aggregated role may have other rules now.
        for key in &self.aggregated {
            if let Some(aggregated) = self.roles.get_mut(key) {
                aggregated.granted = OnceLock::new();
            }
        }
    }

    fn set_binding(&mut self, binding: &Arc<Binding>, whom: &[SubjectKind], exists: bool) {
        let mut bound = self.index.get(&binding.namespace).cloned().unwrap_or_default();
        for who in whom {
            let (subjects, name) = match who {
                SubjectKind::User(name) => (&mut bound.users, name),
                SubjectKind::Group(name) => (&mut bound.groups, name),
            };
            let own = subjects.get(name).cloned().unwrap_or_default();
            let own = if exists { own.insert(Arc::clone(binding)) } else { own.remove(binding) };
            if own.is_empty() {
                subjects.remove_mut(name);
            } else {
                subjects.insert_mut(name.clone(), own);
            }
        }
        if bound.users.is_empty() && bound.groups.is_empty() {
            self.index.remove_mut(&binding.namespace);
        } else {
            self.index.insert_mut(binding.namespace.clone(), bound);
        }
    }

    /// Like [`Policy::decide`], without a reason: it takes a few lookups.
    pub(super) fn allows(&self, user: &User, action: &Action) -> bool {
        self.granting(user, action).is_some()
    }

    /// The rules of a role that allows the user the action.
    pub(super) fn granting(&self, user: &User, action: &Action) -> Option<&Arc<RuleIndex>> {
        let allows = |bindings: &Bindings| {
            let mut granted = bindings.iter().filter_map(|binding| self.granted(binding));
            granted.find(|granted| granted.allows(action))
        };
        self.bound_in(namespace_of(action)).find_map(|bound| {
            let groups = user.groups.iter().filter_map(|group| bound.groups.get(group));
            bound.users.get(&user.name).into_iter().chain(groups).find_map(allows)
        })
    }

    /// Whether the user may perform the action. It is never denied.
    #[must_use]
    pub fn decide(&self, user: &User, action: &Action) -> Verdict {
        let mut dangling = BTreeSet::new();
        for binding in self.bindings_of(user, namespace_of(action)) {
            match self.granted(binding) {
                Some(granted) if granted.allows(action) => {
                    return Verdict::Allow(format!("{} {:?}", reason(binding), user.name));
                }
                Some(_) => {}
                None => {
                    dangling.insert(missing(&binding.role));
                }
            }
        }
        Verdict::NoOpinion(dangling.into_iter().collect::<Vec<_>>().join(", "))
    }

    /// Everything that the user may do in a namespace, or in the whole cluster if it is empty.
    #[must_use]
    pub fn rules(&self, user: &User, namespace: &str) -> Vec<Rule> {
        let bindings = self.bindings_of(user, namespace).into_iter();
        let mut roles = BTreeSet::new();
        let bindings = bindings.filter(|binding| roles.insert(binding.key.clone()));
        let granted = bindings.filter_map(|binding| self.granted(binding));
        let mut all: Vec<Rule> = Vec::new();
        let mut seen = BTreeSet::new();
        for rule in granted.flat_map(|it| it.rules()) {
            if seen.insert(format!("{rule}")) {
                all.push(rule.clone());
            }
        }
        all
    }

    /// The rules of the role that a binding in a namespace (empty for the whole cluster) refers to.
    pub(crate) fn rules_of(&self, role: &RoleRef, namespace: &str) -> Option<Vec<Rule>> {
        let granted = self.granted_by(&role.key(namespace))?;
        Some(granted.rules().cloned().collect())
    }

    /// The bindings that apply in a namespace: those for the whole cluster, and its own.
    fn bound_in(&self, namespace: &str) -> impl Iterator<Item = &Bound> {
        let own = Some(namespace).filter(|namespace| !namespace.is_empty());
        std::iter::once("").chain(own).filter_map(move |namespace| self.index.get(namespace))
    }

    /// The bindings of a user that apply in a namespace, those of the cluster first.
    fn bindings_of(&self, user: &User, namespace: &str) -> Vec<&Binding> {
        let mut found = Vec::new();
        for bound in self.bound_in(namespace) {
            // A review can name a group any number of times.
            let groups = BTreeSet::from_iter(&user.groups);
            let groups = groups.into_iter().filter_map(|group| bound.groups.get(group));
            let all = bound.users.get(&user.name).into_iter().chain(groups);
            found.extend(all.flatten().map(|it| &**it).collect::<BTreeSet<&Binding>>());
        }
        found
    }

    /// The rules that a binding grants; `None` if there is no such role.
    fn granted(&self, binding: &Binding) -> Option<&Arc<RuleIndex>> {
        self.granted_by(&binding.key)
    }

    /// The rules that a role grants; `None` if there is no such role.
    fn granted_by(&self, key: &RoleKey) -> Option<&Arc<RuleIndex>> {
        let role = self.roles.get(key)?;
        Some(role.granted.get_or_init(|| Arc::new(RuleIndex::new(self.gathered(key, role)))))
    }

    /// The rules of a role. For an aggregated role these are the rules of the selected roles, also across
    /// several levels.
    fn gathered(&self, key: &RoleKey, first: &Role) -> Vec<Arc<Rule>> {
        let (mut granted, mut seen, mut open) = (Vec::new(), BTreeSet::from([key]), vec![first]);
        while let Some(role) = open.pop() {
            if role.gathers.is_none() {
                granted.extend(role.rules.iter().cloned());
                continue;
            }
            let of_cluster =
                self.roles.iter().take_while(|((namespace, _), _)| namespace.is_empty());
            let chosen = of_cluster.filter(|(_, other)| role.selects(other));
            open.extend(chosen.filter(|(key, _)| seen.insert(*key)).map(|(_, role)| role));
        }
        granted
    }
}

/// The namespace of an action; empty for the whole cluster.
pub(super) fn namespace_of(action: &Action) -> &str {
    match &action.target {
        Target::Resource(target) => &target.namespace,
        Target::Path(_) => "",
    }
}

fn role(object: &Object) -> Role {
    let selectors = object.pointer("/aggregationRule/clusterRoleSelectors");
    let gathers = object.body.get("aggregationRule").map(|_| {
        let selectors = selectors.and_then(Value::as_array).into_iter().flatten();
        selectors.filter_map(|it| selector(object, it)).collect()
    });
    let rules = field::<Vec<Rule>>(object, "rules").into_iter().map(Arc::new).collect();
    let labels = object.metadata.labels.clone();
    Role { rules, labels, gathers, granted: OnceLock::new() }
}

/// An invalid selector matches nothing.
fn selector(role: &Object, value: &Value) -> Option<Selector> {
    let read: LabelSelector = decode(role, "aggregationRule", value)?;
    let mut selector = Selector::from_labels(read.match_labels.unwrap_or_default());
    for expression in read.match_expressions.unwrap_or_default() {
        let values = expression.values.unwrap_or_default();
        let added = selector.and_expression(&expression.key, &expression.operator, &values);
        selector =
            added.inspect_err(|error| log_unreadable(role, "aggregationRule", error)).ok()?;
    }
    Some(selector)
}

fn missing(role: &RoleRef) -> String {
    let kind = role.kind.to_lowercase();
    format!("RBAC: {kind}.rbac.authorization.k8s.io {:?} not found", role.name)
}

/// The beginning of the reason for an allowed action, up to the name of the user.
fn reason(Binding { name, namespace, role, .. }: &Binding) -> String {
    let (kind, name) = match namespace.as_str() {
        "" => ("ClusterRoleBinding", name.to_owned()),
        namespace => ("RoleBinding", format!("{name}/{namespace}")),
    };
    let RoleRef { kind: role_kind, name: role } = role;
    format!("RBAC: allowed by {kind} {name:?} of {role_kind} {role:?} to User")
}

#[cfg(test)]
mod tests;
