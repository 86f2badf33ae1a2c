//! `/etc/resolv.conf`: the settings of a machine's or a pod's resolver.

use std::fmt;

/// The settings of a resolver, as in resolv.conf(5).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ResolvConf {
    /// Addresses of name servers, in the order in which they are tried.
    pub(crate) nameservers: Vec<String>,
    /// Search domains, appended to short names.
    pub(crate) searches: Vec<String>,
    /// Options such as `ndots:5`.
    pub(crate) options: Vec<String>,
}

impl ResolvConf {
    /// Parses the text of a `resolv.conf`. Unknown keywords are ignored.
    #[must_use]
    pub(crate) fn parse(text: &str) -> Self {
        let mut read = Self::default();
        for line in text.lines() {
            let line = line.split(['#', ';']).next().unwrap_or_default();
            let mut words = line.split_whitespace();
            let keyword = words.next();
            let words = words.map(str::to_owned);
            match keyword {
                Some("nameserver") => read.nameservers.extend(words.take(1)),
                // The last line wins, and `domain` is a search list with one entry.
                Some("search" | "domain") => read.searches = words.filter_map(domain).collect(),
                Some("options") => read.options.extend(words),
                _ => {}
            }
        }
        read
    }
}

/// A search domain without its final dot; `None` for the root. systemd-resolved writes that for an
/// empty list, and musl resolves no name with it.
fn domain(word: String) -> Option<String> {
    Some(word.trim_end_matches('.').to_owned()).filter(|domain| !domain.is_empty())
}

impl fmt::Display for ResolvConf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for server in &self.nameservers {
            writeln!(f, "nameserver {server}")?;
        }
        for (keyword, words) in [("search", &self.searches), ("options", &self.options)] {
            if !words.is_empty() {
                writeln!(f, "{keyword} {}", words.join(" "))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolv_conf_is_parsed_as_by_libc() {
        let text = "# made by hand\nsearch old.test\nnameserver 10.0.0.1 ; the first\nnameserver fe80::1%eth0\n\
                    options ndots:2\nsearch a.test  b.test\noptions edns0\nsortlist 10.0.0.0\nnameserver\n";
        let read = ResolvConf::parse(text);
        let wanted = "nameserver 10.0.0.1\nnameserver fe80::1%eth0\nsearch a.test b.test\noptions ndots:2 edns0\n";
        assert_eq!(read.to_string(), wanted);
        assert_eq!(ResolvConf::parse(wanted), read);
        assert_eq!(ResolvConf::default().to_string(), "");
    }

    #[test]
    fn the_root_is_no_search_domain() {
        assert_eq!(ResolvConf::parse("search old.test\nsearch .\n"), ResolvConf::default());
        assert_eq!(ResolvConf::parse("search a.test. .\r\n").searches, ["a.test"]);
    }
}
