//! What the check has found, in the terms of the Node object.

use quorate_network::is_local;
use std::net::IpAddr;

/// The condition that keeps new pods off a node while it is true.
pub(crate) const CONDITION: &str = "NetworkUnavailable";
/// The reason of [`CONDITION`] while it is false.
const PASSED: &str = "NetworkCheckPassed";

/// Why the network of pods is unavailable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    PodNotConnected,
    DnsUnreachable,
    ServicesUnreachable,
    ApiUnreachable,
    ForwardingBlocked,
    NodesUnreachable,
    RangeInUse,
}

impl Reason {
    const ALL: [Self; 7] = [
        Self::PodNotConnected,
        Self::DnsUnreachable,
        Self::ServicesUnreachable,
        Self::ApiUnreachable,
        Self::ForwardingBlocked,
        Self::NodesUnreachable,
        Self::RangeInUse,
    ];

    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::PodNotConnected => "PodNotConnected",
            Self::DnsUnreachable => "DNSUnreachable",
            Self::ServicesUnreachable => "ServicesUnreachable",
            Self::ApiUnreachable => "APIUnreachable",
            Self::ForwardingBlocked => "ForwardingBlocked",
            Self::NodesUnreachable => "NodesUnreachable",
            Self::RangeInUse => "RangeInUse",
        }
    }

    pub(super) fn because(self, message: String) -> Fault {
        Fault { reason: self, message }
    }
}

/// A failed check. Its message has cause and remedy, and nothing that changes from round to round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fault {
    pub(super) reason: Reason,
    pub(super) message: String,
}

impl Fault {
    /// Replaces the message if the machine lacks the node's address, because every probe fails without that.
    pub(super) fn blame_lost_address(&mut self, address: IpAddr) {
        if !is_local(address) {
            self.message = format!(
                "this machine no longer has the node's address {address}: restore it, or restart the node with the new one"
            );
        }
    }
}

/// The confirmed result of the check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Report {
    /// Why new pods should stay away.
    pub(super) fault: Option<Fault>,
    /// Which nodes pods cannot reach, even if the cause is at their end.
    pub(crate) unreachable: Option<String>,
}

impl Report {
    /// Status, reason and message of [`CONDITION`].
    pub(crate) fn condition(&self) -> (&'static str, &'static str, &str) {
        match &self.fault {
            Some(fault) => ("True", fault.reason.as_str(), &fault.message),
            None => ("False", PASSED, "no problem found on this node"),
        }
    }

    /// Whether the check gives [`CONDITION`] this reason. Other programs may set it, too.
    pub(crate) fn has_reason(reason: &str) -> bool {
        reason == PASSED || Reason::ALL.iter().any(|own| own.as_str() == reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_address_is_named_as_the_cause() {
        let mut fault = Reason::NodesUnreachable.because("check the firewall".to_owned());
        fault.blame_lost_address([127, 0, 0, 1].into());
        assert_eq!(fault.message, "check the firewall");
        fault.blame_lost_address([203, 0, 113, 7].into());
        assert!(fault.message.contains("no longer has the node's address 203.0.113.7"));
    }
}
