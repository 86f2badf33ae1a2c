//! The application whose data is recorded. It compiles with the releases and with today's code.

use super::api::set_date;
use super::keys::{BY_MOMENT, Visitor, visit_tables};
use quorate_runtime::{
    Descending, Index, Instance, InstanceBuilder, Key, Migration, Placement, Policy, Schema,
    Serving, State, StateMachine, Table, Timer,
};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub(crate) const CUSTOMERS: Table<String, Customer> = Table::new("customers");
pub(crate) const BY_EMAIL: Index<String, Customer, String> =
    CUSTOMERS.unique_index("by-email", |customer| customer.email.clone());
pub(crate) const BY_TAG: Index<String, Customer, String> =
    CUSTOMERS.multi_index("by-tag", |customer| customer.tags.clone());
pub(crate) const ORDERS: Table<u64, Order> = Table::new("orders");
pub(crate) const BY_CUSTOMER: Index<u64, Order, String> =
    ORDERS.index("by-customer", |order| order.customer.clone());
pub(crate) const REFUNDS: Index<u64, Order, Descending<i64>> =
    ORDERS.partial_index("refunds", |order| (order.cents < 0).then_some(Descending(order.cents)));
const EXPIRY: Timer<u64> = Timer::new("expiry");

/// The seconds from 1970 to a deadline in 2100.
pub(crate) const DISTANT: u64 = 4_102_444_800;
pub(crate) const SHARDS: i32 = 6;
const SECRET: &str = "60e2de5bebf37c6a8a621bd7b56110bbf2ac79bc1d641764df499779f9dc15ed";

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Customer {
    pub(crate) email: String,
    pub(crate) tags: Vec<String>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) customer: String,
    pub(crate) cents: i64,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Command {
    FillKeyTables,
    Register(String, Customer),
    Unregister(String),
    /// Answers with the order's id.
    Place(Order),
    Cancel(u64),
    ExpireAt(u64, SystemTime),
    /// Answers with the seconds from 1970 to an order's deadline.
    Deadline(u64),
}

pub(crate) struct Shop;

impl StateMachine for Shop {
    const NAME: &'static str = "shop";
    const VERSION: u32 = 2;
    type Command = Command;
    type Response = u64;
    type Rejection = String;
    type Value = String;

    fn schema(schema: &mut Schema<Self>) {
        // It has run while there were no customers. A second run would show.
        let migration = Migration::new("forget-all", CUSTOMERS, |state, name, _| {
            state.table(CUSTOMERS).delete(&name);
        });
        schema.index(BY_EMAIL).index(BY_TAG).index(BY_CUSTOMER).index_in(2.., REFUNDS);
        schema.index(BY_MOMENT);
        schema.cascade(CUSTOMERS, BY_CUSTOMER).timer(EXPIRY, Command::Cancel);
        schema.migration(2, migration);
    }

    fn apply(&self, state: &mut State<'_, String>, command: Command) -> Result<u64, String> {
        match command {
            Command::FillKeyTables => visit_tables(state),
            Command::Register(name, customer) => {
                state.table(CUSTOMERS).insert(&name, &customer);
                state.put("newest", &name);
            }
            Command::Unregister(name) => state.table(CUSTOMERS).delete(&name),
            Command::Place(order) => {
                let id = state.table(ORDERS).next_id();
                state.table(ORDERS).insert(&id, &order);
                return Ok(id);
            }
            Command::Cancel(id) => state.table(ORDERS).delete(&id),
            Command::ExpireAt(id, deadline) => set_date(state, EXPIRY, id, deadline),
            Command::Deadline(id) => {
                let deadline = state.timer(EXPIRY).get(&id).ok_or("no deadline")?;
                return Ok(deadline.duration_since(UNIX_EPOCH).unwrap().as_secs());
            }
        }
        Ok(0)
    }
}

impl Visitor for State<'_, String> {
    fn visit<K: Key>(&mut self, table: Table<K, usize>, keys: Vec<K>) {
        for (position, key) in keys.iter().enumerate() {
            self.table(table).insert(key, &position);
        }
    }
}

pub(crate) fn customer(name: &str, tags: &[&str]) -> Customer {
    let tags = tags.iter().map(ToString::to_string).collect();
    Customer { email: format!("{name}@example.com"), tags }
}

pub(crate) fn order(customer: &str, cents: i64) -> Order {
    Order { customer: customer.to_owned(), cents }
}

pub(crate) async fn execute(instance: &Instance, command: Command) -> u64 {
    let shop = instance.machine::<Shop>().unwrap();
    shop.execute_once(shop.request_id(), command).await.unwrap().unwrap()
}

/// What the recorded instances have chosen themselves: the file `facts.json`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Facts {
    pub(crate) cluster_id: u64,
    pub(crate) names: Vec<String>,
    /// The epoch of each shard's last grant.
    pub(crate) epochs: Vec<u64>,
}

/// An instance that is a cluster of its own, and does not encrypt.
pub(crate) fn lone(dir: &Path) -> InstanceBuilder {
    Instance::builder(dir.join("0")).machine(Shop).lease(Duration::from_secs(5))
}

/// An instance of a cluster that encrypts. The first three addresses are the seeds.
pub(crate) fn clustered(dir: &Path, addresses: &[String], number: usize) -> InstanceBuilder {
    lone(dir)
        .data_dir(dir.join(number.to_string()))
        .address(&addresses[number])
        .seeds(addresses.iter().take(3))
        .secret(SECRET.parse().unwrap())
        .encryption(quorate_runtime::EncryptionKey::from([7; 32]))
}

/// An instance's part in a placement of items, and in one of rows.
pub(crate) struct Placements {
    pub(crate) shards: Placement<i32, String>,
    pub(crate) orders: Placement<u64, Order>,
    _serving: [Serving; 2],
}

impl Placements {
    pub(crate) async fn serve(instance: &Instance) -> Self {
        let shards = instance.placement("shards", Policy::new()).await.unwrap();
        let rows = instance.machine::<Shop>().unwrap().table(ORDERS);
        let orders = instance.place_rows("orders", rows, Policy::new()).await.unwrap();
        let serving_shards = shards.serve(|assignment| async move {
            let grant = assignment.acquire().await;
            Ok(grant.set_status(grant.epoch()).await?)
        });
        let serving_orders = orders.serve(|assignment| async move {
            assignment.acquire().await;
            Ok(())
        });
        Self { shards, orders, _serving: [serving_shards, serving_orders] }
    }
}
