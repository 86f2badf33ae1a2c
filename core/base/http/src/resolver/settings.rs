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
        // As in a C library, a wrong line is ignored, and a value that is too large is reduced to the maximum.
        let (config, _wrong_lines) = resolv_conf::Config::parse_with_errors(text.as_bytes());
        let servers = config.nameservers.iter().take(MAX_SERVERS);
        let searches = config.get_last_search_or_domain();
        Self {
            servers: servers.map(|server| SocketAddr::new(server.into(), PORT)).collect(),
            searches: searches.filter_map(|domain| Name::from_str_relaxed(domain).ok()).collect(),
            dots: config.ndots.min(15) as usize,
            timeout: Duration::from_secs(config.timeout.clamp(1, 30).into()),
            attempts: config.attempts.clamp(1, 5).into(),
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
