//! The hosts, rewrites and servers of domains that an operator adds in the ConfigMap `coredns-custom`. Pure.
//!
//! Names are in lower case and end with a dot. Unlike in CoreDNS, the server blocks do not hide each other: the rules
//! of all blocks that contain a name apply to it.

mod corefile;
mod read;
mod rewrite;
#[cfg(test)]
pub(crate) mod tests;

use hickory_proto::rr::rdata::PTR;
use hickory_proto::rr::{Name, RData};
use rewrite::Rewrite;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// The namespace and name of the ConfigMap, as in k3s and AKS.
pub(crate) const CONFIG_MAP: (&str, &str) = ("kube-system", "coredns-custom");
/// The zone that contains all names.
const ROOT: &str = ".";

/// What the ConfigMap adds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Custom {
    rewrites: Vec<(Zones, Rewrite)>,
    hosts: BTreeMap<String, BTreeSet<IpAddr>>,
    /// For reverse lookups: the first name of each address of a host.
    pointers: BTreeMap<String, Name>,
    routes: Vec<Route>,
    /// What has no effect, each with its key and line.
    pub(crate) warnings: Vec<String>,
}

/// Who resolves a name that is neither the cluster's nor a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Resolver {
    /// The upstream servers of the node.
    Default,
    Servers(Arc<[SocketAddr]>),
    /// The name does not exist.
    Nobody,
}

/// A `forward`, or a `hosts` that does not fall through.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Route {
    /// The zones of the server block.
    block: Zones,
    from: Zones,
    except: Zones,
    to: Resolver,
}

/// Domains, each with all names below it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Zones(Arc<[String]>);

impl Custom {
    /// The name that is looked up in place of this one; `None` if no rule gives a valid one.
    pub(crate) fn rewritten(&self, name: &Name) -> Option<Name> {
        if self.rewrites.is_empty() {
            return None;
        }
        let asked = text(name);
        let mut rewritten: Option<String> = None;
        for (_, rule) in self.rewrites.iter().filter(|(block, _)| block.contains(&asked)) {
            let Some(next) = rule.apply(rewritten.as_ref().unwrap_or(&asked)) else { continue };
            rewritten = Some(next);
            if !rule.continues {
                break;
            }
        }
        Name::from_ascii(rewritten?).ok()
    }

    /// The records of a host, or of the reverse name of its address.
    pub(crate) fn host(&self, name: &Name) -> Option<Vec<RData>> {
        if self.hosts.is_empty() {
            return None;
        }
        let name = text(name);
        if let Some(host) = self.pointers.get(&name) {
            return Some(vec![RData::PTR(PTR(host.clone()))]);
        }
        Some(self.hosts.get(&name)?.iter().copied().map(RData::from).collect())
    }

    /// Who resolves `name`, to which `asked` may have been rewritten. The route of the longest domain wins.
    pub(crate) fn resolver(&self, asked: &Name, name: &Name) -> Resolver {
        if self.routes.is_empty() {
            return Resolver::Default;
        }
        let asked = text(asked);
        let name = text(name);
        let ranked = self.routes.iter().filter_map(|route| {
            let block = route.block.longest(&name).or_else(|| route.block.longest(&asked))?;
            if route.except.contains(&name) {
                return None;
            }
            let from = route.from.longest(&name)?;
            Some(((block.max(from), route.to == Resolver::Nobody), &route.to))
        });
        // Of equal routes `max_by_key` takes the last, and the first is wanted.
        ranked.rev().max_by_key(|(rank, _)| *rank).map_or(Resolver::Default, |(_, to)| to.clone())
    }
}

impl Zones {
    fn root() -> Self {
        Self([ROOT.to_owned()].into())
    }

    /// The length of the longest zone that contains a name.
    fn longest(&self, name: &str) -> Option<usize> {
        self.0.iter().filter(|zone| is_within(name, zone)).map(String::len).max()
    }

    fn contains(&self, name: &str) -> bool {
        self.longest(name).is_some()
    }
}

fn is_within(name: &str, zone: &str) -> bool {
    zone == ROOT || name.strip_suffix(zone).is_some_and(|it| it.is_empty() || it.ends_with('.'))
}

fn text(name: &Name) -> String {
    absolute(&name.to_ascii())
}

/// A name in lower case, with its final dot.
fn absolute(name: &str) -> String {
    format!("{}.", name.trim_end_matches('.').to_ascii_lowercase())
}
