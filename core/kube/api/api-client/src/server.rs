//! The URL of a server.

use crate::OptionsError;
use hyper::Uri;
use std::fmt;
use std::net::{SocketAddr, ToSocketAddrs};

/// Why a server gets no credentials.
pub(crate) const NEEDS_TLS: &str =
    "must start with https://: without TLS, credentials are sent only to loopback addresses";

/// Whether a connection to this address stays on the machine.
pub(crate) fn is_loopback(address: SocketAddr) -> bool {
    let ip = address.ip().to_canonical();
    ip.is_loopback() || ip.is_unspecified()
}

/// A server, parsed from its URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Server {
    pub(crate) secure: bool,
    /// Name or address, without the brackets of IPv6.
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl Server {
    pub(crate) fn parse(text: &str) -> Result<Self, OptionsError> {
        let fail = |reason| OptionsError::Server { url: text.to_owned(), reason };
        let uri: Uri = text.trim().parse().map_err(|_| fail("not a URL"))?;
        let secure = match uri.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            _ => return Err(fail("must start with https:// or http://")),
        };
        if !matches!(uri.path(), "" | "/") || uri.query().is_some() {
            return Err(fail("must not have a path or a query"));
        }
        let host = uri.host().unwrap_or_default();
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let port = uri.port_u16().unwrap_or(if secure { 443 } else { 80 });
        Ok(Self { secure, host, port })
    }

    /// Fails unless it has TLS or is on loopback. Without TLS, this blocks to look up a name.
    pub(crate) fn check_secure(&self) -> Result<(), OptionsError> {
        let addresses = || (self.host.as_str(), self.port).to_socket_addrs();
        match self.secure || addresses().is_ok_and(|mut all| all.all(is_loopback)) {
            true => Ok(()),
            false => Err(OptionsError::Server { url: self.to_string(), reason: NEEDS_TLS }),
        }
    }

    /// Host and port, as in the header `Host`.
    pub(crate) fn authority(&self) -> String {
        match self.host.contains(':') {
            true => format!("[{}]:{}", self.host, self.port),
            false => format!("{}:{}", self.host, self.port),
        }
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.secure { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.authority())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_names_a_server_and_nothing_else() {
        for (text, shown) in [
            ("https://10.0.0.1:6443", "https://10.0.0.1:6443"),
            (" https://api.example/ ", "https://api.example:443"),
            ("http://[::1]:8001", "http://[::1]:8001"),
        ] {
            assert_eq!(Server::parse(text).unwrap().to_string(), shown);
        }
        for text in ["10.0.0.1:6443", "https://a/api", "ftp://a", "", "https://a?b"] {
            let error = Server::parse(text).unwrap_err().to_string();
            assert!(error.contains(&format!("{text:?}")), "{error}");
        }
    }
}
