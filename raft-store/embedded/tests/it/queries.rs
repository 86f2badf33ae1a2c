//! How many requests a query takes on an instance that is no member. All times are simulated.

use crate::world::{Cluster, simulate};
use quorate_machine::{Client, Index, Machines, Schema, State, StateMachine, Table};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// The tenant and the text of each order.
const ORDERS: Table<u64, (u32, String)> = Table::new("orders");
const BY_TENANT: Index<u64, (u32, String), u32> = ORDERS.index("tenant", |order| order.0);

struct Shop;

impl StateMachine for Shop {
    const NAME: &'static str = "shop";
    /// The first order, how many there are, and the length of their texts.
    type Command = (u64, u64, usize);
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.index(BY_TENANT);
    }

    fn apply(&self, state: &mut State<'_>, command: Self::Command) -> Result<(), ()> {
        let (first, count, length) = command;
        for order in first..first + count {
            state.table(ORDERS).insert(&order, &(7, "x".repeat(length)));
        }
        Ok(())
    }
}

/// A client on an instance that is no member.
async fn shop(cluster: &Arc<Cluster>) -> Client<Shop> {
    let (store, leader) = cluster.connect().await;
    let mut machines = Machines::default();
    machines.set_clock(cluster.seams.clock.clone());
    machines.add(Shop);
    let proposer = machines.in_memory(Arc::new(cluster.member(leader))).await.unwrap();
    let shop = machines.client(store, proposer, &cluster.seams).unwrap();
    shop.wait_for_schema().await.unwrap();
    shop
}

fn keys<V>(rows: Vec<(u64, V)>) -> Vec<u64> {
    rows.into_iter().map(|(key, _)| key).collect()
}

#[test]
fn a_query_is_one_request() {
    simulate(1, async |cluster| {
        let shop = shop(cluster).await;
        shop.execute((0, 1500, 1)).await.unwrap().unwrap();
        let orders = || shop.index(BY_TENANT).get_all(&7);
        cluster.calls.take_count();

        assert_eq!(orders().first().await.unwrap().unwrap().0, 0);
        assert_eq!(cluster.calls.take_count(), 1);
        let page = orders().limit(500).await.unwrap();
        assert_eq!(keys(page.rows), Vec::from_iter(0..500));
        assert_eq!(cluster.calls.take_count(), 1);
        let rest = orders().after(page.next).await.unwrap();
        assert_eq!((keys(rest.rows), rest.next), (Vec::from_iter(500..1500), None));
        assert_eq!(cluster.calls.take_count(), 1);
        assert_eq!(keys(orders().rev().await.unwrap().rows), Vec::from_iter((0..1500).rev()));
        assert_eq!(cluster.calls.take_count(), 1);
        assert_eq!(orders().count().await.unwrap(), 1500);
        assert_eq!(cluster.calls.take_count(), 1);
        assert_eq!(keys(shop.table(ORDERS).range(..).await.unwrap().rows), Vec::from_iter(0..1500));
        assert_eq!(cluster.calls.take_count(), 1);
    });
}

#[test]
fn a_large_answer_comes_in_parts() {
    simulate(2, async |cluster| {
        let shop = shop(cluster).await;
        for first in (0..150).step_by(30) {
            shop.execute((first, 30, 40_000)).await.unwrap().unwrap();
        }
        cluster.calls.take_count();
        for query in [shop.index(BY_TENANT).all(), shop.table(ORDERS).range(..)] {
            assert_eq!(keys(query.await.unwrap().rows), Vec::from_iter(0..150));
            assert_eq!(cluster.calls.take_count(), 2);
        }
    });
}

#[test]
fn only_the_queries_that_ask_for_it_rely_on_the_leaders_lease() {
    simulate(4, async |cluster| {
        let shop = shop(cluster).await;
        shop.execute((0, 1, 1)).await.unwrap().unwrap();
        let heartbeats = async |client: &Client<Shop>| {
            cluster.heartbeats.store(0, Relaxed);
            for _ in 0..50 {
                client.table(ORDERS).get(&0).await.unwrap().unwrap();
                client.index(BY_TENANT).get(&7).await.unwrap().unwrap();
            }
            cluster.heartbeats.load(Relaxed)
        };
        assert!(heartbeats(&shop.under_leader_lease()).await < 15);
        assert!(heartbeats(&shop).await >= 100);
    });
}
