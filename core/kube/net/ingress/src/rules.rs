//! Reads one Ingress, regardless of any other object. Pure.

use crate::annotations::{STRICT, is_strict, restrictions};
use crate::hosts::named;
use crate::route::Route;
use crate::routes::{PathMatch, Rank};
use crate::settings::{Annotations, Settings};
use quorate_kinds::Ingress;
use quorate_kinds::k8s_openapi::api::networking::v1::{
    HTTPIngressPath, IngressBackend, IngressSpec,
};
use quorate_resources::Object;
use quorate_types::ObjectKey;
use regex::bytes::RegexBuilder;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How many hosts or restricting annotations an event names.
pub(crate) const MAX_NAMED: usize = 5;
/// The most regular expressions in an Ingress, the memory of each, and how deeply its groups may nest.
const MAX_PATTERNS: usize = 256;
const MAX_PATTERN_BYTES: usize = 64 << 10;
const MAX_PATTERN_DEPTH: u32 = 24;

/// Why parts of an Ingress are not served: one message for each reason.
pub(crate) type Problems = BTreeMap<&'static str, String>;

/// What an Ingress asks for.
#[derive(Debug)]
pub(crate) struct Rules {
    /// The Ingress as nodes see it.
    pub(crate) source: Object,
    pub(crate) rank: Arc<Rank>,
    /// The hosts that it names, in lower case.
    pub(crate) hosts: BTreeSet<String>,
    pub(crate) routes: Vec<Arc<Route>>,
    /// Hosts with the Secrets of their certificates. An empty host stands for all others.
    pub(crate) certificates: Vec<(String, ObjectKey)>,
    pub(crate) problems: Problems,
    settings: Arc<Settings>,
    is_closed: bool,
    patterns: usize,
}

/// A port of a Service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Backend {
    pub(crate) service: ObjectKey,
    pub(crate) port: Port,
}

/// How an Ingress names a port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Port {
    Name(String),
    Number(i32),
}

impl Rules {
    pub(crate) fn read(source: Object) -> Option<Self> {
        let ingress = source.decode::<Ingress>().ok()?;
        let mut annotations = Annotations::new(&source.metadata.annotations);
        let settings = Arc::new(Settings::read(&mut annotations));
        let (problems, is_closed) = judge(&source, &annotations);
        let rank =
            Rank { created: source.metadata.creation_timestamp.clone(), ingress: source.key() };
        let mut rules = Self {
            source,
            rank: Arc::new(rank),
            hosts: named(&ingress).into_iter().map(str::to_ascii_lowercase).collect(),
            routes: Vec::new(),
            certificates: Vec::new(),
            problems,
            settings,
            is_closed,
            patterns: 0,
        };
        if let Some(spec) = &ingress.spec {
            rules.add_routes(spec);
            rules.add_certificates(spec);
        }
        Some(rules)
    }

    pub(crate) fn backends(&self) -> impl Iterator<Item = &Backend> {
        self.routes.iter().filter_map(|route| route.backend.as_ref())
    }

    pub(crate) fn secrets(&self) -> impl Iterator<Item = &ObjectKey> {
        self.certificates.iter().map(|(_, secret)| secret)
    }

    fn add_routes(&mut self, spec: &IngressSpec) {
        for rule in spec.rules.iter().flatten() {
            let host = rule.host.as_deref().unwrap_or_default();
            if let Some(default) = &spec.default_backend {
                self.add(host, "", PathMatch::HostDefault, Some(default));
            }
            for path in rule.http.iter().flat_map(|http| &http.paths) {
                self.add_path(host, path);
            }
            if self.settings.app_root.is_some() {
                self.add(host, "/", PathMatch::Exact, None);
            }
        }
        if let Some(default) = &spec.default_backend {
            self.add("", "", PathMatch::Default, Some(default));
        }
    }

    fn add_path(&mut self, host: &str, rule: &HTTPIngressPath) {
        let path = rule.path.as_deref().filter(|path| !path.is_empty()).unwrap_or("/");
        let rewrites = self.settings.rewrite.as_ref().is_some_and(|target| target.text != path);
        if !rewrites && !self.settings.use_regex {
            // `ImplementationSpecific` means `Prefix` here.
            let kind = if rule.path_type == "Exact" { PathMatch::Exact } else { PathMatch::Prefix };
            return self.add(host, path, kind, Some(&rule.backend));
        }
        match self.pattern(path) {
            Ok(kind) => self.add(host, path, kind, Some(&rule.backend)),
            Err(reason) => {
                let message = format!("The path {path:?} is not served: {reason}");
                self.problems.entry("InvalidPath").or_insert(message);
                self.add(host, path, PathMatch::Prefix, None);
            }
        }
    }

    /// As in ingress-nginx, a pattern ignores case, and has to match the start of a path.
    fn pattern(&mut self, path: &str) -> Result<PathMatch, Box<dyn std::error::Error>> {
        self.patterns += 1;
        if self.patterns > MAX_PATTERNS {
            return Err(format!("an Ingress may have {MAX_PATTERNS} regular expressions").into());
        }
        let pattern = RegexBuilder::new(&format!("^(?:{path})"))
            .unicode(false)
            .case_insensitive(true)
            .dot_matches_new_line(true)
            .size_limit(MAX_PATTERN_BYTES)
            .dfa_size_limit(MAX_PATTERN_BYTES)
            .nest_limit(MAX_PATTERN_DEPTH)
            .build()?;
        Ok(PathMatch::Pattern(Arc::new(pattern)))
    }

    fn add(&mut self, host: &str, path: &str, kind: PathMatch, backend: Option<&IngressBackend>) {
        let backend = backend.and_then(|backend| self.backend(backend));
        let settings = Arc::clone(&self.settings);
        let host = host.to_ascii_lowercase();
        self.routes.push(Arc::new(Route { host, path: path.to_owned(), kind, backend, settings }));
    }

    fn backend(&mut self, backend: &IngressBackend) -> Option<Backend> {
        // The rules of a closed Ingress stay, so that its requests do not go to a broader rule of an open one.
        if self.is_closed {
            return None;
        }
        let Some(service) = &backend.service else {
            let message = "Only Services are supported as backends, not resources".to_owned();
            self.problems.insert("UnsupportedBackend", message);
            return None;
        };
        let port = service.port.clone().unwrap_or_default();
        let port = match (port.name.filter(|name| !name.is_empty()), port.number) {
            (Some(name), _) => Port::Name(name),
            (None, number) => Port::Number(number.unwrap_or_default()),
        };
        Some(Backend {
            service: ObjectKey::namespaced(self.rank.namespace(), service.name.as_str()),
            port,
        })
    }

    fn add_certificates(&mut self, spec: &IngressSpec) {
        for tls in spec.tls.iter().flatten() {
            let Some(name) = tls.secret_name.as_deref().filter(|name| !name.is_empty()) else {
                continue;
            };
            let secret = ObjectKey::namespaced(self.rank.namespace(), name);
            let hosts = tls.hosts.as_deref().unwrap_or_default();
            self.certificates
                .extend(hosts.iter().map(|host| (host.to_ascii_lowercase(), secret.clone())));
            if hosts.is_empty() {
                self.certificates.push((String::new(), secret));
            }
        }
    }
}

/// Names the annotations that have no effect, and decides whether the Ingress is closed because of them.
fn judge(ingress: &Object, annotations: &Annotations<'_>) -> (Problems, bool) {
    let mut problems = Problems::new();
    let unenforced = restrictions(ingress).filter(|key| annotations.is_ignored(key));
    let unenforced: Vec<&str> = unenforced.take(MAX_NAMED).collect();
    let is_closed = !unenforced.is_empty() && is_strict(ingress);
    let cause = format!("this controller does not act on {}", unenforced.join(", "));
    if is_closed {
        let message = format!(
            "Closed, because {cause}: remove these annotations, or set {STRICT} to \"false\" to serve without them"
        );
        problems.insert("Closed", message);
    } else if !unenforced.is_empty() {
        problems.insert("NotRestricted", format!("Served without these restrictions: {cause}"));
    }
    let unknown: Vec<&str> =
        annotations.unknown.iter().copied().filter(|key| !unenforced.contains(key)).collect();
    if !unknown.is_empty() {
        problems
            .insert("IgnoredAnnotation", format!("This controller ignores {}", unknown.join(", ")));
    }
    let invalid =
        annotations.invalid.iter().map(|(key, expected)| format!("{key} must be {expected}"));
    let invalid: Vec<String> = invalid.collect();
    if !invalid.is_empty() {
        problems.insert("InvalidAnnotation", format!("Ignored values: {}", invalid.join("; ")));
    }
    (problems, is_closed)
}
