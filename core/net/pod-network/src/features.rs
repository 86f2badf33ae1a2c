//! Finds out whether the kernel has what pod networks need, by using it in a namespace that vanishes afterwards.

use crate::kernel::{
    AF_INET, NFT_MSG_NEWCHAIN, NFT_MSG_NEWRULE, NFT_MSG_NEWTABLE, NLM_F_ACK, NLM_F_CREATE,
};
use crate::nftables::{
    CHAIN, CHAIN_HOOK, CHAIN_NAME, CHAIN_TYPE, RULE_EXPRESSIONS, TABLE, big, expression, head,
    transaction,
};
use crate::socket::Socket;
use crate::{Error, Namespace, link};
use std::fs::OpenOptions;
use std::io;

/// The name of whatever is created.
const NAME: &str = "trial";
/// The hook after routing, and the priority of source NAT.
const POSTROUTING: u32 = 4;
const SOURCE_NAT: u32 = 100;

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
    let (made, family) = (NLM_F_CREATE | NLM_F_ACK, head(AF_INET, 0));
    Socket::filter()?.execute(&transaction(|batch| {
        batch
            .add(NFT_MSG_NEWTABLE, made, &family, |of| of.text(TABLE, NAME))
            .add(NFT_MSG_NEWCHAIN, made, &family, |of| {
                of.text(TABLE, NAME);
                of.text(CHAIN_NAME, NAME);
                of.text(CHAIN_TYPE, "nat");
                of.nest(CHAIN_HOOK, |of| {
                    big(of, 1, POSTROUTING);
                    big(of, 2, SOURCE_NAT);
                });
            })
            .add(NFT_MSG_NEWRULE, made, &family, |of| {
                of.text(TABLE, NAME);
                of.text(CHAIN, NAME);
                of.nest(RULE_EXPRESSIONS, |of| expression(of, "masq", |_| {}));
            })
    }))
}
