//! What `recorder/fill.rs` has written is all there, and goes on working.

use super::keys::{BY_MOMENT, Priority, Visitor, moments, visit_tables};
use super::recording::Recording;
use super::shop::{
    BY_CUSTOMER, BY_EMAIL, BY_TAG, CUSTOMERS, Command, DISTANT, Facts, ORDERS, Placements, REFUNDS,
    SHARDS, Shop, customer, execute, order,
};
use futures::future::{LocalBoxFuture, join_all};
use quorate_runtime::{ByEncoding, Client, Instance, Key, Page, Table, machine};
use quorate_test_support::eventually;

/// Checks everything through the last instance. Returns the placements of all.
pub(super) async fn check(instances: &[Instance], recording: &Recording) -> Vec<Placements> {
    let instance = instances.last().unwrap();
    let shop = instance.machine::<Shop>().unwrap();
    check_timers(instance, &shop).await;
    check_rows(instance, &shop).await;
    check_indexes(&shop).await;
    let has_equal_keys = recording.release == "0.4.0";
    let mut key_checks = KeyChecks { shop: &shop, has_equal_keys, checks: Vec::new() };
    visit_tables(&mut key_checks);
    join_all(key_checks.checks).await;
    let placements = join_all(instances.iter().map(Placements::serve)).await;
    check_items(placements.last().unwrap(), &recording.facts).await;
    check_commands(instance, &shop).await;
    placements
}

async fn check_timers(instance: &Instance, shop: &Client<Shop>) {
    let has_expired = async || shop.table(ORDERS).get(&4).await.is_ok_and(|row| row.is_none());
    eventually("the timer that is due", has_expired).await;
    assert_eq!(execute(instance, Command::Deadline(1)).await, DISTANT);
}

async fn check_rows(instance: &Instance, shop: &Client<Shop>) {
    assert_eq!(shop.version().await.unwrap(), 2);
    shop.wait_for_schema().await.unwrap();
    let ada = ("ada".to_owned(), customer("ada", &["new", "vip"]));
    let bob = ("bob".to_owned(), customer("bob", &["new"]));
    assert_eq!(shop.table(CUSTOMERS).all().await.unwrap().rows, [ada, bob]);
    let orders = [(1, order("ada", 100)), (2, order("bob", -20)), (3, order("ada", -3))];
    assert_eq!(shop.table(ORDERS).all().await.unwrap().rows, orders);
    assert_eq!(shop.get("newest").await.unwrap().unwrap(), "bob");
    assert_eq!(instance.map::<u64>("/limits/").get("ada").await.unwrap().unwrap().value, 100);
}

async fn check_indexes(shop: &Client<Shop>) {
    assert_eq!(keys(shop.index(BY_EMAIL).all().await), ["ada", "bob"]);
    assert_eq!(keys(shop.index(BY_EMAIL).get_all("bob@example.com").await), ["bob"]);
    assert_eq!(keys(shop.index(BY_TAG).all().await), ["ada", "bob", "ada"]);
    assert_eq!(keys(shop.index(BY_CUSTOMER).get_all("ada").await), [1, 3]);
    assert_eq!(keys(shop.index(REFUNDS).all().await), [3, 2]);
    let up_to_the_second = shop.index(BY_MOMENT).range(..=ByEncoding(moments()[1]));
    assert_eq!(keys(up_to_the_second.await), [Priority::High, Priority::Low].map(ByEncoding));
}

fn keys<K, V>(page: Result<Page<K, V>, machine::Error>) -> Vec<K> {
    page.unwrap().rows.into_iter().map(|(key, _)| key).collect()
}

struct KeyChecks<'a> {
    shop: &'a Client<Shop>,
    /// Whether equal keys with different bytes have a row each. Otherwise the last of them has replaced the others.
    has_equal_keys: bool,
    checks: Vec<LocalBoxFuture<'static, ()>>,
}

impl Visitor for KeyChecks<'_> {
    fn visit<K: Key>(&mut self, table: Table<K, usize>, keys: Vec<K>) {
        let name = table.name();
        let table = self.shop.table(table);
        let mut rows: Vec<_> = keys.into_iter().zip(0..).collect();
        if name == "caseless" && !self.has_equal_keys {
            rows[0].1 = rows.pop().unwrap().1;
        }
        self.checks.push(Box::pin(async move {
            assert_eq!(table.all().await.unwrap().rows, rows, "{name}");
            for (key, position) in rows {
                assert_eq!(table.get(&key).await.unwrap(), Some(position), "{name}: {key:?}");
            }
        }));
    }
}

async fn check_items(placements: &Placements, facts: &Facts) {
    let Placements { shards, orders, .. } = placements;
    assert_eq!(shards.keys().unwrap(), Vec::from_iter(0..SHARDS));
    for (key, former_epoch) in (0..SHARDS).zip(&facts.epochs) {
        assert_eq!(shards.get(&key).unwrap(), Some(format!("shard {key}")));
        eventually("a new owner's status", async || {
            let statuses = shards.statuses::<u64>(&key).await.unwrap();
            statuses.iter().any(|status| status.value > *former_epoch)
        })
        .await;
    }
    eventually("the rows as items", async || orders.keys().unwrap() == [1, 2, 3]).await;
    for key in 1..=3 {
        eventually("the owner of a row", async || orders.owner(&key)).await;
    }
}

/// The remembered answer, the sequence, the unique index and the cascade.
async fn check_commands(instance: &Instance, shop: &Client<Shop>) {
    let place = || Command::Place(order("bob", 5));
    assert_eq!(shop.execute_once(shop.idempotency_key("fifth"), place()).await.unwrap(), Ok(5));
    assert_eq!(execute(instance, place()).await, 6);

    let twin = Command::Register("eve".to_owned(), customer("ada", &[]));
    let error = shop.execute_once(shop.request_id(), twin).await.unwrap_err();
    assert!(matches!(error, machine::Error::Duplicate { .. }), "{error}");

    execute(instance, Command::Unregister("bob".to_owned())).await;
    assert_eq!(keys(shop.table(ORDERS).all().await), [1, 3]);
    assert_eq!(keys(shop.index(BY_TAG).all().await), ["ada", "ada"]);
}
