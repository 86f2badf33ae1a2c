//! The records of each name, as in Kubernetes' DNS specification.

use super::{DOMAIN, Entry, Named, Port, Published, Slice, Zone, service_name};
use crate::dns::upstream::PORT;
use hickory_proto::rr::rdata::{CNAME, NS, PTR, SOA, SRV, TXT};
use hickory_proto::rr::{Name, RData};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

/// TTL of records and of negative responses, in seconds.
pub(crate) const TTL: u32 = 5;
/// The version of the specification, which `dns-version` reports.
const VERSION: &str = "1.0.1";
/// Priority and weight in SRV records: all endpoints are equal.
const SRV_PRIORITY_WEIGHT: (u16, u16) = (0, 100);
/// The DNS server's own name below the domain.
const SERVER: &str = "ns.dns";
/// The namespace and name of the Service by which programs expect to find the DNS server.
const KUBE_DNS: (&str, &str) = ("kube-system", "kube-dns");

/// The records of a name that exists. There may be none: the name then only has names below it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    pub(crate) records: Vec<RData>,
    /// Addresses of the names that the records mention.
    pub(crate) additionals: Vec<(Name, RData)>,
}

impl Found {
    pub(crate) fn of(records: impl IntoIterator<Item = RData>) -> Self {
        Self { records: records.into_iter().collect(), additionals: Vec::new() }
    }

    /// Adds an SRV record for a port, and the addresses of its target.
    fn serve(&mut self, number: u16, name: &str, addresses: &[IpAddr]) {
        let Some(name) = full_name(name) else { return };
        let (priority, weight) = SRV_PRIORITY_WEIGHT;
        self.records.push(RData::SRV(SRV::new(priority, weight, number, name.clone())));
        self.additionals.extend(addresses.iter().map(|it| (name.clone(), RData::from(*it))));
    }
}

impl Zone {
    /// Looks up a name, given by its lower-case labels without those of the domain; `None` if it does not exist. `own`
    /// is the address of this server.
    pub(crate) fn find(&self, labels: &[&str], own: IpAddr) -> Option<Found> {
        match labels {
            [] => {
                let server = full_name(SERVER).map(|name| RData::NS(NS(name)));
                Some(Found::of(server.into_iter().chain(authority())))
            }
            ["ns", "dns"] => Some(Found::of([RData::from(own)])),
            ["dns-version"] => Some(Found::of(TXT::try_from(VERSION.to_owned()).map(RData::TXT))),
            ["dns" | "pod" | "svc"] => Some(Found::default()),
            [namespace, "svc"] if *namespace == KUBE_DNS.0 => Some(Found::default()),
            [namespace, "pod" | "svc"] => {
                self.services.contains_key(*namespace).then(Found::default)
            }
            [dashed, _, "pod"] => {
                let ip: Ipv4Addr = dashed.replace('-', ".").parse().ok()?;
                Some(Found::of([RData::from(ip)]))
            }
            [service, namespace, "svc"] => self.entry_of(namespace, service, own)?.found(),
            [part, service, namespace, "svc"] => {
                let entry = self.entry_of(namespace, service, own)?;
                match *part {
                    "_tcp" | "_udp" | "_sctp" => Some(Found::default()),
                    name => entry.addresses(|endpoint| endpoint.name == name),
                }
            }
            [port, protocol, service, namespace, "svc"] => {
                let (port, protocol) = (port.strip_prefix('_')?, protocol.strip_prefix('_')?);
                let entry = self.entry_of(namespace, service, own)?;
                entry.port(port, protocol, &service_name(namespace, service))
            }
            _ => None,
        }
    }

    /// The names of an address; no records if it belongs to no Service or endpoint. The address of a Service has only
    /// its name, whoever lists it as an endpoint.
    pub(crate) fn called(&self, address: IpAddr) -> Found {
        let names = self.addresses.get(&address).into_iter().flat_map(BTreeMap::keys);
        let (services, endpoints): (Vec<_>, Vec<_>) =
            names.partition(|name| name.split('.').count() == 3);
        let names = if services.is_empty() { endpoints } else { services }.into_iter();
        Found::of(names.filter_map(|name| full_name(name)).map(|name| RData::PTR(PTR(name))))
    }

    /// A Service. `kube-dns` is this server, unless the cluster has a Service of that name.
    fn entry_of(&self, namespace: &str, service: &str, own: IpAddr) -> Option<Cow<'_, Entry>> {
        let entry = self.services.get(namespace).and_then(|services| services.get(service));
        let entry = entry.filter(|entry| entry.service.is_some()).map(Cow::Borrowed);
        entry.or_else(|| ((namespace, service) == KUBE_DNS).then(|| Cow::Owned(Entry::server(own))))
    }
}

impl Entry {
    /// A DNS server, with the ports that `kube-dns` has in Kubernetes.
    fn server(address: IpAddr) -> Self {
        let port = |name: &str, protocol: &str| Port {
            name: name.to_owned(),
            protocol: protocol.to_owned(),
            number: PORT,
        };
        let ports = vec![port("dns", "udp"), port("dns-tcp", "tcp")];
        let service = Published::Addressed { addresses: vec![address], ports };
        Self { service: Some(service), slices: BTreeMap::new() }
    }

    /// The records of the Service's own name. A headless Service without ready endpoints does not exist in DNS.
    fn found(&self) -> Option<Found> {
        match self.service.as_ref()? {
            Published::Addressed { addresses, .. } => {
                Some(Found::of(addresses.iter().map(|it| RData::from(*it))))
            }
            Published::External(name) => {
                Some(Found::of([RData::CNAME(CNAME(name_of(name.split('.'))?))]))
            }
            Published::Headless => self.addresses(|_| true),
        }
    }

    /// The addresses of endpoints, each once; `None` if there are none.
    fn addresses(&self, wanted: impl Fn(&Named) -> bool) -> Option<Found> {
        let endpoints = self.slices.values().flat_map(|slice| &slice.endpoints);
        let addresses = endpoints.filter(|it| wanted(it)).flat_map(|it| &it.addresses);
        let addresses: BTreeSet<IpAddr> = addresses.copied().collect();
        (!addresses.is_empty()).then(|| Found::of(addresses.into_iter().map(RData::from)))
    }

    /// The SRV records of a named port; `None` if there is no such port. `service` is the Service's name below the
    /// domain.
    fn port(&self, name: &str, protocol: &str, service: &str) -> Option<Found> {
        let wanted =
            |port: &&Port| !name.is_empty() && port.name == name && port.protocol == protocol;
        let mut found = Found::default();
        match self.service.as_ref()? {
            Published::Addressed { addresses, ports } => {
                ports
                    .iter()
                    .filter(wanted)
                    .for_each(|it| found.serve(it.number, service, addresses));
            }
            Published::Headless => {
                for Slice { ports, endpoints } in self.slices.values() {
                    for port in ports.iter().filter(wanted) {
                        for Named { name, addresses } in endpoints {
                            found.serve(port.number, &format!("{name}.{service}"), addresses);
                        }
                    }
                }
            }
            Published::External(_) => {}
        }
        (!found.records.is_empty()).then_some(found)
    }
}

/// The SOA record of the domain. Its last field is the TTL of negative responses.
pub(crate) fn authority() -> Option<RData> {
    let (server, person) = (full_name(SERVER)?, full_name("hostmaster")?);
    let (refresh, retry, expire) = (7200, 1800, 86400);
    Some(RData::SOA(SOA::new(server, person, 1, refresh, retry, expire, TTL)))
}

/// The fully qualified name of something below the domain; `None` if it is too long.
fn full_name(below: &str) -> Option<Name> {
    name_of(below.split('.').chain(DOMAIN.split('.')))
}

fn name_of<'a>(labels: impl Iterator<Item = &'a str>) -> Option<Name> {
    let labels = labels.filter(|label| !label.is_empty());
    Name::from_labels(labels.map(str::as_bytes)).ok()
}
