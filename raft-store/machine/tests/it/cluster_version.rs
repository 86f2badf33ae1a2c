//! What cluster version 7 waits for.

use crate::bank::only;
use crate::cluster::{Cluster, RunsOn, TIMEOUT};
use quorate_machine::{Error, Machines, OpenTables, Table, check_versions};
use quorate_store::{Store, Txn};
use quorate_test_support::eventually;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// As an instance of release 0.5 announces itself.
const OLD_INSTANCE: &str = "/quorate/instance-versions/old/1";
const USERS: Table<u8, User> = Table::new("users");
const ANY_USERS: Table<u8, Value> = Table::new("users");

#[derive(Serialize, Deserialize)]
struct User {
    name: String,
}

fn upgrade_of_the_old_instance() -> Txn {
    Txn::put(OLD_INSTANCE, r#"{"open-tables":1,"Quorate 0.6 or later":7}"#)
}

async fn beside_an_old_instance(machines: &Machines) -> Cluster {
    let mut cluster = Cluster::new(RunsOn::Leader, 1);
    cluster.launch(0, machines).await;
    cluster.member(0).wait_ready(TIMEOUT).await.unwrap();
    cluster.member(0).txn(Txn::put(OLD_INSTANCE, r#"{"open-tables":1}"#)).await.unwrap();
    cluster.publish(0).await.unwrap();
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn it_waits_for_an_instance_of_release_0_5_and_then_refuses_that_release() {
    let cluster = beside_an_old_instance(&only(OpenTables::new(|schema| {
        schema.open(USERS).reconciler(USERS)
    })))
    .await;
    let users = cluster.client::<OpenTables>(0).table(USERS);
    users.insert(&1, &User { name: "ada".into() }).await.unwrap();
    assert!(users.remove(&1).await.unwrap());
    assert_eq!(cluster.member(0).core().cluster_version(), 6);
    for records in [
        "/quorate/machines/open-tables/requests/sessions/",
        "/quorate/machines/open-tables/removed/",
    ] {
        assert_eq!(cluster.count(records).await, 0);
    }
    let store = cluster.member(0).store();
    let old = BTreeMap::from([("open-tables".to_owned(), 1)]);
    check_versions(&store, &old).await.unwrap();

    store.txn(upgrade_of_the_old_instance()).await.unwrap();
    cluster.reaches_version_7().await;
    let refusal = check_versions(&store, &old).await.unwrap_err();
    assert!(
        matches!(&refusal, Error::Unsupported { machine, .. } if machine.contains("0.6")),
        "{refusal}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn it_waits_until_the_fields_that_rows_have_lost_are_declared() {
    let mut cluster =
        beside_an_old_instance(&only(OpenTables::new(|schema| schema.open(ANY_USERS)))).await;
    let users = cluster.client::<OpenTables>(0).table(ANY_USERS);
    users.insert(&1, &json!({ "name": "ada", "fax": 1, "telex": null })).await.unwrap();
    drop(users);

    let undeclared = only(OpenTables::new(|schema| schema.open(USERS)));
    cluster.restart(0, &undeclared).await.unwrap();
    cluster.member(0).txn(upgrade_of_the_old_instance()).await.unwrap();
    eventually("the field is named", async || {
        undeclared.dropped_fields() == ["open-tables/users: fax"]
    })
    .await;
    assert_eq!(cluster.member(0).core().cluster_version(), 6);

    let declared =
        only(OpenTables::new(|schema| schema.open(USERS).removed_fields(USERS, ["fax"])));
    cluster.restart(0, &declared).await.unwrap();
    cluster.reaches_version_7().await;
}
