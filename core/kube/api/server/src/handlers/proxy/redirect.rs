//! Decides whether a redirect of a proxied server may reach the client. Pure.
//!
//! Clients follow a redirect with their credentials, and after status 307 with their method and body. So a pod must not
//! send them to another path of the API, or to another server.

use percent_encoding::percent_decode;

/// Whether a location is below the prefix of the proxy, for a client that has asked for a path below that prefix.
pub(super) fn stays_below(prefix: &str, asked: &str, location: &[u8]) -> bool {
    let path = location.split(|byte| b"?#".contains(byte)).next().unwrap_or_default();
    // Browsers drop tabs, and read a backslash as a slash.
    if path.iter().any(|byte| byte.is_ascii_control() || *byte == b'\\') || path.starts_with(b" ") {
        return false;
    }
    if path.starts_with(b"/") {
        let rest = path.strip_prefix(prefix.as_bytes());
        return rest
            .is_some_and(|rest| rest.is_empty() || (rest.starts_with(b"/") && descends(rest)));
    }
    let has_scheme = path.iter().take_while(|byte| **byte != b'/').any(|byte| *byte == b':');
    // Without a slash after the prefix, a relative location replaces the last segment of the prefix itself.
    let Some((directory, _)) = asked.rsplit_once('/') else { return path.is_empty() };
    !has_scheme && descends(&[directory.as_bytes(), b"/", path].concat())
}

/// Whether a path never climbs above its start, however a client or a reverse proxy decodes it.
fn descends(path: &[u8]) -> bool {
    let deeper = |depth: usize, segment: &[u8]| {
        let segment: Vec<u8> = percent_decode(segment).collect();
        let parts = || segment.split(|byte| *byte == b'/').map(<[u8]>::trim_ascii);
        match parts().filter(|part| *part == b"..").count() {
            0 => Some(depth + usize::from(parts().any(|part| !matches!(part, b"" | b".")))),
            up => depth.checked_sub(up),
        }
    };
    path.split(|byte| *byte == b'/').try_fold(0, deeper).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redirect_stays_below_the_prefix_of_the_proxy() {
        for (asked, location) in [
            ("/", "/pod/proxy"),
            ("/", "/pod/proxy/a/../b?next=../../https://a"),
            ("/", "login"),
            ("/", "./a:b"),
            ("/a/b", "../c"),
            ("", "?a=b"),
        ] {
            assert!(stays_below("/pod/proxy", asked, location.as_bytes()), "{location}");
        }
        for (asked, location) in [
            ("/", "https://other.example/pod/proxy/"),
            ("/", "HTTP:other.example"),
            ("/", "//other.example/"),
            ("/", "\\\\other.example"),
            ("/", " /api"),
            ("/", "/pod/proxy-2/"),
            ("/", "/pod/proxy/../exec"),
            ("/", "/pod/proxy/%2e%2E/exec"),
            ("/", "/pod/proxy/..%2fexec"),
            ("/", "/pod/proxy/a%2fb/../../exec"),
            ("/", "/pod/proxy//../exec"),
            ("/", "/pod/proxy/.\t./exec"),
            ("/a", "../exec"),
            ("/a/b", "../../exec"),
            ("/a/%2e%2e/b", "../exec"),
            ("", "eviction"),
        ] {
            assert!(!stays_below("/pod/proxy", asked, location.as_bytes()), "{location}");
        }
    }
}
