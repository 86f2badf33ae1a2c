//! Finds the target of a request by host and path. Pure.
//!
//! The precedence is that of Kubernetes: a rule for exactly this host wins over one for `*.example.com`, which matches
//! a single label, and that over one without a host. Then the longest path wins, and `Exact` over `Prefix`. A request
//! that no rule matches goes to a default target. Of two equal rules, the one added first wins.
//!
//! A request for a host that a namespace has passes over the less specific rules of other, confined namespaces.

use percent_encoding::percent_decode_str;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// How the path of a rule matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PathMatch {
    /// Exactly.
    Exact,
    /// By whole elements from the start: `/a` matches `/a/b`, but not `/ab`.
    Prefix,
}

/// The targets of requests by host and path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Routes<T> {
    /// By host; the key is empty for rules without one.
    hosts: BTreeMap<String, Paths<T>>,
    default: Option<Target<T>>,
}

/// A target, with the namespace of its rule if that is confined.
type Target<T> = (T, Option<String>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Paths<T> {
    /// The namespace that has the host.
    owner: Option<String>,
    exact: BTreeMap<String, Target<T>>,
    /// The keys have no trailing slash.
    prefixes: BTreeMap<String, Target<T>>,
    default: Option<Target<T>>,
}

impl<T> Default for Routes<T> {
    fn default() -> Self {
        Self { hosts: BTreeMap::new(), default: None }
    }
}

impl<T> Default for Paths<T> {
    fn default() -> Self {
        Self { owner: None, exact: BTreeMap::new(), prefixes: BTreeMap::new(), default: None }
    }
}

impl<T> Routes<T> {
    /// Adds a rule.
    pub(crate) fn add(&mut self, host: &str, path: &str, kind: PathMatch, target: Target<T>) {
        let paths = self.hosts.entry(host.to_ascii_lowercase()).or_default();
        let path = normal(path);
        match kind {
            PathMatch::Exact => paths.exact.entry(path.into_owned()).or_insert(target),
            PathMatch::Prefix => {
                paths.prefixes.entry(path.trim_end_matches('/').to_owned()).or_insert(target)
            }
        };
    }

    /// Sets the target of requests for this host that no rule matches, unless it has one.
    pub(crate) fn add_host_default(&mut self, host: &str, target: Target<T>) {
        let paths = self.hosts.entry(host.to_ascii_lowercase()).or_default();
        paths.default.get_or_insert(target);
    }

    /// Sets the target of all requests that no rule matches, unless there is one.
    pub(crate) fn add_default(&mut self, target: Target<T>) {
        self.default.get_or_insert(target);
    }

    /// Notes the namespace that has a host.
    pub(crate) fn set_owner(&mut self, host: &str, namespace: &str) {
        self.hosts.entry(host.to_owned()).or_default().owner = Some(namespace.to_owned());
    }

    /// Replaces each target.
    pub(crate) fn map<U>(self, mut to: impl FnMut(T) -> U) -> Routes<U> {
        let mut to = |(target, namespace): Target<T>| (to(target), namespace);
        let mut hosts = BTreeMap::new();
        for (host, paths) in self.hosts {
            let mut each = |targets: BTreeMap<String, Target<T>>| {
                targets.into_iter().map(|(path, target)| (path, to(target))).collect()
            };
            let (exact, prefixes) = (each(paths.exact), each(paths.prefixes));
            let default = paths.default.map(&mut to);
            hosts.insert(host, Paths { owner: paths.owner, exact, prefixes, default });
        }
        Routes { hosts, default: self.default.map(to) }
    }

    /// The target of a request. `host` may include a port.
    pub(crate) fn find(&self, host: &str, path: &str) -> Option<&T> {
        let (host, path) = (without_port(host), normal(path));
        let named = host_patterns(&host).map(|host| self.hosts.get(&*host));
        let owner = named.iter().flatten().find_map(|paths| paths.owner.as_ref());
        let suits = |(_, confined): &&Target<T>| {
            confined.as_ref().zip(owner).is_none_or(|(namespace, owner)| namespace == owner)
        };
        let by_rule = named.iter().flatten().find_map(|paths| paths.find(&path, &suits));
        let by_host =
            || named.iter().flatten().find_map(|paths| paths.default.as_ref().filter(suits));
        let found = by_rule.or_else(by_host).or(self.default.as_ref().filter(suits));
        found.map(|(target, _)| target)
    }
}

impl<T> Paths<T> {
    fn find(&self, path: &str, suits: &impl Fn(&&Target<T>) -> bool) -> Option<&Target<T>> {
        if let Some(target) = self.exact.get(path).filter(suits) {
            return Some(target);
        }
        let mut rest = path.trim_end_matches('/');
        loop {
            if let Some(target) = self.prefixes.get(rest).filter(suits) {
                return Some(target);
            }
            rest = &rest[..rest.rfind('/')?];
        }
    }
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
fn normal(path: &str) -> Cow<'_, str> {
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
