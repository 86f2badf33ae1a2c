//! URLs, as Go reads them: an absolute URL or an absolute path.

use super::Table;
use crate::Value;
use crate::cost::Cost;
use crate::error::{Error, Result};
use crate::value::Extension;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use std::collections::BTreeMap;

pub(crate) const URL: &str = "kubernetes.URL";

/// What is escaped in a path.
#[rustfmt::skip]
const PATH: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-').remove(b'_').remove(b'.').remove(b'~').remove(b'$').remove(b'&').remove(b'+').remove(b',')
    .remove(b'/').remove(b':').remove(b';').remove(b'=').remove(b'@');

#[rustfmt::skip]
pub(super) const TABLE: Table = &[
    ("url(string) -> URL", Cost::COPY, to_url),
    ("isURL(string) -> bool", Cost::Unit, |a| Ok(check(a[0].text()?).is_ok().into())),
    ("URL.getScheme() -> string", Cost::Unit, |a| Ok(url(&a[0])?.scheme.as_str().into())),
    ("URL.getHost() -> string", Cost::Unit, |a| Ok(url(&a[0])?.host.as_str().into())),
    ("URL.getHostname() -> string", Cost::Unit, |a| Ok(host_and_port(&url(&a[0])?.host).0.into())),
    ("URL.getPort() -> string", Cost::Unit, |a| Ok(host_and_port(&url(&a[0])?.host).1.into())),
    ("URL.getEscapedPath() -> string", Cost::Unit, |a| Ok(escaped(&url(&a[0])?.path).into())),
    ("URL.getQuery() -> map<string, list<string>>", Cost::Unit, |a| Ok(query(&url(&a[0])?.query))),
];

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Url {
    text: String,
    scheme: String,
    host: String,
    path: String,
    query: String,
}

impl Url {
    pub(crate) fn bytes(&self) -> usize {
        self.text.len()
    }
}

fn url(value: &Value) -> Result<&Url> {
    if let Some(Extension::Url(url)) = value.extension() {
        Ok(url)
    } else {
        Err(Error::no_overload())
    }
}

fn to_url(operands: &[Value]) -> Result<Value> {
    let text = operands[0].text()?;
    let url = check(text).and_then(|()| parse(text, false));
    let url = url.map_err(|why| {
        Error::failed(format!("URL parse error during conversion from string: {why}"))
    })?;
    Ok(Extension::Url(url).into())
}

/// Whether a text could be the target of an HTTP request.
pub(super) fn check(text: &str) -> Result<(), &'static str> {
    parse(text, true).map(drop)
}

/// The target of a request has no fragment, and no host without a scheme.
fn parse(text: &str, is_request: bool) -> Result<Url, &'static str> {
    if text.contains(|c: char| c.is_ascii_control()) {
        return Err("invalid control character in URL");
    }
    let rest = if is_request { text } else { text.split('#').next().unwrap_or(text) };
    let is_scheme = |scheme: &str| {
        scheme.starts_with(|c: char| c.is_ascii_alphabetic()) && consists_of(scheme, "+-.")
    };
    let (scheme, rest) = rest.split_once(':').filter(|(it, _)| is_scheme(it)).unwrap_or(("", rest));
    let (mut path, query) = rest.split_once('?').unwrap_or((rest, ""));
    let mut url = Url {
        text: text.to_owned(),
        scheme: scheme.to_ascii_lowercase(),
        query: query.to_owned(),
        ..Url::default()
    };
    if !path.starts_with('/') && text != "*" {
        return if scheme.is_empty() { Err("invalid URI for request") } else { Ok(url) };
    }
    if let Some(rest) = path.strip_prefix("//")
        && (!scheme.is_empty() || !is_request && !rest.starts_with('/'))
    {
        let authority;
        (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        url.host = host(authority)?;
    }
    check_escapes(path)?;
    url.path = path.to_owned();
    Ok(url)
}

fn host(authority: &str) -> Result<String, &'static str> {
    let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    check_escapes(authority)?;
    if !consists_of(user, "-._:~!$&'()*+,;=%@") {
        return Err("invalid userinfo");
    }
    let port = match host.strip_prefix('[') {
        Some(rest) => {
            let (address, port) = rest.rsplit_once(']').ok_or("missing ']' in host")?;
            let address = address.split("%25").next().unwrap_or(address);
            address.parse::<std::net::Ipv6Addr>().map_err(|_| "invalid IPv6 address in host")?;
            port
        }
        None => host.rfind(':').map_or("", |colon| &host[colon..]),
    };
    if !port.is_empty() && !port.strip_prefix(':').is_some_and(is_port) {
        return Err("invalid port after host");
    }
    // Only what is not ASCII may be escaped.
    let escapes_ascii = host.split('%').skip(1).any(|it| it < "8" && !it.starts_with("25"));
    if escapes_ascii
        || !consists_of(&host.replace(|c: char| !c.is_ascii(), ""), "-_.~!$&'()*+,;=:[]<>\"%")
    {
        return Err("invalid character in host name");
    }
    Ok(percent_decode_str(host).decode_utf8_lossy().into_owned())
}

/// Whether a text has only ASCII letters, digits and these marks.
fn consists_of(text: &str, marks: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || marks.contains(c))
}

fn is_port(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn check_escapes(text: &str) -> Result<(), &'static str> {
    let is_valid =
        |after: &str| after.get(..2).is_some_and(|it| it.bytes().all(|it| it.is_ascii_hexdigit()));
    if text.split('%').skip(1).all(is_valid) { Ok(()) } else { Err("invalid URL escape") }
}

fn host_and_port(host: &str) -> (&str, &str) {
    let (name, port) =
        host.rsplit_once(':').filter(|(_, port)| is_port(port)).unwrap_or((host, ""));
    (name.strip_prefix('[').and_then(|name| name.strip_suffix(']')).unwrap_or(name), port)
}

/// A path as it was written, if that is a valid way to write it.
fn escaped(path: &str) -> String {
    if consists_of(path, "-_.~!$&'()*+,;=:@[]%/") {
        return path.to_owned();
    }
    percent_encode(&percent_decode_str(path).collect::<Vec<_>>(), PATH).to_string()
}

fn query(text: &str) -> Value {
    let mut values = BTreeMap::<String, Vec<Value>>::new();
    for pair in text.split('&').filter(|pair| !pair.contains(';') && check_escapes(pair).is_ok()) {
        for (name, value) in form_urlencoded::parse(pair.as_bytes()) {
            values.entry(name.into_owned()).or_default().push(value.as_ref().into());
        }
    }
    Value::from_fields(values.iter().map(|(name, all)| (name.as_str(), Value::list(all.clone()))))
}
