//! A machine whose commands write any rows of two tables.

use crate::bank::only;
use crate::cluster::Cluster;
use quorate_machine::{Client, Schema, State, StateMachine, Table};
use quorate_seams::Seams;
use quorate_store::{MemoryStore, SharedStore};
use serde::{Deserialize, Serialize};

/// The article of each order.
pub(crate) const ORDERS: Table<u32, String> = Table::new("orders");
/// The number in stock, by article.
pub(crate) const STOCK: Table<String, u32> = Table::new("stock");

pub(crate) struct Shop;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Write {
    Order(u32, String),
    Cancel(u32),
    Stock(String, u32),
    /// Stores an order of another type.
    Garble(u32),
}

impl StateMachine for Shop {
    const NAME: &'static str = "shop";
    type Command = Vec<Write>;
    /// The articles that are ordered afterwards, if the command is empty.
    type Response = Vec<String>;
    type Rejection = String;
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.reconciler(ORDERS);
    }

    fn apply(&self, state: &mut State<'_>, writes: Vec<Write>) -> Result<Vec<String>, String> {
        let orders = state.table(ORDERS);
        if writes.is_empty() {
            return Ok(orders.range(..).map(|(_, article)| article).collect());
        }
        for write in writes {
            match write {
                Write::Order(id, article) => orders.insert(&id, &article),
                Write::Cancel(id) => orders.delete(&id),
                Write::Stock(article, count) => state.table(STOCK).insert(&article, &count),
                Write::Garble(id) => {
                    state.table(Table::<u32, bool>::new("orders")).insert(&id, &true);
                }
            }
        }
        Ok(Vec::new())
    }
}

pub(crate) fn order(id: u32, article: &str) -> Write {
    Write::Order(id, article.to_owned())
}

pub(crate) fn stock(article: &str, count: u32) -> Write {
    Write::Stock(article.to_owned(), count)
}

pub(crate) async fn write(shop: &Client<Shop>, writes: impl IntoIterator<Item = Write>) {
    shop.execute_once(shop.request_id(), writes.into_iter().collect()).await.unwrap().unwrap();
}

pub(crate) async fn on_store(store: SharedStore) -> Client<Shop> {
    let machines = only(Shop);
    let proposer = machines.in_memory(store.clone()).await.unwrap();
    machines.client(store, proposer, &Seams::system()).unwrap()
}

pub(crate) async fn in_memory() -> Client<Shop> {
    on_store(MemoryStore::new(Seams::system().clock)).await
}

/// Runs a test in memory, and on a member.
pub(crate) async fn on_both(test: impl AsyncFn(Client<Shop>, SharedStore)) {
    let store = MemoryStore::new(Seams::system().clock);
    test(on_store(store.clone()).await, store).await;
    let cluster = Cluster::start(&[&only(Shop)]).await;
    test(cluster.client(0), cluster.member(0).store()).await;
}
