//! The addresses of pods and Services, and the options of the service proxy.

#[doc(hidden)]
pub use quorate_network::own_address;
#[doc(inline)]
pub use quorate_network::{
    CidrOptions, ClusterCidrs, ClusterRange, DeclaredCidrs, Error, NodePortAddresses, ProxyOptions,
    RangeClaim, RangeEntry, RangeOwner, RangeRegistry, Rootless, Subnet, is_local,
};
