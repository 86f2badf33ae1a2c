//! Confines the cookies of a pod to the path of its proxy. All pods share the server's host, so a browser would
//! otherwise send them to the pods of other teams.

/// The value of a `Set-Cookie` header with its path below `prefix`, and without a domain.
pub(super) fn confine(prefix: &str, cookie: &[u8]) -> Vec<u8> {
    let mut parts = cookie.split(|byte| *byte == b';');
    let (mut confined, mut path) = (parts.next().unwrap_or_default().to_vec(), &b""[..]);
    for attribute in parts {
        let mut halves = attribute.splitn(2, |byte| *byte == b'=').map(<[u8]>::trim_ascii);
        match &halves.next().unwrap_or_default().to_ascii_lowercase()[..] {
            b"domain" => {}
            b"path" => path = halves.next().unwrap_or_default(),
            _ => confined.extend([b";", attribute].concat()),
        }
    }
    // The application may know its prefix.
    let path = path.strip_prefix(prefix.as_bytes()).unwrap_or(path);
    let path = if path.starts_with(b"/") { path } else { b"/" };
    [&confined[..], b"; Path=", prefix.as_bytes(), path].concat()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_cookie_stays_below_its_proxy() {
        for (given, expected) in [
            ("a=b", "a=b; Path=/p/"),
            ("path=x; PATH = /app; HttpOnly; Domain=example.com", "path=x; HttpOnly; Path=/p/app"),
            ("a=b; Path=/p/app; Max-Age=1", "a=b; Max-Age=1; Path=/p/app"),
            ("a=b; Path=/x; Path=/pother", "a=b; Path=/p/"),
        ] {
            assert_eq!(super::confine("/p", given.as_bytes()), expected.as_bytes(), "{given}");
        }
    }
}
