//! Reads the annotations of ingress-nginx that this controller acts on. Pure.

mod cors;
mod template;

pub(crate) use cors::Cors;
pub(crate) use template::Template;

use crate::annotations::is_for_a_controller;
use crate::pod_connection::Protocol;
use hyper::StatusCode;
use hyper::header::HeaderValue;
use hyper::http::uri::Authority;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

const PREFIX: &str = "nginx.ingress.kubernetes.io/";
/// The default time limit for a pod to take the next part of a request, and to begin its response.
const POD_TIMEOUT: Duration = Duration::from_secs(60);
/// Annotations with the values that ask for what this controller always does.
const ALWAYS: [(&str, &str); 4] = [
    ("proxy-buffering", "off"),
    ("proxy-http-version", "1.1"),
    ("proxy-request-buffering", "off"),
    ("ssl-passthrough", "false"),
];

/// How the requests of one Ingress are treated.
#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) use_regex: bool,
    pub(crate) rewrite: Option<Template>,
    pub(crate) forwarded_prefix: Option<HeaderValue>,
    pub(crate) ssl_redirect: bool,
    pub(crate) force_ssl_redirect: bool,
    pub(crate) redirect: Option<(StatusCode, Template)>,
    pub(crate) app_root: Option<String>,
    pub(crate) protocol: Protocol,
    pub(crate) upstream_host: Option<HeaderValue>,
    pub(crate) max_body_bytes: u64,
    pub(crate) connect_timeout: Option<Duration>,
    pub(crate) send_timeout: Duration,
    pub(crate) read_timeout: Duration,
    pub(crate) cors: Option<Cors>,
    /// A client has to be in each of these lists.
    allowed: Vec<Vec<IpNet>>,
    denied: Vec<IpNet>,
}

/// The annotations of an Ingress, and which of them have no effect.
pub(crate) struct Annotations<'a> {
    all: &'a BTreeMap<String, String>,
    /// The keys that nothing has asked for.
    pub(crate) unknown: BTreeSet<&'a str>,
    /// The keys whose values cannot be used, with what is expected.
    pub(crate) invalid: BTreeMap<&'a str, &'static str>,
}

impl Settings {
    pub(crate) fn read(annotations: &mut Annotations<'_>) -> Self {
        for (name, value) in ALWAYS {
            annotations.parse(name, value, |text| (text == value).then_some(()));
        }
        let allowed = ["allowlist-source-range", "whitelist-source-range"];
        Self {
            use_regex: annotations.flag("use-regex").unwrap_or(false),
            rewrite: annotations.parse("rewrite-target", Template::EXPECTED, Template::parse),
            forwarded_prefix: annotations.header("x-forwarded-prefix"),
            ssl_redirect: annotations.flag("ssl-redirect").unwrap_or(false),
            force_ssl_redirect: annotations.flag("force-ssl-redirect").unwrap_or(false),
            redirect: redirect(annotations),
            app_root: annotations.parse("app-root", "a path below /", app_root),
            protocol: annotations
                .parse("backend-protocol", "HTTP, HTTPS, GRPC or GRPCS", protocol)
                .unwrap_or_default(),
            upstream_host: annotations.parse("upstream-vhost", "a host name", host),
            max_body_bytes: annotations
                .parse("proxy-body-size", "a size such as 8m", size)
                .unwrap_or(u64::MAX),
            connect_timeout: annotations.seconds("proxy-connect-timeout"),
            send_timeout: annotations.seconds("proxy-send-timeout").unwrap_or(POD_TIMEOUT),
            read_timeout: annotations.seconds("proxy-read-timeout").unwrap_or(POD_TIMEOUT),
            cors: Cors::read(annotations),
            allowed: allowed.into_iter().filter_map(|name| annotations.ranges(name)).collect(),
            denied: annotations.ranges("denylist-source-range").unwrap_or_default(),
        }
    }

    /// Whether a client may send requests.
    pub(crate) fn admits(&self, client: IpAddr) -> bool {
        let is_in = |ranges: &[IpNet]| ranges.iter().any(|range| range.contains(&client));
        self.allowed.iter().all(|ranges| is_in(ranges)) && !is_in(&self.denied)
    }
}

impl<'a> Annotations<'a> {
    pub(crate) fn new(all: &'a BTreeMap<String, String>) -> Self {
        let unknown =
            all.keys().map(String::as_str).filter(|key| is_for_a_controller(key)).collect();
        Self { all, unknown, invalid: BTreeMap::new() }
    }

    pub(crate) fn is_ignored(&self, key: &str) -> bool {
        self.unknown.contains(key) || self.invalid.contains_key(key)
    }

    /// An empty value, which charts often leave, counts as none.
    fn parse<T>(
        &mut self,
        name: &str,
        expected: &'static str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Option<T> {
        let (key, value) = self.all.get_key_value(&[PREFIX, name].concat())?;
        self.unknown.remove(key.as_str());
        if value.trim().is_empty() {
            return None;
        }
        let parsed = parse(value.trim());
        if parsed.is_none() {
            self.invalid.insert(key, expected);
        }
        parsed
    }

    fn flag(&mut self, name: &str) -> Option<bool> {
        self.parse(name, "true or false", |text| match text.to_ascii_lowercase().as_str() {
            "true" | "t" | "1" => Some(true),
            "false" | "f" | "0" => Some(false),
            _ => None,
        })
    }

    fn seconds(&mut self, name: &str) -> Option<Duration> {
        self.parse(name, "a positive number of seconds", |text| {
            let seconds: std::num::NonZeroU32 =
                text.strip_suffix('s').unwrap_or(text).parse().ok()?;
            Some(Duration::from_secs(seconds.get().into()))
        })
    }

    fn header(&mut self, name: &str) -> Option<HeaderValue> {
        self.parse(name, "one line without variables", literal)
    }

    fn ranges(&mut self, name: &str) -> Option<Vec<IpNet>> {
        let range =
            |text: &str| text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)).ok();
        self.parse(name, "addresses or CIDR ranges, with commas", |text| {
            list(text).map(range).collect()
        })
    }
}

fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty())
}

fn literal(text: &str) -> Option<HeaderValue> {
    if text.contains('$') { None } else { text.parse().ok() }
}

fn host(text: &str) -> Option<HeaderValue> {
    literal(text.parse::<Authority>().ok()?.as_str())
}

fn app_root(text: &str) -> Option<String> {
    let is_valid = text.starts_with('/') && text != "/" && literal(text).is_some();
    is_valid.then(|| text.to_owned())
}

fn protocol(text: &str) -> Option<Protocol> {
    match text.to_ascii_uppercase().as_str() {
        "HTTP" => Some(Protocol { http2: false, tls: false }),
        "HTTPS" => Some(Protocol { http2: false, tls: true }),
        "GRPC" => Some(Protocol { http2: true, tls: false }),
        "GRPCS" => Some(Protocol { http2: true, tls: true }),
        _ => None,
    }
}

/// Zero stands for no limit.
fn size(text: &str) -> Option<u64> {
    let digits = text.trim_end_matches(|unit: char| unit.is_ascii_alphabetic());
    let unit = match text[digits.len()..].to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "k" => 1 << 10,
        "m" => 1 << 20,
        "g" => 1 << 30,
        _ => return None,
    };
    match digits.parse::<u64>().ok()? {
        0 => Some(u64::MAX),
        number => Some(number.saturating_mul(unit)),
    }
}

fn redirect(annotations: &mut Annotations<'_>) -> Option<(StatusCode, Template)> {
    let kinds = [
        ("temporal-redirect", StatusCode::FOUND),
        ("permanent-redirect", StatusCode::MOVED_PERMANENTLY),
    ];
    kinds.into_iter().find_map(|(name, default)| {
        let target = annotations.parse(name, Template::EXPECTED, Template::parse)?;
        let code = |text: &str| text.parse().ok().filter(StatusCode::is_redirection);
        let code = annotations.parse(&format!("{name}-code"), "a status such as 308", code);
        Some((code.unwrap_or(default), target))
    })
}
