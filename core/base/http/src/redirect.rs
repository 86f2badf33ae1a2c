//! The target of a redirect. Pure.

use hyper::Uri;
use std::io;

/// Resolves a `Location` against the URL that was asked, as RFC 3986 says.
///
/// # Errors
/// The result is no URL.
pub fn resolve_location(base: &Uri, location: &[u8]) -> io::Result<Uri> {
    let location = escape_url(location);
    let location = location.split('#').next().unwrap_or_default();
    let (path, query) = location.split_at(location.find('?').unwrap_or(location.len()));
    let (scheme, path) = match path.find("://").filter(|at| !path[..*at].contains('/')) {
        Some(at) => (&path[..at], &path[at + 1..]),
        None => (base.scheme_str().unwrap_or("https"), path),
    };
    let own = base.authority().map(ToString::to_string).unwrap_or_default();
    let folder = base.path().rsplit_once('/').map_or("", |(folder, _)| folder);
    let merged = format!("{folder}/{path}");
    let (authority, path) = match path.strip_prefix("//") {
        Some(rest) => rest.split_at(rest.find('/').unwrap_or(rest.len())),
        None if location.is_empty() => return Ok(base.clone()),
        None if path.is_empty() => (&*own, base.path()),
        None if path.starts_with('/') => (&*own, path),
        None => (&*own, &*merged),
    };
    let path = remove_dot_segments(path);
    format!("{scheme}://{authority}{path}{query}").parse().map_err(io::Error::other)
}

/// Percent-encodes the bytes that no URL may contain, which some servers and manifests fail to do.
#[must_use]
pub fn escape_url(url: &[u8]) -> String {
    url.iter().copied().map(escape).collect()
}

fn escape(byte: u8) -> String {
    match byte.is_ascii_graphic() && !b"\"<>`".contains(&byte) {
        true => char::from(byte).into(),
        false => format!("%{byte:02X}"),
    }
}

fn remove_dot_segments(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/').skip(1) {
        match segment {
            "." => {}
            ".." => _ = segments.pop(),
            name => segments.push(name),
        }
    }
    if path.ends_with("/.") || path.ends_with("/..") {
        segments.push("");
    }
    format!("/{}", segments.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_location_may_be_relative() {
        let base = Uri::from_static("https://a:1/v2/web/x?q");
        for (location, url) in [
            ("http://b/x/../y", "http://b/y"),
            ("//b", "https://b/"),
            ("/y//z?to=https://b/../c", "https://a:1/y//z?to=https://b/../c"),
            ("é", "https://a:1/v2/web/%C3%A9"),
            ("./../sha256:0#part", "https://a:1/v2/sha256:0"),
            ("../../../y", "https://a:1/y"),
            ("..", "https://a:1/v2/"),
            ("#part", "https://a:1/v2/web/x?q"),
            ("?signed=a%2Fb c", "https://a:1/v2/web/x?signed=a%2Fb%20c"),
        ] {
            assert_eq!(resolve_location(&base, location.as_bytes()).unwrap().to_string(), url);
        }
    }
}
