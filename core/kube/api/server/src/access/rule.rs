//! The rules of roles, and the comparison of permissions.

use super::{Action, ResourceAction, Target};
use serde::{Deserialize, Deserializer, Serialize};
use std::cell::Cell;
use std::fmt;

/// Stands for everything.
pub(super) const ALL: &str = "*";
/// The most single permissions that are compared. Larger sets of rules are treated as missing.
const MAX_PIECES: usize = 10_000;
/// Each piece has a copy of its texts, so it counts once more for this many bytes of the longest.
const PIECE_BYTES: usize = 256;
/// The most comparisons of texts. Rules beyond them are treated as missing.
const MAX_COMPARISONS: usize = 200_000_000;
/// The most missing rules that an error message lists.
const MAX_LISTED: usize = 100;
/// Both API groups serve the same events, so a rule for one of them is also one for the other: operators are documented
/// with either.
const EVENT_GROUPS: [&str; 2] = ["", "events.k8s.io"];

/// A rule of a role: verbs on resources or paths.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Rule {
    /// Verbs; `*` for all.
    #[serde(deserialize_with = "nullable")]
    pub verbs: Vec<String>,
    /// API groups; `*` for all.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub api_groups: Vec<String>,
    /// Resources and subresources: `pods`, `pods/log`, `*/scale`; `*` for all.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub resources: Vec<String>,
    /// Names of objects; empty for all.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub resource_names: Vec<String>,
    /// Paths: `/version`, `/logs/*`; `*` for all.
    #[serde(
        rename = "nonResourceURLs",
        deserialize_with = "nullable",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub paths: Vec<String>,
}

/// Reads null as a missing field.
fn nullable<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

fn has(list: &[String], text: &str) -> bool {
    list.iter().any(|one| one == text)
}

fn has_or_all(list: &[String], text: &str) -> bool {
    list.iter().any(|one| one == text || one == ALL)
}

impl Rule {
    /// A rule that allows verbs on resources of an API group.
    #[must_use]
    pub fn new(verbs: &[&str], group: &str, resources: &[&str]) -> Self {
        let texts = |list: &[&str]| list.iter().map(|text| (*text).to_owned()).collect();
        Self {
            verbs: texts(verbs),
            api_groups: vec![group.to_owned()],
            resources: texts(resources),
            ..Self::default()
        }
    }

    /// A rule that allows `get` on paths.
    #[must_use]
    pub fn paths(paths: &[&str]) -> Self {
        let paths = paths.iter().map(|path| (*path).to_owned()).collect();
        Self { verbs: vec!["get".to_owned()], paths, ..Self::default() }
    }

    /// Rules that allow everything.
    #[must_use]
    pub fn everything() -> Vec<Self> {
        let paths = Self { verbs: vec![ALL.to_owned()], ..Self::paths(&[ALL]) };
        vec![Self::new(&[ALL], ALL, &[ALL]), paths]
    }

    /// Whether the rule allows an action.
    #[must_use]
    pub fn allows(&self, action: &Action) -> bool {
        has_or_all(&self.verbs, &action.verb)
            && match &action.target {
                Target::Path(path) => self.paths.iter().any(|rule| path_fits(rule, path)),
                Target::Resource(target) => self.fits(target),
            }
    }

    fn fits(&self, target: &ResourceAction) -> bool {
        let named = self.resource_names.is_empty()
            || (!target.name.is_empty() && has(&self.resource_names, &target.name));
        self.is_for_group(target)
            && self.resources.iter().any(|rule| resource_fits(rule, target))
            && named
    }

    fn is_for_group(&self, target: &ResourceAction) -> bool {
        let group = target.group.as_str();
        let is_event = target.resource == "events" && EVENT_GROUPS.contains(&group);
        has_or_all(&self.api_groups, group)
            || (is_event && EVENT_GROUPS.iter().any(|group| has(&self.api_groups, group)))
    }

    /// Whether the rule allows everything that the other does. Several rules together are not considered.
    fn includes(&self, other: &Self) -> bool {
        let all = |own: &[String], wanted: &[String]| {
            has(own, ALL) || wanted.iter().all(|one| has(own, one))
        };
        let part_of = |wanted: &String| {
            wanted
                .split_once('/')
                .is_some_and(|(_, part)| has(&self.resources, &format!("*/{part}")))
        };
        let resources = has(&self.resources, ALL)
            || other.resources.iter().all(|one| has(&self.resources, one) || part_of(one));
        let names = self.resource_names.is_empty()
            || (!other.resource_names.is_empty()
                && other.resource_names.iter().all(|name| has(&self.resource_names, name)));
        let paths =
            other.paths.iter().all(|path| self.paths.iter().any(|own| path_fits(own, path)));
        all(&self.verbs, &other.verbs)
            && all(&self.api_groups, &other.api_groups)
            && resources
            && names
            && paths
    }

    /// The single permissions of the rule: one verb, one group, one resource and one name each.
    fn pieces(&self) -> impl Iterator<Item = Self> {
        let one = |text: &String| vec![text.clone()];
        let paths = self.verbs.iter().flat_map(move |verb| {
            let piece = move |path| Self { verbs: one(verb), paths: one(path), ..Self::default() };
            self.paths.iter().map(piece)
        });
        let groups = if self.resources.is_empty() { &[][..] } else { &self.api_groups[..] };
        let resources = self.verbs.iter().flat_map(move |verb| {
            groups.iter().flat_map(move |group| {
                self.resources.iter().flat_map(move |resource| {
                    let anything = self.resource_names.is_empty().then(Vec::new);
                    let names = self.resource_names.iter().map(one).chain(anything);
                    names.map(move |resource_names| Self {
                        verbs: one(verb),
                        api_groups: one(group),
                        resources: one(resource),
                        resource_names,
                        paths: Vec::new(),
                    })
                })
            })
        });
        paths.chain(resources)
    }
}

/// A resource in a rule can be all of them, one, or a part of one or of all: `*`, `pods`, `pods/log`, `*/log`.
fn resource_fits(rule: &str, target: &ResourceAction) -> bool {
    let (resource, part) = (target.resource.as_str(), target.subresource.as_str());
    let is_part_of = |resource: &str| {
        rule.strip_prefix(resource).and_then(|rest| rest.strip_prefix('/')) == Some(part)
    };
    match part {
        _ if rule == ALL => true,
        "" => rule == resource,
        _ => is_part_of(resource) || is_part_of(ALL),
    }
}

/// A path in a rule that ends in `*` matches all paths with that prefix.
fn path_fits(rule: &str, path: &str) -> bool {
    match rule.strip_suffix('*') {
        Some(prefix) => path.starts_with(prefix),
        None => rule == path,
    }
}

/// The permissions of the wanted rules that the own rules do not grant; empty if they grant all. If there are
/// too many to compare, the wanted rules that no single own rule covers are returned as a whole.
pub(super) fn missing(own: &[Rule], wanted: &[Rule]) -> Vec<Rule> {
    let steps = Cell::new(MAX_COMPARISONS);
    let included = |rule: &Rule| {
        let is_paid = |own: &&Rule| {
            let pairs = lists(own).into_iter().zip(lists(rule));
            let costs = pairs.map(|(own, wanted)| (own.len() + 1).saturating_mul(wanted.len() + 1));
            steps.set(costs.fold(steps.get(), usize::saturating_sub));
            steps.get() > 0
        };
        own.iter().take_while(is_paid).any(|own| own.includes(rule))
    };
    let (mut left, mut missing): (usize, Vec<Rule>) = (MAX_PIECES, Vec::new());
    for rule in wanted.iter().filter(|rule| !included(rule)) {
        let longest = lists(rule).into_iter().flatten().map(String::len).max().unwrap_or(0);
        let count = size(rule).saturating_mul(1 + longest / PIECE_BYTES);
        if count > left {
            missing.push(rule.clone());
            continue;
        }
        left -= count;
        for piece in rule.pieces().filter(|piece| !included(piece)) {
            merge(&mut missing, piece);
            if missing.len() == MAX_LISTED {
                return missing;
            }
        }
    }
    missing
}

fn lists(rule: &Rule) -> [&Vec<String>; 5] {
    [&rule.verbs, &rule.api_groups, &rule.resources, &rule.resource_names, &rule.paths]
}

fn size(rule: &Rule) -> usize {
    let times = usize::saturating_mul;
    let named = times(rule.resources.len(), rule.resource_names.len().max(1));
    let resources = times(rule.api_groups.len(), named);
    times(rule.verbs.len(), resources.saturating_add(rule.paths.len()))
}

/// Combines permissions that differ only in their verb.
fn merge(rules: &mut Vec<Rule>, piece: Rule) {
    let same = |rule: &&mut Rule| {
        rule.api_groups == piece.api_groups
            && rule.resources == piece.resources
            && rule.resource_names == piece.resource_names
            && rule.paths == piece.paths
    };
    match rules.iter_mut().find(same) {
        Some(rule) => rule.verbs.extend(piece.verbs),
        None => rules.push(piece),
    }
}

/// In the wording of Kubernetes' error messages.
impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fields = [
            ("APIGroups", &self.api_groups),
            ("Resources", &self.resources),
            ("ResourceNames", &self.resource_names),
            ("NonResourceURLs", &self.paths),
            ("Verbs", &self.verbs),
        ];
        let fields = fields.iter().filter(|(_, list)| !list.is_empty());
        let fields: Vec<String> =
            fields.map(|(name, list)| format!("{name}:{}", quoted(list))).collect();
        write!(f, "{{{}}}", fields.join(", "))
    }
}

/// A list of texts as Go prints it.
pub(super) fn quoted(list: &[String]) -> String {
    let texts: Vec<String> = list.iter().map(|text| format!("{text:?}")).collect();
    format!("[{}]", texts.join(" "))
}

#[cfg(test)]
mod tests;
