//! Tables that clients write without commands.

use crate::doubles::{memory, start};
use quorate_machine::{Error, Fence, Index, OpenTables, Table};
use quorate_store::Txn;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

const EMAILS: Table<u64, String> = Table::new("emails");
const BY_EMAIL: Index<u64, String, String> = EMAILS.unique_index("email", String::clone);
const POSTS: Table<String, u64> = Table::new("posts");
const BY_AUTHOR: Index<String, u64, u64> = POSTS.index("author", |author| *author);

const FORUM: OpenTables = OpenTables::new(|schema| {
    schema.open(EMAILS).open(POSTS).index(BY_EMAIL).index(BY_AUTHOR).cascade(EMAILS, BY_AUTHOR)
});

#[tokio::test]
async fn writes_keep_indexes_and_cascades() {
    let forum = start(&memory(), FORUM).await;
    let emails = forum.table(EMAILS);
    let ada = "ada@example.com".to_owned();
    emails.insert(&1, &ada).await.unwrap();
    forum.table(POSTS).insert("hello", &1).await.unwrap();
    assert!(matches!(emails.insert(&2, &ada).await, Err(Error::Duplicate { .. })));
    assert_eq!(forum.index(BY_EMAIL).all().await.unwrap().rows, [(1, ada)]);

    assert!(emails.remove(&1).await.unwrap());
    assert!(!emails.remove(&1).await.unwrap());
    assert_eq!(forum.index(BY_EMAIL).all().count().await.unwrap(), 0);
    assert_eq!(forum.table(POSTS).get("hello").await.unwrap(), None);
}

#[tokio::test]
async fn a_swap_needs_an_equal_row_and_not_equal_bytes() {
    const MAPS: Table<(), HashMap<u32, u32>> = Table::new("maps");
    let client = start(&memory(), OpenTables::new(|schema| schema.open(MAPS))).await;
    let maps = client.table(MAPS);
    let map = |value| (0..50).map(|key| (key, value)).collect::<HashMap<_, _>>();
    for (expected, new, is_swapped) in [
        (Some(1), Some(2), false),
        (None, Some(1), true),
        (None, Some(2), false),
        (Some(2), None, false),
        (Some(1), Some(2), true),
        (Some(2), None, true),
    ] {
        let before = maps.get(&()).await.unwrap();
        let new = new.map(map);
        let swapped = maps.compare_and_swap(&(), expected.map(map).as_ref(), new.as_ref()).await;
        assert_eq!(swapped.unwrap(), is_swapped);
        assert_eq!(maps.get(&()).await.unwrap(), if is_swapped { new } else { before });
    }
}

#[tokio::test]
async fn a_write_needs_an_open_table_and_its_fence() {
    let store = memory();
    let forum = start(&store, FORUM).await;
    let closed = forum.table(Table::<u64, u64>::new("balances"));
    assert!(matches!(closed.insert(&1, &1).await, Err(Error::Refused { .. })));

    store.txn(Txn::put("owner", "a")).await.unwrap();
    let posts = forum.fenced(Fence::new("owner", "a")).table(POSTS);
    posts.insert("first", &1).await.unwrap();
    store.txn(Txn::put("owner", "b")).await.unwrap();
    assert!(matches!(posts.remove("first").await, Err(Error::Fenced { .. })));
    assert_eq!(posts.get("first").await.unwrap(), Some(1));
}

#[tokio::test]
async fn an_earlier_leader_keeps_new_fields_and_its_closed_tables() {
    #[derive(Serialize, Deserialize)]
    struct Old {
        name: String,
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct New {
        name: String,
        banned: bool,
    }
    const OLD: Table<u64, Old> = Table::new("users");
    const NEW: Table<u64, New> = Table::new("users");

    let store = memory();
    let mut old = quorate_machine::Machines::default();
    old.add(OpenTables::new(|schema| schema.open(OLD)));
    let leader = old.in_memory(store.clone()).await.unwrap();
    let mut new = quorate_machine::Machines::default();
    new.add(OpenTables::new(|schema| schema.open(NEW).open(POSTS)));
    let client = new.client::<OpenTables>(store, leader, &quorate_seams::Seams::system()).unwrap();
    let client = client.activation_timeout(std::time::Duration::ZERO);

    let user = New { name: "mallory".to_owned(), banned: true };
    client.table(NEW).insert(&1, &user).await.unwrap();
    assert_eq!(client.table(NEW).get(&1).await.unwrap(), Some(user));
    assert!(matches!(client.table(POSTS).insert("a", &1).await, Err(Error::NotReady { .. })));
}

#[tokio::test]
async fn an_earlier_release_drops_no_new_field_whoever_leads() {
    #[derive(PartialEq, Serialize, Deserialize)]
    struct Old {
        logins: u32,
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct New {
        logins: u32,
        banned: bool,
    }
    const OLD: Table<u64, Old> = Table::new("users");
    const NEW: Table<u64, New> = Table::new("users");

    let store = memory();
    let mut machines = [(); 2].map(|()| quorate_machine::Machines::default());
    machines[0].add(OpenTables::new(|schema| schema.open(OLD)));
    machines[1].add(OpenTables::new(|schema| schema.open(NEW)));
    for leading in &machines {
        let leader = leading.in_memory(store.clone()).await.unwrap();
        let [old, new] = machines.each_ref().map(|own| {
            let client = own.client::<OpenTables>(
                store.clone(),
                leader.clone(),
                &quorate_seams::Seams::system(),
            );
            client.unwrap().activation_timeout(std::time::Duration::ZERO)
        });
        let old = old.table(OLD);
        let new = new.table(NEW);
        new.insert(&1, &New { logins: 1, banned: true }).await.unwrap();
        let swapped =
            old.compare_and_swap(&1, Some(&Old { logins: 1 }), Some(&Old { logins: 2 })).await;
        for refusal in [swapped.unwrap_err(), old.insert(&1, &Old { logins: 2 }).await.unwrap_err()]
        {
            assert!(
                refusal.is_transient() && refusal.to_string().contains("`banned`"),
                "{refusal}"
            );
        }
        assert_eq!(new.get(&1).await.unwrap(), Some(New { logins: 1, banned: true }));
        assert!(old.remove(&1).await.unwrap());
    }
}
