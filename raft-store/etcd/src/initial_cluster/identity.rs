//! Ids of clusters and members, computed as in etcd, so that tools show the same numbers.

use quorate_types::{ClusterId, MemberId};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY as SHA1, digest};

/// The id of a member, computed from its sorted URLs, the cluster token and, for a member added to
/// an existing cluster, the second at which it is added.
pub(crate) fn member_id(urls: &[impl ToString], token: &str, second: Option<u64>) -> MemberId {
    let mut urls: Vec<_> = urls.iter().map(ToString::to_string).collect();
    urls.sort();
    let second = second.map(|second| second.to_string()).unwrap_or_default();
    MemberId(number([urls.concat().as_str(), token, &second].concat().as_bytes()))
}

/// The id of a cluster, computed from its initial members.
pub(crate) fn cluster_id(members: impl Iterator<Item = MemberId>) -> ClusterId {
    let mut members: Vec<_> = members.collect();
    members.sort();
    let bytes: Vec<u8> = members.iter().flat_map(|member| member.0.to_be_bytes()).collect();
    ClusterId(number(&bytes))
}

/// The first eight bytes of the SHA-1 hash.
fn number(bytes: &[u8]) -> u64 {
    let hash = digest(&SHA1, bytes);
    hash.as_ref().iter().take(8).fold(0, |number, byte| (number << 8) | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_member::net::Url;

    /// Observed with etcd 3.4.23.
    #[test]
    fn ids_are_those_of_etcd() {
        let url: Url = "http://localhost:2380".parse().unwrap();
        let member = member_id(&[url], "etcd-cluster", None);
        assert_eq!(format!("{:x}", member.0), "8e9e05c52164694d");
        assert_eq!(format!("{:x}", cluster_id([member].into_iter()).0), "cdf818194e3a8c32");
    }
}
