//! Drops new connections to Services that source ranges or NetworkPolicies forbid.
//!
//! The rules in a pod's own namespace cannot decide these: a client sees only the address of the Service, and an
//! endpoint on another machine only that of the node, after masquerading. Between both translations, this machine sees
//! both ends.
//!
//! ```text
//! chain egress-7     ct state new ct status dnat  ip saddr vmap { 10.20.1.2 : goto egress-7-0 }
//! chain egress-7-0   ip daddr @egress-7-0-0 tcp dport 8080 accept; drop
//! ```
//!
//! Invariant: a filter is never changed in place. Its next generation is in force before the former one is deleted, so
//! no packet passes between them.

use super::ServicePort;
use super::chains::{SERVICE, load_service};
use super::rules::{BEFORE_NAT, Layout, go_to, on_hairpin};
use super::sets::{self, key};
use crate::Exception;
use crate::kernel::{
    NFT_MSG_DELCHAIN, NFT_MSG_DELSET, NFT_MSG_DELSETELEM, NFT_MSG_NEWCHAIN, NFTA_SET_NAME,
};
use crate::message::{Attributes, Batch};
use crate::nftables::{
    CHAIN_NAME, DESTINATION, FORWARD, INPUT_NAME, IPS_DST_NAT, IS_NEW, Is, NETWORK, OUTPUT,
    PREROUTING, SOURCE, STATE, STATUS, TableId, Verdict, big, expression, is_named, load, look_up,
    tracked, verdict,
};
use crate::restrict::{Side, addresses, allow_all};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// Ranges of addresses, as in [`Exception::peers`].
pub(super) type Ranges = Vec<(Ipv4Addr, Ipv4Addr)>;

/// What NetworkPolicies allow of the connections that this machine forwards to the endpoints of Services.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PolicyFilters {
    /// The endpoints that clients may reach.
    pub egress: Filter,
    /// The clients that endpoints admit, except for programs of this machine.
    pub ingress: Filter,
    /// The same for these programs.
    pub ingress_from_machine: Filter,
}

/// Restricts the connections of some pods in one direction. A pod may always call itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Filter {
    /// Pods with the connections that they are allowed. No pod is in two groups.
    pub groups: Vec<(Vec<Ipv4Addr>, Vec<Exception>)>,
    /// The ranges of addresses whose pods are not known yet, with what they are allowed meanwhile.
    pub unknown: (Vec<(Ipv4Addr, Ipv4Addr)>, Vec<Exception>),
}

/// Where a filter applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    SourceRanges,
    Egress,
    Ingress,
    IngressFromMachine,
}

impl Stage {
    /// Its name, its hook with the priority, and the offset of the address that exceptions call the peer.
    fn place(self) -> (&'static str, u32, i32, u32) {
        match self {
            Self::SourceRanges => ("source-ranges", PREROUTING, BEFORE_NAT, SOURCE),
            Self::Egress => ("egress", FORWARD, 0, DESTINATION),
            Self::Ingress => ("ingress", FORWARD, 0, SOURCE),
            Self::IngressFromMachine => ("ingress-from-machine", OUTPUT, 0, SOURCE),
        }
    }

    /// Continues a rule for the connections that it judges, and loads their key.
    fn select(self, of: &mut Attributes<'_>) {
        tracked(of, STATE, IS_NEW);
        if self == Self::SourceRanges {
            is_named(of, INPUT_NAME, Is::Other, "lo");
            return load_service(of, SERVICE);
        }
        tracked(of, STATUS, IPS_DST_NAT);
        load(of, SERVICE, NETWORK, (if self == Self::Egress { SOURCE } else { DESTINATION }, 4));
    }
}

/// Messages for the kernel, in parts between which a transaction may end.
#[derive(Debug, Default)]
pub(super) struct Messages {
    /// To be sent before the Services change.
    pub(super) create: Vec<Batch>,
    /// To be sent afterwards.
    pub(super) delete: Vec<Batch>,
}

/// The filters that the kernel has.
#[derive(Debug, Default)]
pub(super) struct Filters {
    policies: PolicyFilters,
    source_ranges: BTreeMap<ServicePort, Ranges>,
    generation: u64,
    /// The messages that delete each of them.
    deletions: BTreeMap<Stage, Vec<Batch>>,
}

impl Filters {
    /// Replaces the policies, if there are new ones, and the source ranges of these ports.
    pub(super) fn change<'a>(
        &mut self,
        layout: &Layout,
        policies: Option<PolicyFilters>,
        ports: impl Iterator<Item = (ServicePort, Option<&'a Ranges>)>,
    ) -> Messages {
        self.generation += 1;
        let mut built = Vec::new();
        if let Some(new) = policies {
            let old = &self.policies;
            for (stage, old, new) in [
                (Stage::Egress, &old.egress, &new.egress),
                (Stage::Ingress, &old.ingress, &new.ingress),
                (Stage::IngressFromMachine, &old.ingress_from_machine, &new.ingress_from_machine),
            ] {
                if old != new {
                    built.push((stage, Builder::new(layout, stage, self.generation).pods(new)));
                }
            }
            self.policies = new;
        }
        let mut has_changed = false;
        for (port, ranges) in ports {
            let former = match ranges {
                Some(ranges) => self.source_ranges.insert(port, ranges.clone()),
                None => self.source_ranges.remove(&port),
            };
            has_changed |= former.as_ref() != ranges;
        }
        if has_changed {
            let builder = Builder::new(layout, Stage::SourceRanges, self.generation);
            built.push((Stage::SourceRanges, builder.ports(&self.source_ranges)));
        }
        let mut all = Messages::default();
        for (stage, Messages { create, delete }) in built {
            all.create.extend(create);
            all.delete.extend(self.deletions.insert(stage, delete).unwrap_or_default());
        }
        all
    }
}

/// Writes the messages that create one filter, and those that will delete it.
struct Builder<'a> {
    layout: &'a Layout,
    stage: Stage,
    /// That of its base chain and of its map.
    name: String,
    groups: usize,
    messages: Messages,
}

impl<'a> Builder<'a> {
    fn new(layout: &'a Layout, stage: Stage, generation: u64) -> Self {
        let (table, name) = (layout.table(), format!("{}-{generation}", stage.place().0));
        let create = vec![sets::verdict_map(table, &name, stage == Stage::SourceRanges)];
        // The map is emptied first: older kernels release its chains only some time after its deletion.
        let delete = [NFT_MSG_DELCHAIN, NFT_MSG_DELSETELEM, NFT_MSG_DELSET];
        let delete = delete.map(|kind| message(kind, table, &name)).into();
        Self { layout, stage, name, groups: 0, messages: Messages { create, delete } }
    }

    fn pods(mut self, filter: &Filter) -> Messages {
        for (pods, exceptions) in &filter.groups {
            self.group(pods.iter().map(Ipv4Addr::octets), exceptions);
        }
        let (ranges, exceptions) = &filter.unknown;
        let unknown = (!ranges.is_empty()).then(|| {
            let (table, chain) = (self.layout.table(), self.chain(exceptions));
            let side = Side::in_chain(table, &chain, SOURCE);
            self.messages.create.push(addresses(Batch::default(), side, &chain, ranges));
            self.messages.delete.push(message(NFT_MSG_DELSET, table, &chain));
            chain
        });
        self.finish(unknown)
    }

    fn ports(mut self, all: &BTreeMap<ServicePort, Ranges>) -> Messages {
        let mut groups = BTreeMap::<&Ranges, Vec<ServicePort>>::new();
        all.iter().for_each(|(port, ranges)| groups.entry(ranges).or_default().push(*port));
        for (ranges, ports) in groups {
            let clients = Exception { peers: Some(ranges.clone()), ports: None };
            self.group(ports.into_iter().map(key), &[clients]);
        }
        self.finish(None)
    }

    fn group<const N: usize>(
        &mut self,
        keys: impl Iterator<Item = [u8; N]>,
        allowed: &[Exception],
    ) {
        let (table, chain) = (self.layout.table(), self.chain(allowed));
        self.messages.create.extend(keys.map(|key| {
            sets::element(Batch::default(), table, true, (&self.name, &key), |of| go_to(of, &chain))
        }));
    }

    /// Adds a chain that accepts only these connections, and returns its name.
    fn chain(&mut self, allowed: &[Exception]) -> String {
        let (table, chain) = (self.layout.table(), format!("{}-{}", self.name, self.groups));
        let side = Side::in_chain(table, &chain, self.stage.place().3);
        let batch = allow_all(message(NFT_MSG_NEWCHAIN, table, &chain), side, allowed);
        self.messages.create.push(table.rule(batch, &chain, |of| verdict(of, Verdict::Drop)));
        self.messages.delete.push(message(NFT_MSG_DELCHAIN, table, &chain));
        let sets = (0..allowed.len()).filter(|number| allowed[*number].peers.is_some());
        self.messages.delete.extend(sets.map(|it| message(NFT_MSG_DELSET, table, &side.set(it))));
        self.groups += 1;
        chain
    }

    /// Adds the base chain. `unknown` names a set of addresses, and the chain for them.
    fn finish(self, unknown: Option<String>) -> Messages {
        let Self { layout, stage, name, groups, mut messages } = self;
        if groups == 0 {
            return Messages::default();
        }
        let (table, (_, hook, priority, _)) = (layout.table(), stage.place());
        let mut batch = table.base(Batch::default(), &name, ("filter", hook, priority));
        if hook == FORWARD {
            batch = on_hairpin(batch, layout, &name, |of| verdict(of, Verdict::Accept));
        }
        batch = table.rule(batch, &name, |of| {
            stage.select(of);
            look_up(of, &name, SERVICE, Some(0));
        });
        if let Some(unknown) = unknown {
            batch = table.rule(batch, &name, |of| {
                stage.select(of);
                look_up(of, &unknown, SERVICE, None);
                expression(of, "immediate", |of| {
                    big(of, 1, 0);
                    of.nest(2, |of| go_to(of, &unknown));
                });
            });
        }
        messages.create.push(batch);
        messages
    }
}

/// A message that only names a chain or a set.
fn message(kind: u16, table: TableId<'_>, name: &str) -> Batch {
    let is_chain = matches!(kind, NFT_MSG_NEWCHAIN | NFT_MSG_DELCHAIN);
    table.message(Batch::default(), kind, 0, |of| {
        of.text(if is_chain { CHAIN_NAME } else { NFTA_SET_NAME }, name);
    })
}
