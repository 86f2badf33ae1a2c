//! Finds the target of a request by host and path. Pure.
//!
//! The precedence is that of Kubernetes: a rule for exactly this host wins over one for `*.example.com`, which matches
//! a single label, and that over one without a host. Then the longest path wins, and `Exact` over `Prefix`. A request
//! that no rule matches goes to a default target. Of two equal rules, that of the older Ingress wins. A regular
//! expression counts as a path of its own length.
//!
//! A request for a host that a namespace has passes over the rules of other, confined namespaces.

use percent_encoding::percent_decode_str;
use quorate_types::ObjectKey;
use regex::bytes::Regex;
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How the path of a rule matches.
#[derive(Clone, Debug)]
pub(crate) enum PathMatch {
    /// Exactly.
    Exact,
    /// By whole elements from the start: `/a` matches `/a/b`, but not `/ab`.
    Prefix,
    /// By a regular expression.
    Pattern(Arc<Regex>),
    /// Any path of the host that no rule matches.
    HostDefault,
    /// Any request that nothing else matches.
    Default,
}

/// The precedence of an Ingress. Those that were created in the same second are sorted by key.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) created: Option<String>,
    pub(crate) ingress: ObjectKey,
}

/// The targets of requests by host and path.
#[derive(Debug)]
pub(crate) struct Routes<T> {
    /// By host; the key is empty for rules without one.
    hosts: BTreeMap<String, Paths<T>>,
    default: Claims<T>,
    confined: BTreeSet<String>,
}

/// The targets of equal rules. Those that lose are kept for when the winner goes.
type Claims<T> = BTreeMap<Arc<Rank>, T>;
/// The longest comes first.
type PatternKey = (Reverse<usize>, Arc<Rank>, String);

#[derive(Debug)]
struct Paths<T> {
    /// The namespace that has the host.
    owner: Option<String>,
    exact: BTreeMap<String, Claims<T>>,
    /// The keys have no trailing slash.
    prefixes: BTreeMap<String, Claims<T>>,
    patterns: BTreeMap<PatternKey, (Arc<Regex>, T)>,
    default: Claims<T>,
}

impl Rank {
    pub(crate) fn namespace(&self) -> &str {
        self.ingress.namespace.as_deref().unwrap_or_default()
    }
}

impl<T> Default for Routes<T> {
    fn default() -> Self {
        Self { hosts: BTreeMap::new(), default: Claims::new(), confined: BTreeSet::new() }
    }
}

impl<T> Default for Paths<T> {
    fn default() -> Self {
        Self {
            owner: None,
            exact: BTreeMap::new(),
            prefixes: BTreeMap::new(),
            patterns: BTreeMap::new(),
            default: Claims::new(),
        }
    }
}

impl<T> Routes<T> {
    /// Adds a rule, unless its Ingress has an equal one. The host is in lower case.
    pub(crate) fn add(
        &mut self,
        host: &str,
        path: &str,
        kind: &PathMatch,
        rank: &Arc<Rank>,
        target: T,
    ) {
        let paths = self.hosts.entry(host.to_owned()).or_default();
        let claims = match kind {
            PathMatch::Exact => paths.exact.entry(normal(path).into_owned()).or_default(),
            PathMatch::Prefix => paths.prefixes.entry(prefix(path)).or_default(),
            PathMatch::HostDefault => &mut paths.default,
            PathMatch::Default => &mut self.default,
            PathMatch::Pattern(pattern) => {
                paths
                    .patterns
                    .entry(pattern_key(path, rank))
                    .or_insert((Arc::clone(pattern), target));
                return;
            }
        };
        claims.entry(Arc::clone(rank)).or_insert(target);
    }

    /// Removes a rule.
    pub(crate) fn remove(&mut self, host: &str, path: &str, kind: &PathMatch, rank: &Arc<Rank>) {
        let paths = self.hosts.entry(host.to_owned()).or_default();
        match kind {
            PathMatch::Exact => withdraw(&mut paths.exact, &normal(path), rank),
            PathMatch::Prefix => withdraw(&mut paths.prefixes, &prefix(path), rank),
            PathMatch::HostDefault => drop(paths.default.remove(rank)),
            PathMatch::Default => drop(self.default.remove(rank)),
            PathMatch::Pattern(_) => drop(paths.patterns.remove(&pattern_key(path, rank))),
        }
    }

    /// Notes the namespace that has a host; `None` once no Ingress names it.
    pub(crate) fn set_owner(&mut self, host: &str, namespace: Option<&str>) {
        if let Some(namespace) = namespace {
            self.hosts.entry(host.to_owned()).or_default().owner = Some(namespace.to_owned());
        } else {
            self.hosts.remove(host);
        }
    }

    pub(crate) fn owner(&self, host: &str) -> Option<&str> {
        self.hosts.get(host)?.owner.as_deref()
    }

    pub(crate) fn set_confined(&mut self, namespace: &str, is_confined: bool) {
        if is_confined {
            self.confined.insert(namespace.to_owned());
        } else {
            self.confined.remove(namespace);
        }
    }

    /// Whether an Ingress may serve a host that this namespace has.
    pub(crate) fn may_serve(&self, rank: &Rank, owner: Option<&str>) -> bool {
        owner.is_none_or(|owner| owner == rank.namespace())
            || !self.confined.contains(rank.namespace())
    }

    /// The target of a request. `host` may include a port.
    pub(crate) fn find(&self, host: &str, path: &str) -> Option<&T> {
        let host = without_port(host);
        let path = normal(path);
        let named = host_patterns(&host).map(|host| self.hosts.get(&*host));
        let owner = named.iter().flatten().find_map(|paths| paths.owner.as_deref());
        let suits = |rank: &Rank| self.may_serve(rank, owner);
        let by_rule = named.iter().flatten().find_map(|paths| paths.find(&path, &suits));
        let by_host = || named.iter().flatten().find_map(|paths| winner(&paths.default, &suits));
        by_rule.or_else(by_host).or_else(|| winner(&self.default, &suits))
    }
}

impl<T> Paths<T> {
    fn find(&self, path: &str, suits: &impl Fn(&Rank) -> bool) -> Option<&T> {
        if let Some(target) = self.exact.get(path).and_then(|claims| winner(claims, suits)) {
            return Some(target);
        }
        let by_prefix = self.longest_prefix(path, suits);
        for ((Reverse(length), rank, _), (pattern, target)) in &self.patterns {
            if by_prefix.is_some_and(|(prefix, _)| prefix >= *length) {
                break;
            }
            if suits(rank) && pattern.is_match(path.as_bytes()) {
                return Some(target);
            }
        }
        by_prefix.map(|(_, target)| target)
    }

    fn longest_prefix(&self, path: &str, suits: &impl Fn(&Rank) -> bool) -> Option<(usize, &T)> {
        let mut rest = path.trim_end_matches('/');
        loop {
            if let Some(target) = self.prefixes.get(rest).and_then(|claims| winner(claims, suits)) {
                return Some((rest.len(), target));
            }
            rest = &rest[..rest.rfind('/')?];
        }
    }
}

fn winner<'c, T>(claims: &'c Claims<T>, suits: &impl Fn(&Rank) -> bool) -> Option<&'c T> {
    claims.iter().find(|(rank, _)| suits(rank)).map(|(_, target)| target)
}

fn withdraw<T>(paths: &mut BTreeMap<String, Claims<T>>, path: &str, rank: &Rank) {
    let Some(claims) = paths.get_mut(path) else { return };
    claims.remove(rank);
    if claims.is_empty() {
        paths.remove(path);
    }
}

fn prefix(path: &str) -> String {
    normal(path).trim_end_matches('/').to_owned()
}

fn pattern_key(path: &str, rank: &Arc<Rank>) -> PatternKey {
    (Reverse(path.len()), Arc::clone(rank), path.to_owned())
}

/// The keys of all rules that may match a host, the most specific one first.
pub(crate) fn host_patterns(host: &str) -> [Cow<'_, str>; 3] {
    let wildcard = host.split_once('.').map(|(_, rest)| Cow::Owned(["*.", rest].concat()));
    [Cow::Borrowed(host), wildcard.unwrap_or_default(), Cow::Borrowed("")]
}

/// The host of a `Host` header as rules have it: without the port and in lower case.
pub(crate) fn without_port(host: &str) -> Cow<'_, str> {
    let name = match host.rsplit_once(':') {
        // An IPv6 address has colons of its own, and is in brackets.
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    let name = name.trim_end_matches('.');
    match name.bytes().any(|byte| byte.is_ascii_uppercase()) {
        true => Cow::Owned(name.to_ascii_lowercase()),
        false => Cow::Borrowed(name),
    }
}

/// Normalizes a path as servers do, so that `/public/../private`, `//` or `%2e` cannot bypass a rule.
pub(crate) fn normal(path: &str) -> Cow<'_, str> {
    if !path.contains('%') && !path.contains("//") && !path.contains("/.") && path.starts_with('/')
    {
        return Cow::Borrowed(path);
    }
    let decoded = percent_decode_str(path).decode_utf8_lossy();
    let mut elements = Vec::new();
    // Whether the path ends with a slash.
    let mut open = true;
    for element in decoded.split('/') {
        open = matches!(element, "" | "." | "..");
        match element {
            "" | "." => {}
            ".." => drop(elements.pop()),
            name => elements.push(name),
        }
    }
    let mut normal: String = elements.iter().flat_map(|element| ["/", *element]).collect();
    if open {
        normal.push('/');
    }
    Cow::Owned(normal)
}

#[cfg(test)]
mod tests;
