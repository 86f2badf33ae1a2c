//! What is said about firewalls.

use std::fmt;

/// A program whose rules filter the packets of this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Firewall {
    /// ufw, with either kind of iptables.
    Ufw,
    /// firewalld, with either of its backends.
    Firewalld,
    /// Rules of `iptables-nft`.
    Iptables,
    /// Rules of `iptables-legacy`.
    IptablesLegacy,
    /// A table of nftables, with its family and name, such as `inet filter`.
    Nftables(String),
}

impl fmt::Display for Firewall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ufw => f.write_str("ufw"),
            Self::Firewalld => f.write_str("firewalld"),
            Self::Iptables => f.write_str("iptables"),
            Self::IptablesLegacy => f.write_str("iptables-legacy"),
            Self::Nftables(table) => write!(f, "nftables (table {table})"),
        }
    }
}

/// A rule that a firewall lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Missing {
    /// The firewall.
    pub firewall: Firewall,
    /// What it blocks.
    pub cause: String,
    /// The shell command that adds the rule.
    pub remedy: String,
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: run `{}`", self.cause, self.remedy)
    }
}

/// The firewalls of this machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// Those that refuse whatever they have no rule for.
    pub active: Vec<Firewall>,
    /// The rules that they lack.
    pub missing: Vec<Missing>,
}
