//! The address range that the cluster's members agree on through their shared store, if they run in
//! separate processes.
//!
//! A cluster whose members share a process needs no agreement: every caller gets the range of that
//! process.

use crate::{ClusterRange, renumber};
use quorate_resources::{Error, Objects};
use quorate_store::{Compare, Op, RangeRequest, SharedStore, Txn};
use quorate_types::Revision;

/// The key with the range. The value is the second octet for loopback addresses, and the first two
/// octets for private addresses.
const KEY: &str = "/quorate/network/range";
/// The key with the previous range, for as long as objects may still have addresses in it.
const FORMER_KEY: &str = "/quorate/network/former-range";

/// The agreement at the time of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AgreedRange {
    range: Option<ClusterRange>,
    revision: Revision,
}

impl AgreedRange {
    /// Reads the agreement.
    ///
    /// # Errors
    /// The store does not answer, or the key has an invalid value.
    pub async fn read(store: &SharedStore) -> Result<Self, quorate_store::Error> {
        let found = store.range(RangeRequest::key(KEY)).await?;
        let Some(kv) = found.kvs.first() else {
            return Ok(Self { range: None, revision: Revision::NONE });
        };
        Ok(Self { range: Some(parse(KEY, &kv.value)?), revision: kv.mod_revision })
    }

    /// The range of pods and Services; `None` if no member has proposed one.
    #[must_use]
    pub fn get(&self) -> Option<ClusterRange> {
        self.range
    }

    /// A condition that holds until the agreement changes.
    pub(crate) fn unchanged(&self) -> Compare {
        Compare::mod_revision(KEY, self.revision)
    }

    /// Proposes another range. Returns whether the proposal was accepted; it fails if the agreement
    /// has changed since the read.
    ///
    /// # Errors
    /// The store does not answer.
    pub async fn replace(
        &self,
        store: &SharedStore,
        range: ClusterRange,
    ) -> Result<bool, quorate_store::Error> {
        self.move_to(store, self.range, range).await
    }

    async fn move_to(
        &self,
        store: &SharedStore,
        former: Option<ClusterRange>,
        range: ClusterRange,
    ) -> Result<bool, quorate_store::Error> {
        let mut ops = vec![Op::put(KEY, text(range))];
        ops.extend(former.map(|former| Op::put(FORMER_KEY, text(former))));
        Ok(store.txn(Txn::ops(ops).when(self.unchanged())).await?.succeeded)
    }

    /// Moves pods and Services to another range of the same cluster: from loopback to private
    /// addresses, or back. Each address keeps its position within the range.
    ///
    /// # Errors
    /// As [`renumber`]; calling it again continues.
    pub async fn settle_on(objects: &Objects, range: ClusterRange) -> Result<(), Error> {
        loop {
            let agreed = Self::read(objects.store()).await?;
            agreed.settle(objects).await?;
            // Without an agreement, the cluster uses loopback addresses.
            let present = agreed.range.unwrap_or_else(|| range.loopback());
            if present == range {
                return Ok(());
            }
            // If another member was faster, the next iteration sees its agreement.
            agreed.move_to(objects.store(), Some(present), range).await?;
        }
    }

    /// Records the range of a cluster that needs no agreement, for clusters that are restored from
    /// its backup.
    ///
    /// # Errors
    /// The store does not answer.
    pub async fn note(
        &self,
        store: &SharedStore,
        range: ClusterRange,
    ) -> Result<(), quorate_store::Error> {
        // The private range that belongs to it is equivalent.
        if self.range.map(ClusterRange::loopback) != Some(range.loopback()) {
            store.txn(Txn::put(KEY, text(range))).await?;
        }
        Ok(())
    }

    /// Moves objects that still have addresses in the previous range, if there are any. A move that began after
    /// this agreement was read leads to another range, and is left to those who read the agreement later.
    ///
    /// # Errors
    /// As [`renumber`]; calling it again continues.
    pub async fn settle(&self, objects: &Objects) -> Result<(), Error> {
        let store = objects.store();
        let found = store.range(RangeRequest::key(FORMER_KEY)).await?;
        if let (Some(range), Some(kv)) = (self.range, found.kvs.first())
            && kv.mod_revision <= self.revision
        {
            renumber(objects, parse(FORMER_KEY, &kv.value)?, range).await?;
            let done =
                Txn::delete(FORMER_KEY).when(Compare::mod_revision(FORMER_KEY, kv.mod_revision));
            store.txn(done).await?;
        }
        Ok(())
    }
}

fn text(range: ClusterRange) -> String {
    let [net, octet, _, _] = range.node_subnet(0).octets();
    if range.is_loopback() { octet.to_string() } else { format!("{net}.{octet}") }
}

fn parse(key: &str, value: &[u8]) -> Result<ClusterRange, quorate_store::Error> {
    let text = std::str::from_utf8(value).unwrap_or_default();
    let full = if text.contains('.') { text.to_owned() } else { format!("127.{text}") };
    format!("{full}.0.0/16").parse().map_err(|_| {
        let reason =
            format!("invalid address range {text:?} in {key}: delete the key to get a new range");
        quorate_store::Error::Invalid { reason }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{in_memory, with_spec};
    use quorate_resources::{GroupKind, ObjectKey};
    use serde_json::{Value, json};

    #[tokio::test]
    async fn pods_and_services_move_to_private_addresses_and_back() {
        let objects = in_memory();
        let store = objects.store().clone();
        let node = with_spec("Node", "a", json!({ "podCIDR": "127.20.1.0/24" }));
        objects.create(node).await.unwrap();
        let subnet = async || {
            let node = objects.get(&GroupKind::new("", "Node"), &ObjectKey::cluster("a")).await;
            node.unwrap().pointer("/spec/podCIDR").and_then(Value::as_str).unwrap().to_owned()
        };
        let loopback = ClusterRange::new(20);
        AgreedRange::settle_on(&objects, loopback).await.unwrap();
        let unsaid = AgreedRange::read(&store).await.unwrap();
        assert_eq!((unsaid.get(), subnet().await), (None, "127.20.1.0/24".to_owned()));

        let private = loopback.private().next().unwrap();
        for _ in 0..2 {
            AgreedRange::settle_on(&objects, private).await.unwrap();
            assert_eq!(subnet().await, "10.20.1.0/24");
        }
        let agreed = AgreedRange::read(&store).await.unwrap();
        agreed.note(&store, loopback).await.unwrap();
        assert_eq!(AgreedRange::read(&store).await.unwrap().get(), Some(private), "it is the same");

        AgreedRange::settle_on(&objects, loopback).await.unwrap();
        assert_eq!(subnet().await, "127.20.1.0/24");
        assert_eq!(AgreedRange::read(&store).await.unwrap().get(), Some(loopback));
    }

    #[tokio::test]
    async fn a_member_with_an_outdated_agreement_does_not_end_a_later_move() {
        let objects = in_memory();
        let store = objects.store();
        let read = async || AgreedRange::read(store).await.unwrap();
        objects
            .create(with_spec("Node", "a", json!({ "podCIDR": "127.16.1.0/24" })))
            .await
            .unwrap();
        assert!(read().await.replace(store, ClusterRange::new(16)).await.unwrap());
        let outdated = read().await;
        assert!(outdated.replace(store, ClusterRange::new(22)).await.unwrap());

        outdated.settle(&objects).await.unwrap();
        read().await.settle(&objects).await.unwrap();
        let node = objects.get(&GroupKind::new("", "Node"), &ObjectKey::cluster("a")).await;
        assert_eq!(node.unwrap().pointer("/spec/podCIDR"), Some(&json!("127.22.1.0/24")));
    }

    #[test]
    fn a_range_is_stored_as_before_unless_it_is_new() {
        let private = ClusterRange::new(20).private();
        for (range, stored) in private.chain([ClusterRange::new(20)]).zip(["10.20", "172.20", "20"])
        {
            assert_eq!(text(range), stored);
            assert_eq!(parse(KEY, stored.as_bytes()).unwrap(), range);
        }
        for wrong in ["", "300", "11.20", "a", "\u{fffd}"] {
            assert!(parse(KEY, wrong.as_bytes()).unwrap_err().to_string().contains(KEY), "{wrong}");
        }
    }
}
