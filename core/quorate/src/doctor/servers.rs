//! Whether the servers of a cluster can be reached, and how far away they are.

use crate::doctor::{Check, Finding, Severity};
use quorate_seams::Clock;
use std::io;
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

/// Time for two lost packets.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The round trip is the time of the quickest of so many connections.
const SAMPLES: usize = 3;
/// Clusters are tested up to here.
const MAX_ROUND_TRIP: Duration = Duration::from_millis(400);

/// One finding for each URL. A server that does not answer is a failure only if none does.
pub(crate) fn check(urls: &[String], clock: &dyn Clock) -> Vec<Finding> {
    let measured: Vec<_> = urls.iter().map(|url| (url, round_trip(url, clock))).collect();
    let is_cut_off = measured.iter().all(|(_, time)| time.is_err());
    let severity = if is_cut_off { Severity::Failure } else { Severity::Warning };
    let findings = measured.into_iter().map(|(url, time)| match time {
        Ok(time) => judge(url, time),
        Err(error) => Finding { severity, ..silent(&format!("{url} ({error})")) },
    });
    findings.collect()
}

pub(crate) fn judge(server: &str, round_trip: Duration) -> Finding {
    let found = format!("{server}: round trip of {:.1} ms", round_trip.as_secs_f64() * 1000.0);
    match round_trip <= MAX_ROUND_TRIP {
        true => Check::Servers.ok(found),
        false => Check::Servers.warning(
            found,
            "see whether the link is overloaded, or expect slow requests and failovers",
        ),
    }
}

pub(crate) fn silent(server: &str) -> Finding {
    let remedy = "start that server, and open its ports in the firewalls on the way";
    Check::Servers.warning(format!("{server} does not answer"), remedy)
}

/// The host of a URL, without the brackets of an IPv6 address, and its port.
pub(crate) fn host_and_port(url: &str) -> (&str, u16) {
    let both = url.rsplit("://").next().unwrap_or(url).trim_end_matches('/');
    let split = both.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let (host, port) = split.unwrap_or((both, 443));
    (host.trim_matches(['[', ']']), port)
}

fn round_trip(url: &str, clock: &dyn Clock) -> io::Result<Duration> {
    let mut failure = io::Error::other("it has no address");
    for address in host_and_port(url).to_socket_addrs()? {
        let connect = || {
            let began = clock.now();
            TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).map(|_| clock.now() - began)
        };
        match connect() {
            Ok(first) => return Ok((1..SAMPLES).flat_map(|_| connect()).fold(first, Ord::min)),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}
