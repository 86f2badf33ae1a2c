//! Formats of texts, beyond the names and labels of [`quorate_types::name`].

use crate::address::{parse_cidr, parse_ip};
use quorate_types::name::{NameError, check_dns_1035_label, check_dns_subdomain, check_label_key};
use std::net::IpAddr;

type Checked = Result<(), NameError>;

/// Fails with the rule unless the text follows it.
pub(super) fn follows(ok: bool, text: &str, rule: &'static str) -> Checked {
    if ok { Ok(()) } else { Err(NameError::Form { value: text.to_owned(), rule }) }
}

fn no_longer(text: &str, limit: usize) -> Checked {
    let length = text.len();
    if length > limit { Err(NameError::TooLong { limit, length }) } else { Ok(()) }
}

/// What can be a segment of a URL's path, of any length.
pub(crate) fn path_segment(text: &str) -> Checked {
    let ok = !matches!(text, "." | "..") && !text.contains(['/', '%']);
    follows(ok, text, "a path segment must not be '.' or '..' and must not contain '/' or '%'")
}

/// A qualified name in any case.
pub(super) fn qualified_any_case(text: &str) -> Checked {
    check_label_key(&text.to_lowercase())
}

/// The name of a kind.
pub(super) fn kind(text: &str) -> Checked {
    let rule = "may have mixed case, but should otherwise be a DNS-1035 label";
    follows(check_dns_1035_label(&text.to_lowercase()).is_ok(), text, rule)
}

/// The name of a storage or device driver.
pub(super) fn driver(text: &str) -> Checked {
    no_longer(text, 63)?;
    check_dns_subdomain(&text.to_lowercase())
}

/// A DNS name with at least two labels, which may end with a dot.
pub(super) fn domain(text: &str) -> Checked {
    let name = text.strip_suffix('.').unwrap_or(text);
    check_dns_subdomain(name)?;
    follows(name.contains('.'), text, "should be a domain with at least one dot")?;
    name.split('.').try_for_each(|label| no_longer(label, 63))
}

/// A DNS name whose first label may be `*`.
pub(super) fn wildcard_host(text: &str) -> Checked {
    no_longer(text, 253)?;
    check_dns_subdomain(text.strip_prefix("*.").unwrap_or(text))
}

pub(super) fn not_ip(text: &str) -> Checked {
    follows(parse_ip(text).is_none(), text, "must be a DNS name, not an IP address")
}

pub(super) fn ip(text: &str) -> Checked {
    let rule = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)";
    follows(parse_ip(text).is_some(), text, rule)
}

pub(crate) fn canonical_ip(text: &str) -> Checked {
    ip(text)?;
    let ok = parse_ip(text).is_some_and(|ip| ip.to_string() == text);
    follows(ok, text, "must be in canonical form")
}

/// An address that traffic can be sent to. Kubernetes also excludes loopback addresses, which pods
/// have here.
pub(super) fn endpoint_ip(text: &str) -> Checked {
    ip(text)?;
    let is_special = parse_ip(text).is_some_and(|ip| match ip {
        _ if ip.is_unspecified() => true,
        IpAddr::V4(ip) => ip.is_link_local() || ip.octets()[..3] == [224, 0, 0],
        IpAddr::V6(ip) => ip.is_unicast_link_local() || ip.segments()[0] & 0xff0f == 0xff02,
    });
    follows(!is_special, text, "may not be unspecified or in the link-local range")
}

pub(super) fn external_ip(text: &str) -> Checked {
    endpoint_ip(text)?;
    let ok = !parse_ip(text).is_some_and(|ip| ip.is_loopback());
    follows(ok, text, "may not be in the loopback range (127.0.0.0/8, ::1/128)")
}

pub(super) fn cidr(text: &str) -> Checked {
    let rule = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)";
    follows(parse_cidr(text).is_some(), text, rule)
}

pub(super) fn canonical_cidr(text: &str) -> Checked {
    cidr(text)?;
    let ok = parse_cidr(text).is_some_and(|cidr| cidr.trunc().to_string() == text);
    follows(ok, text, "must be in canonical form, without bits set beyond the prefix length")
}

pub(super) fn port_name(text: &str) -> Checked {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let ok = text.len() <= 15
        && text.chars().all(plain)
        && text.contains(|c: char| c.is_ascii_lowercase())
        && !(text.starts_with('-') || text.ends_with('-') || text.contains("--"));
    let rule =
        "a port name must be at most 15 lower case letters, digits and single '-', with a letter";
    follows(ok, text, rule)
}

/// A key of a ConfigMap or Secret, which is also the name of a file.
pub(super) fn data_key(text: &str) -> Checked {
    no_longer(text, 253)?;
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let ok = !matches!(text, "" | ".") && !text.starts_with("..") && text.chars().all(plain);
    let rule = "a valid config key must consist of alphanumeric characters, '-', '_' or '.', and \
        must not be '.' or start with '..'";
    follows(ok, text, rule)
}

pub(super) fn absolute_path(text: &str) -> Checked {
    follows(text.starts_with('/'), text, "must be an absolute path")
}

pub(super) fn no_backsteps(text: &str) -> Checked {
    follows(text.split('/').all(|part| part != ".."), text, "must not contain '..'")
}

pub(super) fn not_blank(text: &str) -> Checked {
    if text.trim().is_empty() { Err(NameError::Empty) } else { Ok(()) }
}

/// A letter or `_`, followed by letters, digits and `_`.
pub(super) fn identifier(text: &str) -> Checked {
    let ok = text.starts_with(|c: char| !c.is_ascii_digit())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    follows(ok, text, "must consist of letters, digits and '_', and not start with a digit")
}

/// A name under the domain of its owner: `example.com/controller`.
pub(super) fn domain_prefixed_path(text: &str) -> Checked {
    let (host, path) = text.split_once('/').unwrap_or_default();
    let plain = |c: char| c.is_ascii_alphanumeric() || "/-._~%!$&'()*+,;=:".contains(c);
    let ok = check_dns_subdomain(host).is_ok() && !path.is_empty() && path.chars().all(plain);
    follows(ok, text, "must be a domain-prefixed path (such as \"example.com/controller\")")
}
