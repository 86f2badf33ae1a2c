//! What owners report.

use crate::cluster::{Node, simulate};
use quorate_placement::{Error, Policy};

/// The instance, the role and the value of each status of item 0.
async fn statuses(node: &Node) -> Vec<(String, bool, u32)> {
    let statuses = node.shards.statuses(&0).await.unwrap();
    statuses.into_iter().map(|status| (status.instance, status.is_primary, status.value)).collect()
}

#[test]
fn a_status_ends_with_its_grant() {
    simulate(1, async |cluster| {
        cluster.policy = Policy::new().primary();
        let a = cluster.join("a").await;
        a.insert(1).await;
        cluster.until(|| a.primaries() == 1).await;
        let b = cluster.join("b").await;
        let first = a.shards.grant(&0).unwrap();
        first.set_status(1).await.unwrap();
        first.set_status(2).await.unwrap();
        a.shards.primary_grant(&0).unwrap().set_status(3).await.unwrap();
        assert!(matches!(first.set_status("x".repeat(70_000)).await, Err(Error::Invalid { .. })));
        assert_eq!(statuses(&b).await, [("a".to_owned(), false, 2), ("a".to_owned(), true, 3)]);

        a.shards.pin(&0, &["b"]).await.unwrap();
        cluster.until(|| b.owned() == 1).await;
        assert!(matches!(first.set_status(4).await, Err(Error::Fenced)));
        assert!(statuses(&a).await.is_empty(), "after a move");

        b.shards.grant(&0).unwrap().set_status(5).await.unwrap();
        assert_eq!(statuses(&a).await, [("b".to_owned(), false, 5)]);
        cluster.control.crash(b.host);
        cluster.until(|| a.owned() == 1).await;
        assert!(statuses(&a).await.is_empty(), "after a crash");
    });
}
