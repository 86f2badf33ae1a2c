//! Parses `/etc/hosts` and `/etc/resolv.conf` like the resolver of a C library. Pure.

use hickory_proto::rr::Name;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// Maximum number of servers.
const MAX_SERVERS: usize = 3;
/// The default port of DNS.
const PORT: u16 = 53;

/// The addresses of a host in `/etc/hosts`.
pub fn in_hosts(text: &str, host: &str) -> Vec<IpAddr> {
    let address = |line: &str| {
        let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
        let address: IpAddr = words.next()?.parse().ok()?;
        words.any(|name| name.eq_ignore_ascii_case(host)).then_some(address)
    };
    text.lines().filter_map(address).collect()
}

/// The settings for DNS queries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The servers, in the order in which to try them.
    pub servers: Vec<SocketAddr>,
    /// The search domains.
    searches: Vec<Name>,
    /// A name with at least this many dots is first tried as it is.
    dots: usize,
    /// Time limit for one server.
    pub(super) timeout: Duration,
    /// How often to try all servers.
    pub(super) attempts: u64,
}

impl Settings {
    /// Parses `/etc/resolv.conf`. Ignores options that have no meaning here.
    pub fn parse(text: &str) -> Self {
        let mut read = Self {
            servers: Vec::new(),
            searches: Vec::new(),
            dots: 1,
            timeout: Duration::from_secs(5),
            attempts: 2,
        };
        for line in text.lines() {
            let line = line.split(['#', ';']).next().unwrap_or_default();
            let mut words = line.split_whitespace();
            match words.next() {
                Some("nameserver") => {
                    let address = words.next().and_then(|word| word.parse::<IpAddr>().ok());
                    read.servers.extend(address.map(|address| SocketAddr::new(address, PORT)));
                }
                // The last line wins, and `domain` means a single search domain.
                Some("search" | "domain") => {
                    let domains = words.filter_map(|word| Name::from_str_relaxed(word).ok());
                    read.searches = domains.collect();
                }
                Some("options") => words.for_each(|option| read.set(option)),
                _ => {}
            }
        }
        read.servers.truncate(MAX_SERVERS);
        read
    }

    /// Sets an option. Values that are too large are reduced to the maximum, as in a C library.
    fn set(&mut self, option: &str) {
        let Some((name, value)) = option.split_once(':') else { return };
        let Ok(value) = value.parse::<u64>() else { return };
        match name {
            "ndots" => self.dots = usize::try_from(value.min(15)).unwrap_or(15),
            "timeout" => self.timeout = Duration::from_secs(value.clamp(1, 30)),
            "attempts" => self.attempts = value.clamp(1, 5),
            _ => {}
        }
    }

    /// The full names that a name may stand for, in the order in which to try them.
    pub(super) fn candidates(&self, name: &Name) -> Vec<Name> {
        let mut whole = name.clone();
        whole.set_fqdn(true);
        if name.is_fqdn() {
            return vec![whole];
        }
        let within = self.searches.iter().map(|domain| name.clone().append_domain(domain));
        // Ignore names that become too long.
        let mut candidates: Vec<Name> = within.filter_map(Result::ok).collect();
        let dots = name.iter().count().saturating_sub(1);
        let place = if dots >= self.dots { 0 } else { candidates.len() };
        candidates.insert(place, whole);
        candidates
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_expanded_by_search_domains_and_ndots() {
        let text = "nameserver 10.20.1.1 # the node's\nnameserver none\nsearch old.test\n\
                    search shop.svc.cluster.local office.test\noptions ndots:2 edns0 timeout:99\n";
        let settings = Settings::parse(text);
        assert_eq!(settings.servers, [SocketAddr::from(([10, 20, 1, 1], 53))]);
        assert_eq!((settings.timeout.as_secs(), settings.attempts), (30, 2));
        for (name, wanted) in [
            ("web", "web.shop.svc.cluster.local. web.office.test. web."),
            ("a.web", "a.web.shop.svc.cluster.local. a.web.office.test. a.web."),
            ("a.b.c", "a.b.c. a.b.c.shop.svc.cluster.local. a.b.c.office.test."),
            ("web.", "web."),
        ] {
            let candidates = settings.candidates(&Name::from_str_relaxed(name).unwrap());
            let candidates: Vec<String> = candidates.iter().map(Name::to_ascii).collect();
            assert_eq!(candidates.join(" "), wanted);
        }
    }

    #[test]
    fn a_host_has_the_addresses_of_all_its_lines() {
        let text =
            "127.0.0.1\tlocalhost\n::1 localhost ip6-localhost\n#10.0.0.1 old\n10.1.2.3 Legacy\n";
        let known = |host: &str| {
            let addresses: Vec<String> =
                in_hosts(text, host).iter().map(IpAddr::to_string).collect();
            addresses.join(" ")
        };
        assert_eq!(known("localhost"), "127.0.0.1 ::1");
        assert_eq!(known("legacy"), "10.1.2.3");
        assert_eq!(known("old"), "");
    }
}
