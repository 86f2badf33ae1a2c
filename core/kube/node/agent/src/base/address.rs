//! Pod addresses from the node's own range.

use quorate_network::DeclaredCidrs;
use quorate_pod_network::{PodNetwork, Subnet};
use quorate_types::Uid;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::Ipv4Addr;
use std::str::FromStr;

/// A range of IPv4 addresses in CIDR notation. The first usable address (`.1`) belongs to the node,
/// the others to pods. The network address and the broadcast address are not used.
///
/// Addresses within 127.0.0.0/8 need neither privileges nor configuration: Linux accepts connections on all
/// of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PodAddresses {
    base: u32,
    prefix: u8,
}

impl PodAddresses {
    /// The 256 addresses `127.<a>.<b>.0/24`.
    #[must_use]
    pub const fn loopback(a: u8, b: u8) -> Self {
        Self { base: u32::from_be_bytes([127, a, b, 0]), prefix: 24 }
    }

    /// The range that starts at an address. The prefix length is between 8 and 30.
    ///
    /// # Errors
    /// The prefix length or the address is invalid.
    pub fn new(first: Ipv4Addr, prefix: u8) -> Result<Self, String> {
        if !(8..=30).contains(&prefix) {
            return Err("the prefix length must be between 8 and 30".to_owned());
        }
        let range = Self { base: u32::from(first), prefix };
        if range.base & (range.size() - 1) != 0 {
            return Err("the address has bits beyond the prefix".to_owned());
        }
        Ok(range)
    }

    /// Whether these are loopback addresses, which need no configuration.
    #[must_use]
    pub fn is_loopback(&self) -> bool {
        self.host().is_loopback()
    }

    /// The corresponding loopback range: `127.20.1.0/24` for `10.20.1.0/24`.
    #[must_use]
    pub fn on_loopback(&self) -> Self {
        let [_, second, third, fourth] = self.base.to_be_bytes();
        Self { base: u32::from_be_bytes([127, second, third, fourth]), ..*self }
    }

    /// Checks whether this machine can give pods with these addresses networks of their own, by
    /// setting up the node's part of the network of a cluster that has declared `cidrs`. An agent that
    /// starts later takes it over. Blocks briefly.
    ///
    /// # Errors
    /// Why this is not possible.
    pub fn try_networks(&self, cidrs: &DeclaredCidrs) -> Result<(), String> {
        let opened = PodNetwork::open_in(self.subnet(), &cidrs.around(self.subnet()));
        opened.map(drop).map_err(|error| error.to_string())
    }

    /// Whether this process has the privileges that pod networks require. Only
    /// [`Self::try_networks`] shows for certain that they work.
    #[must_use]
    pub fn may_have_networks() -> bool {
        PodNetwork::is_permitted()
    }

    pub(crate) fn subnet(&self) -> Subnet {
        Subnet::new(Ipv4Addr::from(self.base), self.prefix)
    }

    /// The node's own address.
    #[must_use]
    pub fn host(&self) -> Ipv4Addr {
        Ipv4Addr::from(self.base + 1)
    }

    /// The number of pods that can have an address at the same time.
    #[must_use]
    pub fn capacity(&self) -> usize {
        usize::try_from(self.size() - 3).unwrap_or(usize::MAX)
    }

    /// Whether this address is available to pods.
    #[must_use]
    pub fn contains(&self, address: Ipv4Addr) -> bool {
        let offset = u32::from(address).wrapping_sub(self.base);
        offset >= 2 && offset < self.size() - 1
    }

    fn size(&self) -> u32 {
        1 << (32 - u32::from(self.prefix))
    }
}

impl fmt::Display for PodAddresses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", Ipv4Addr::from(self.base), self.prefix)
    }
}

impl FromStr for PodAddresses {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let fail =
            |reason: &str| format!("{text:?} is not a range such as 127.10.1.0/24: {reason}");
        let (base, prefix) = text.split_once('/').ok_or_else(|| fail("missing '/'"))?;
        let base: Ipv4Addr = base.parse().map_err(|_| fail("bad address"))?;
        let prefix: u8 = prefix.parse().map_err(|_| fail("bad prefix length"))?;
        Self::new(base, prefix).map_err(|reason| fail(&reason))
    }
}

/// The pod that holds each address. A freed address is reused as late as possible. When none is
/// free, a new pod takes over the address of a pod that has terminated, although the object of that
/// pod still shows it.
#[derive(Debug)]
pub(crate) struct AddressPool {
    range: PodAddresses,
    used: BTreeMap<Ipv4Addr, Uid>,
    ended: BTreeSet<Uid>,
    next: u32,
    /// The address of the node's network check, which a pod gets only if there is no other.
    spare: Option<Ipv4Addr>,
}

impl AddressPool {
    pub(crate) fn new(range: PodAddresses) -> Self {
        Self { range, used: BTreeMap::new(), ended: BTreeSet::new(), next: 2, spare: None }
    }

    pub(crate) fn range(&self) -> PodAddresses {
        self.range
    }

    /// Whether only pods that have terminated have addresses.
    pub(crate) fn is_unused(&self) -> bool {
        self.used.values().all(|pod| self.ended.contains(pod))
    }

    /// Switches to another range. Pods keep their offsets in it.
    pub(crate) fn move_to(&mut self, range: PodAddresses) {
        let used = std::mem::take(&mut self.used);
        (self.range, self.next) = (range, 2);
        used.iter().for_each(|(address, pod)| self.keep(*address, pod));
    }

    /// Reserves a given address for a pod if it lies in the range and no other pod holds it.
    pub(crate) fn claim(&mut self, address: Ipv4Addr, pod: &Uid) -> bool {
        self.range.contains(address)
            && self.used.entry(address).or_insert_with(|| pod.clone()) == pod
    }

    /// Reserves the address that a pod had before. If the node's range has changed since, this is
    /// the address at the same offset of the new range.
    pub(crate) fn keep(&mut self, address: Ipv4Addr, pod: &Uid) {
        if !self.claim(address, pod) {
            let place = u32::from(address) & (self.range.size() - 1);
            self.claim(Ipv4Addr::from(self.range.base + place), pod);
        }
    }

    /// Returns the pod's address, or reserves a free one; `None` if all are in use.
    pub(crate) fn allocate(&mut self, pod: &Uid) -> Option<Ipv4Addr> {
        if let Some((address, _)) = self.used.iter().find(|(_, owner)| *owner == pod) {
            return Some(*address);
        }
        let last = self.range.size() - 2;
        let offsets = (self.next..=last).chain(2..self.next);
        let mut free = offsets.map(|offset| (offset, Ipv4Addr::from(self.range.base + offset)));
        let free = free.find(|(_, it)| !self.used.contains_key(it) && Some(*it) != self.spare);
        let Some((offset, address)) = free else {
            return self.take_over(pod).or_else(|| self.spare.filter(|it| self.claim(*it, pod)));
        };
        self.next = if offset == last { 2 } else { offset + 1 };
        self.used.insert(address, pod.clone());
        Some(address)
    }

    /// An address that no pod has, and that stays the same until a pod needs it: at first the
    /// highest free one.
    pub(crate) fn spare(&mut self) -> Option<Ipv4Addr> {
        let highest = (2..self.range.size() - 1).rev().map(|it| (self.range.base + it).into());
        let mut candidates = self.spare.into_iter().chain(highest);
        self.spare = candidates.find(|it| self.range.contains(*it) && !self.used.contains_key(it));
        self.spare
    }

    /// Gives a pod the address of another pod that has terminated.
    fn take_over(&mut self, pod: &Uid) -> Option<Ipv4Addr> {
        let (address, owner) =
            self.used.iter_mut().find(|(_, owner)| self.ended.contains(&**owner))?;
        self.ended.remove(owner);
        *owner = pod.clone();
        Some(*address)
    }

    /// Records that the pod has terminated and will not run again.
    pub(crate) fn note_end(&mut self, pod: &Uid) {
        self.ended.insert(pod.clone());
    }

    /// Whether another pod holds this address now.
    pub(crate) fn is_of_another(&self, address: Ipv4Addr, pod: &Uid) -> bool {
        self.used.get(&address).is_some_and(|owner| owner != pod)
    }

    /// Frees the pod's address.
    pub(crate) fn free(&mut self, pod: &Uid) {
        self.used.retain(|_, owner| owner != pod);
        self.ended.remove(pod);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str) -> Uid {
        Uid::from_stored(name)
    }

    #[test]
    fn every_pod_has_its_own_address_and_keeps_it() {
        let mut pool = AddressPool::new(PodAddresses::loopback(10, 1));
        let first = pool.allocate(&pod("a")).unwrap();
        assert_eq!(first, Ipv4Addr::new(127, 10, 1, 2), "the first one is the node's");
        assert_eq!(pool.allocate(&pod("b")).unwrap(), Ipv4Addr::new(127, 10, 1, 3));
        assert_eq!(pool.allocate(&pod("a")), Some(first));
        pool.free(&pod("a"));
        let third = pool.allocate(&pod("c")).unwrap();
        assert_ne!(third, first, "a freed address is not used again at once");
    }

    #[test]
    fn a_full_range_fails_until_an_address_is_freed() {
        let mut pool = AddressPool::new("127.0.5.0/29".parse().unwrap());
        for at in 0..5 {
            assert!(pool.allocate(&pod(&at.to_string())).is_some(), "{at}");
        }
        assert_eq!(pool.allocate(&pod("more")), None);
        pool.free(&pod("3"));
        assert_eq!(pool.allocate(&pod("more")), Some(Ipv4Addr::new(127, 0, 5, 5)));
    }

    #[test]
    fn a_full_range_reuses_addresses_of_terminated_pods() {
        let mut pool = AddressPool::new("127.0.5.0/29".parse().unwrap());
        for at in 0..5 {
            pool.allocate(&pod(&at.to_string())).unwrap();
        }
        let address = Ipv4Addr::new(127, 0, 5, 4);
        pool.note_end(&pod("2"));
        assert_eq!(pool.allocate(&pod("more")), Some(address));
        assert_eq!(pool.allocate(&pod("most")), None);
        // The object of pod 2 is deleted only later.
        assert!(pool.is_of_another(address, &pod("2")));
        pool.free(&pod("2"));
        assert_eq!(pool.allocate(&pod("more")), Some(address));
    }

    #[test]
    fn pods_get_the_spare_address_last() {
        let mut pool = AddressPool::new("127.0.5.0/29".parse().unwrap());
        pool.keep(Ipv4Addr::new(127, 0, 5, 6), &pod("adopted"));
        assert_eq!(pool.spare(), Some(Ipv4Addr::new(127, 0, 5, 5)));
        let mut allocate = |name| {
            pool.note_end(&pod("a"));
            pool.allocate(&pod(name)).map(|address| address.octets()[3])
        };
        let given = ["a", "b", "c", "d", "e", "f"].map(&mut allocate);
        assert_eq!(given, [Some(2), Some(3), Some(4), Some(2), Some(5), None]);
        assert_eq!(pool.spare(), None);
    }

    #[test]
    fn an_address_of_another_pod_cannot_be_claimed() {
        let mut pool = AddressPool::new(PodAddresses::loopback(0, 1));
        let address = Ipv4Addr::new(127, 0, 1, 9);
        assert!(pool.claim(address, &pod("a")) && pool.claim(address, &pod("a")));
        assert!(!pool.claim(address, &pod("b")));
        assert!(!pool.claim(Ipv4Addr::new(127, 0, 1, 1), &pod("b")), "the node's own");
        assert!(!pool.claim(Ipv4Addr::new(127, 0, 1, 255), &pod("b")));
    }

    #[test]
    fn pods_keep_their_offsets_in_a_new_range() {
        let mut pool = AddressPool::new(PodAddresses::loopback(20, 1));
        pool.keep(Ipv4Addr::new(127, 16, 1, 7), &pod("moved"));
        pool.keep(Ipv4Addr::new(127, 20, 1, 8), &pod("kept"));
        pool.keep(Ipv4Addr::new(127, 17, 1, 8), &pod("too late"));
        assert_eq!(pool.allocate(&pod("moved")), Some(Ipv4Addr::new(127, 20, 1, 7)));
        assert_eq!(pool.allocate(&pod("kept")), Some(Ipv4Addr::new(127, 20, 1, 8)));
        assert_eq!(pool.allocate(&pod("too late")), Some(Ipv4Addr::new(127, 20, 1, 2)));
        pool.move_to(PodAddresses::loopback(30, 1));
        assert_eq!(pool.allocate(&pod("moved")), Some(Ipv4Addr::new(127, 30, 1, 7)));
    }

    #[test]
    fn a_bad_range_is_refused_with_the_text() {
        for text in ["127.0.0.0", "127.0.0.1/24", "x/24", "127.0.0.0/31", "127.0.0.0/7"] {
            let error = text.parse::<PodAddresses>().unwrap_err();
            assert!(error.contains(text), "{error}");
        }
        assert_eq!("127.9.0.0/16".parse::<PodAddresses>().unwrap().to_string(), "127.9.0.0/16");
        let private = PodAddresses::new([10, 20, 1, 0].into(), 24).unwrap();
        assert!(!private.is_loopback() && private.on_loopback().is_loopback());
        assert_eq!(private.on_loopback(), PodAddresses::loopback(20, 1));
    }
}
