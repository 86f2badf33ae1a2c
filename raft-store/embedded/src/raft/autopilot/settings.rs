//! The settings of an instance, and their checks.

use super::InstanceId;
use crate::raft::voters::MAX_VOTERS;
use crate::remote::{Secret, SharedNetwork};
use crate::{Error, VoterPolicy};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

/// Every instance that looks for the leader calls all seeds.
const MAX_SEEDS: usize = 64;
/// One of them is still there while the other restarts.
const MIN_STANDBYS: usize = 2;

/// How an instance finds its cluster. All instances can have the same settings, except for address, name and zone.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct AutopilotSettings {
    /// Where others reach this instance, as `host:port`. Port 0 stands for the one on which it listens.
    pub address: String,
    /// Where it listens. The default is the address if that is a loopback address, and otherwise all interfaces.
    pub listen: Option<String>,
    /// What instances prove to each other.
    pub secret: Secret,
    /// Its name. The default follows from its id.
    pub name: Option<String>,
    /// The addresses of the founders. Without seeds and `dns`, the instance is its own seed.
    pub seeds: Vec<String>,
    /// A `name:port` that resolves to instances. It only serves to find a cluster.
    pub dns: Option<String>,
    /// The instance that founds the cluster alone, in place of the seeds.
    pub founder: Option<InstanceId>,
    /// Whether the seeds may found a cluster without the explicit step. On loopback they always may.
    pub may_found: bool,
    /// Its failure domain. Voters are spread over zones.
    pub zone: String,
    /// Whether it may be chosen as a voter. The default is true.
    pub may_vote: bool,
    /// Whether it takes no new vote before [`super::Autopilot::allow_vote`], so that a start which fails later costs no
    /// quorum.
    pub defers_vote: bool,
    /// Whether no address or secret was chosen for it, so that it can only be a cluster of its own.
    pub is_standalone: bool,
    /// How many instances vote, and when one is replaced.
    pub voters: VoterPolicy,
    /// How many instances without a vote have the data. The default is a majority of the voters, and at least two.
    #[doc(hidden)]
    pub standbys: Option<usize>,
    /// How long a voter may be silent before a standby gets its vote, if that is less than the policy allows. The
    /// default is five election timeouts.
    #[doc(hidden)]
    pub promote_after: Option<Duration>,
    /// How long a voter may be silent before this instance sends its requests to another one.
    pub silence: Duration,
    /// Takes the place of sockets, TLS and DNS in a simulation.
    #[doc(hidden)]
    pub network: Option<SharedNetwork>,
    /// Whether every instance runs a member, also without a vote.
    pub(super) needs_members: bool,
}

impl AutopilotSettings {
    /// The settings of an instance that founds a cluster alone.
    #[must_use]
    pub fn new(address: impl Into<String>, secret: Secret) -> Self {
        Self {
            address: address.into(),
            listen: None,
            secret,
            name: None,
            seeds: Vec::new(),
            dns: None,
            founder: None,
            may_found: false,
            zone: String::new(),
            may_vote: true,
            defers_vote: false,
            is_standalone: false,
            voters: VoterPolicy::default(),
            standbys: None,
            promote_after: None,
            silence: Duration::from_secs(2),
            network: None,
            needs_members: false,
        }
    }

    /// Checks the settings, and gives each address one spelling.
    pub(super) fn normalized(mut self) -> Result<Self, Error> {
        self.voters.check()?;
        if self.wanted_standbys() > MAX_VOTERS {
            let reason = format!(
                "must be at most {MAX_VOTERS}, because the leader sends every write to each of them"
            );
            return Err(Error::Setting { field: "standbys", reason });
        }
        if self.seeds.len() > MAX_SEEDS {
            let reason =
                format!("at most {MAX_SEEDS} are allowed: name only the founders, usually three");
            return Err(Error::Setting { field: "seeds", reason });
        }
        self.address = normalize("address", &self.address)?;
        self.dns = self.dns.map(|name| normalize("dns", &name)).transpose()?;
        for seed in &mut self.seeds {
            *seed = normalize("seeds", seed)?;
        }
        Ok(self)
    }

    /// With a majority's worth of them, all voters can stop at once.
    #[doc(hidden)]
    #[must_use]
    pub fn wanted_standbys(&self) -> usize {
        self.standbys.unwrap_or(MIN_STANDBYS.max(self.voters.count / 2 + 1))
    }

    /// Whether the seeds need no explicit step.
    pub(super) fn founds_unasked(&self) -> bool {
        self.may_found || self.seeds.iter().chain([&self.address]).all(|it| is_loopback(it))
    }

    pub(super) fn listen_address(&self) -> String {
        let (host, port) = split(&self.address);
        match &self.listen {
            Some(listen) => listen.trim().to_owned(),
            None if is_loopback(&self.address) => self.address.clone(),
            None if host.starts_with('[') => format!("[::]:{port}"),
            // A name may have addresses of either family, and other ones later.
            None if host.parse::<Ipv4Addr>().is_err() && has_ipv6() => format!("[::]:{port}"),
            None => format!("0.0.0.0:{port}"),
        }
    }
}

fn has_ipv6() -> bool {
    UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok()
}

/// The usual spelling of a `host:port` that others can call.
pub(super) fn normalize(field: &'static str, text: &str) -> Result<String, Error> {
    let invalid = |why: &str| {
        let reason = format!(
            "{text:?} {why}: give a host and a port, such as 10.0.0.1:7400 or [fd00::1]:7400"
        );
        Err(Error::Setting { field, reason })
    };
    let address = text.trim().to_ascii_lowercase();
    let (host, port) = split(&address);
    let Ok(port) = port.parse::<u16>() else { return invalid("has no valid port") };
    if port == 0 && field != "address" {
        return invalid("has no fixed port");
    }
    let is_name = host.chars().all(|it| it.is_ascii_alphanumeric() || "-._".contains(it))
        && host.chars().any(|it| it.is_ascii_alphabetic());
    match address.parse::<SocketAddr>() {
        Ok(socket) if socket.ip().is_unspecified() => invalid("stands for any address"),
        Ok(socket) => Ok(socket.to_string()),
        Err(_) if is_name => Ok(format!("{host}:{port}")),
        Err(_) => invalid("has no valid host"),
    }
}

/// The host and the port.
pub(super) fn split(address: &str) -> (&str, &str) {
    address.rsplit_once(':').unwrap_or((address, ""))
}

pub(super) fn is_loopback(address: &str) -> bool {
    address.starts_with("localhost:")
        || address.parse().is_ok_and(|it: SocketAddr| it.ip().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_normalized_or_refused_with_the_cause() {
        assert_eq!(normalize("seeds", " App_1.Internal:7400\r\n").unwrap(), "app_1.internal:7400");
        assert_eq!(normalize("seeds", "[fd00:0::1]:1").unwrap(), "[fd00::1]:1");
        for (text, cause) in [
            ("", "no valid port"),
            ("a", "no valid port"),
            ("a:0", "no fixed port"),
            ("0.0.0.0:1", "any address"),
            ("10.0.0.256:1", "no valid host"),
            ("https://a:1", "no valid host"),
            ("a:1,b:1", "no valid host"),
        ] {
            let error = normalize("seeds", text).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
