//! Finds out whether the kernel has what pod networks need, by using it in a namespace that vanishes afterwards.

use crate::kernel::{NFT_MSG_NEWCHAIN, NFT_MSG_NEWRULE, NFT_MSG_NEWTABLE, NLM_F_ACK, NLM_F_CREATE};
use crate::nftables::{
    CHAIN, POSTROUTING, RULE_EXPRESSIONS, SOURCE_NAT, TableId, base_chain, expression, transaction,
};
use crate::socket::Socket;
use crate::{Error, Namespace, link};
use std::fs::OpenOptions;
use std::io;

/// The name of whatever is created.
const NAME: &str = "trial";

/// A part of the kernel that may be missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KernelFeature {
    /// Connects the pods of a machine.
    Bridge,
    /// Connects a pod to the bridge.
    Veth,
    /// Address translation by nftables, for Services and for traffic that leaves the cluster.
    Nat,
    /// For [`WireGuard`](crate::WireGuard).
    WireGuard,
    /// For [`Tunnel`](crate::Tunnel).
    Tun,
}

impl KernelFeature {
    /// The modules that provide it, separated by spaces.
    #[must_use]
    pub fn modules(self) -> &'static str {
        match self {
            Self::Bridge => "bridge",
            Self::Veth => "veth",
            Self::Nat => "nf_tables nft_chain_nat nft_masq",
            Self::WireGuard => "wireguard",
            Self::Tun => "tun",
        }
    }

    /// Tries it out. The kernel may load its modules; nothing else on the machine changes.
    ///
    /// # Errors
    /// The kernel lacks it, or this process the privileges.
    pub fn check(self) -> Result<(), Error> {
        let used = Namespace::new()?.run(|| match self {
            Self::Nat => masquerade(),
            Self::Tun => OpenOptions::new().read(true).write(true).open("/dev/net/tun").map(drop),
            _ => Socket::route()?.execute(&link::of_kind(NAME, self.modules(), 1400)),
        });
        used.map_err(Error::doing(format!("using {}", self.modules())))
    }
}

fn masquerade() -> io::Result<()> {
    let (table, made) = (TableId::ipv4(NAME), NLM_F_CREATE | NLM_F_ACK);
    Socket::filter()?.execute(&transaction(|batch| {
        let batch = table.message(batch, NFT_MSG_NEWTABLE, made, |_| {});
        let batch = table.message(batch, NFT_MSG_NEWCHAIN, made, |of| {
            base_chain(of, NAME, ("nat", POSTROUTING, SOURCE_NAT));
        });
        table.message(batch, NFT_MSG_NEWRULE, made, |of| {
            of.text(CHAIN, NAME);
            of.nest(RULE_EXPRESSIONS, |of| expression(of, "masq", |_| {}));
        })
    }))
}
