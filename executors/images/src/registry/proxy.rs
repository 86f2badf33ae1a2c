//! Chooses the proxy for a request, by `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` as programs in Go read them. Pure.
//!
//! Invariant: no message contains the value of a variable, which may have a password.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::Uri;
use percent_encoding::percent_decode_str;
use std::io;
use std::net::IpAddr;

/// A server: where a URL leads.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Origin {
    /// Without the brackets of an IPv6 address.
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) secure: bool,
}

/// An HTTP proxy.
pub(super) struct Proxy {
    pub(super) origin: Origin,
    /// The header `Proxy-Authorization`.
    pub(super) authorization: Option<String>,
    /// The variable that names it.
    pub(super) variable: &'static str,
}

/// The values of the three variables.
pub(super) struct Proxies {
    https: String,
    http: String,
    exceptions: String,
}

impl Origin {
    pub(super) fn of(url: &Uri) -> io::Result<Self> {
        let host = url.host().ok_or_else(|| io::Error::other("the URL has no host"))?;
        let secure = url.scheme_str() == Some("https");
        let port = url.port_u16().unwrap_or(if secure { 443 } else { 80 });
        Ok(Self { host: host.trim_matches(['[', ']']).to_ascii_lowercase(), port, secure })
    }

    /// Host and port, as in a URL.
    pub(super) fn authority(&self) -> String {
        match self.host.contains(':') {
            true => format!("[{}]:{}", self.host, self.port),
            false => format!("{}:{}", self.host, self.port),
        }
    }

    pub(super) fn is_local(&self) -> bool {
        super::url::is_local(&self.authority())
    }

    /// Whether it may get credentials.
    pub(super) fn is_confidential(&self) -> bool {
        self.secure || self.is_local()
    }

    /// Whether an entry of `NO_PROXY` stands for this server.
    fn matches(&self, entry: &str) -> bool {
        let ip = self.host.parse::<IpAddr>().ok();
        if let Some((network, bits)) = entry.split_once('/') {
            return ip.zip(network.parse().ok()).zip(bits.parse().ok()).is_some_and(is_within);
        }
        let (host, port) = match entry.rsplit_once(':') {
            Some((host, port)) if entry.parse::<IpAddr>().is_err() && !port.ends_with(']') => {
                (host, port.parse().ok())
            }
            _ => (entry, Some(self.port)),
        };
        let host = host.trim_matches(['[', ']']);
        let is_host = match (ip, host.strip_prefix("*.").or_else(|| host.strip_prefix('.'))) {
            (Some(ip), _) => host.parse::<IpAddr>() == Ok(ip),
            (None, Some(domain)) => self.host.ends_with(&format!(".{domain}")),
            (None, None) => self.host == host || self.host.ends_with(&format!(".{host}")),
        };
        entry == "*" || (is_host && port == Some(self.port))
    }
}

fn is_within(((ip, network), bits): ((IpAddr, IpAddr), u32)) -> bool {
    match (ip, network) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros() >= bits,
        (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros() >= bits,
        _ => false,
    }
}

impl Proxies {
    /// Those of this process.
    pub(super) fn from_env() -> Self {
        Self::read(|name| std::env::var(name).ok())
    }

    /// Each variable may also be written in lower case.
    pub(super) fn read(variable: impl Fn(&str) -> Option<String>) -> Self {
        let value = |name: &str| {
            let both = [variable(name), variable(&name.to_lowercase())].into_iter().flatten();
            both.map(|value| value.trim().to_owned()).find(|it| !it.is_empty()).unwrap_or_default()
        };
        let exceptions = value("NO_PROXY").to_ascii_lowercase();
        Self { https: value("HTTPS_PROXY"), http: value("HTTP_PROXY"), exceptions }
    }

    /// The proxy that leads to a server; `None` for a direct connection, as always to this machine.
    pub(super) fn to(&self, server: &Origin) -> io::Result<Option<Proxy>> {
        let (variable, value) = match server.secure {
            true => ("HTTPS_PROXY", &self.https),
            false => ("HTTP_PROXY", &self.http),
        };
        let mut exceptions = self.exceptions.split(',').map(str::trim).filter(|it| !it.is_empty());
        if value.is_empty() || server.is_local() || exceptions.any(|entry| server.matches(entry)) {
            return Ok(None);
        }
        let invalid = || {
            let form = "http://[user:password@]host:port, or the same with https";
            io::Error::other(format!("{variable} is not the URL of an HTTP proxy; write {form}"))
        };
        let (scheme, rest) = value.split_once("://").unwrap_or(("http", value.as_str()));
        let (login, place) = rest.rsplit_once('@').map_or((None, rest), |(a, b)| (Some(a), b));
        let url: Uri = format!("{scheme}://{place}").parse().map_err(|_| invalid())?;
        if !matches!(url.scheme_str(), Some("http" | "https")) {
            return Err(invalid());
        }
        let authorization = login.map(|login| {
            let (user, password) = login.split_once(':').unwrap_or((login, ""));
            let both: Vec<u8> = percent_decode_str(&format!("{user}:{password}")).collect();
            format!("Basic {}", STANDARD.encode(both))
        });
        Ok(Some(Proxy { origin: Origin::of(&url)?, authorization, variable }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(variables: &[(&str, &str)], url: &str) -> io::Result<Option<Proxy>> {
        let value = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
        Proxies::read(value).to(&Origin::of(&url.parse().unwrap()).unwrap())
    }

    #[test]
    fn no_proxy_is_read_as_in_go() {
        for (exceptions, host, is_direct) in [
            ("", "a.test", false),
            ("", "localhost:5000", true),
            ("", "[::1]", true),
            ("*", "a.test", true),
            ("b.test, A.test", "a.test", true),
            ("a.test", "x.a.test", true),
            ("a.test", "xa.test", false),
            (".a.test", "a.test", false),
            (".a.test", "x.a.test", true),
            ("*.a.test", "x.a.test", true),
            ("a.test:5000", "a.test:5000", true),
            ("a.test:5000", "a.test", false),
            ("192.0.2.9", "192.0.2.9:5000", true),
            ("2.9", "192.0.2.9", false),
            ("192.0.2.0/28", "192.0.2.9", true),
            ("192.0.2.0/29", "192.0.2.9", false),
            ("fd00::1", "[fd00::1]:5000", true),
            ("[fd00::1]:443", "[fd00::1]", true),
            ("fd00::/8", "[fd00::1]", true),
        ] {
            let variables = [("HTTPS_PROXY", "proxy.test"), ("no_proxy", exceptions)];
            let found = proxy(&variables, &format!("https://{host}/")).unwrap();
            assert_eq!(found.is_none(), is_direct, "{exceptions:?} {host}");
        }
    }

    #[test]
    fn each_scheme_has_its_variable_and_an_invalid_one_is_named_without_its_value() {
        let variables = [("HTTP_PROXY", ""), ("http_proxy", "u:p%40@proxy.test:3128/")];
        assert!(proxy(&variables, "https://a.test/").unwrap().is_none());
        let found = proxy(&variables, "http://a.test/").unwrap().unwrap();
        assert_eq!(found.origin.authority(), "proxy.test:3128");
        assert_eq!(found.authorization.unwrap(), "Basic dTpwQA==");
        let socks = proxy(&[("HTTPS_PROXY", "socks5://u:secret@proxy.test")], "https://a.test/");
        let said = socks.err().unwrap().to_string();
        assert!(said.contains("HTTPS_PROXY") && !said.contains("secret"), "{said}");
    }
}
