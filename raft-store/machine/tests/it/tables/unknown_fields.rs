//! A release meets rows and commands with fields that it does not know.

use super::releases::{Parts, app};
use quorate_codec::UnknownFields;
use quorate_machine::testing::Harness;
use quorate_machine::{
    Error, Machines, Migration, Schema, State, StateMachine, Table, TableMachine,
};
use quorate_seams::{Random, Seams, SeededRandom};
use quorate_store::{MemoryStore, SharedStore};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap};
use std::marker::PhantomData;
use std::time::Duration;

#[derive(Serialize, Deserialize)]
struct User {
    logins: u8,
}

fn users<V>() -> Table<u8, V> {
    Table::new("users")
}

/// A later release, whose users have more fields. The first user is banned.
struct Bans;

impl Parts for Bans {
    fn apply(state: &mut State<'_>, _: u8) {
        let banned = json!({ "logins": 0, "is_banned": true, "fax": 1 });
        state.table(users()).insert(&1, &banned);
        state.table(users()).insert(&2, &json!({ "logins": 0, "is_banned": null, "fax": 1 }));
        state.table(Table::map()).insert("ada", &banned);
    }
}

/// Writes a user, each time in another way.
struct Logins<const VERSION: u32>;

impl<const VERSION: u32> Parts for Logins<VERSION> {
    const VERSION: u32 = VERSION;

    fn schema<M: StateMachine<Value = ()>>(schema: &mut Schema<M>) {
        schema.removed_fields(users::<User>(), ["fax"]);
        schema.removed_fields(Table::<String, User>::map(), ["fax"]);
        if VERSION == 2 {
            let rewrite =
                |state: &mut State<'_>, id, user| state.table(users::<User>()).insert(&id, &user);
            schema.migration(2, Migration::new("rewrite", users(), rewrite));
        }
    }

    fn apply(state: &mut State<'_>, way: u8) {
        let users = state.table(users::<User>());
        let user = User { logins: 1 };
        match way {
            0 => users.insert(&1, &user),
            1 => users.insert(&1, &users.remove(&1).unwrap()),
            2 => users.insert(&3, &users.remove(&1).unwrap()),
            3 => users.iter().for_each(|(id, user)| {
                users.delete(&id);
                users.insert(&(id + 10), &user);
            }),
            4 => state.table(Table::map()).insert("ada", &user),
            5 => users.insert(&2, &user),
            _ => drop(users.remove(&1)),
        }
    }
}

fn after_bans<const VERSION: u32>() -> Harness<super::releases::App<Logins<VERSION>>> {
    let mut later = Harness::new(app::<Bans>());
    later.execute(0).unwrap().unwrap();
    later.upgrade(app())
}

#[test]
fn a_write_that_would_drop_a_field_is_refused_with_its_name() {
    let mut earlier = after_bans::<1>();
    for way in 0..5 {
        let refusal = earlier.execute(way).unwrap_err();
        assert!(
            refusal.is_transient() && refusal.to_string().contains("`is_banned`"),
            "{way}: {refusal}"
        );
    }
    for harmless in [5, 6] {
        earlier.execute(harmless).unwrap().unwrap();
    }
    assert_eq!(earlier.upgrade(app::<Bans>()).rows(users()), [(2, json!({ "logins": 1 }))]);
}

#[test]
fn a_migration_may_drop_fields() {
    let mut migrating = after_bans::<2>();
    migrating.activate(2);
    migrating.settle().unwrap();
    assert_eq!(migrating.upgrade(app::<Logins<2>>()).execute(0).unwrap(), Ok(()));
}

/// Its commands have the type `C`, and may have had a field `note`.
struct Setter<C>(PhantomData<fn(C)>);

impl<C: Serialize + DeserializeOwned + Send + 'static> TableMachine for Setter<C> {
    const NAME: &'static str = "setter";
    type Command = C;
    type Response = ();
    type Rejection = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.removed_command_fields(["note"]);
    }

    fn apply(&self, _: &mut State<'_>, _: C) -> Result<(), ()> {
        Ok(())
    }
}

#[tokio::test]
async fn a_leader_refuses_a_command_with_a_field_that_it_does_not_know() {
    #[derive(Serialize, Deserialize)]
    enum Earlier {
        Set {
            #[serde(alias = "amount")]
            balance: u64,
        },
    }

    let store: SharedStore = MemoryStore::new(Seams::system().clock);
    let [mut earlier, mut later] = [(); 2].map(|()| Machines::default());
    earlier.add(Setter::<Earlier>(PhantomData));
    later.add(Setter::<Value>(PhantomData));
    let leader = earlier.in_memory(store.clone()).await.unwrap();
    let client = later.client::<Setter<Value>>(store, leader, &Seams::system()).unwrap();
    let client = client.activation_timeout(Duration::ZERO);
    let harmless = json!({ "Set": { "amount": 1, "only_if": null, "note": "a" } });
    assert_eq!(client.execute(harmless).await.unwrap(), Ok(()));
    let refusal =
        client.execute(json!({ "Set": { "balance": 1, "only_if": 0 } })).await.unwrap_err();
    assert!(refusal.is_transient() && refusal.to_string().contains("`Set.only_if`"), "{refusal}");
}

/// A row with every kind of part. `X` is what each item has beside its counter.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Row<X> {
    #[serde(flatten)]
    top: Item<X>,
    nested: Item<X>,
    optional: Option<Item<X>>,
    tuple: (u8, Item<X>),
    sorted: BTreeMap<String, Item<X>>,
    hashed: HashMap<String, Item<X>>,
    list: Vec<Item<X>>,
    plain: Option<Result<Item<X>, Item<X>>>,
    internal: Option<Internal<X>>,
    adjacent: Option<Adjacent<X>>,
    untagged: Option<Untagged<X>>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Item<X> {
    attempts: u8,
    #[serde(flatten)]
    extra: X,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Internal<X> {
    A(Item<X>),
    B(Item<X>),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", content = "item")]
enum Adjacent<X> {
    A(Item<X>),
    B(Item<X>),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged<X> {
    A { a: Item<X> },
    B { b: Item<X> },
}

trait Extra: Clone + Default + Serialize + DeserializeOwned + Send + Sync + 'static {
    fn of(_token: Option<u8>) -> Self {
        Self::default()
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Nothing {}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Token {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    token: Option<u8>,
}

impl Extra for Nothing {}
impl Extra for UnknownFields {}
impl Extra for Token {
    fn of(token: Option<u8>) -> Self {
        Self { token }
    }
}

/// The part to change, a choice, and the token of a new item.
type Edit = (u8, bool, Option<u8>);

fn edit<X: Extra>(row: &mut Row<X>, (part, choice, token): Edit) {
    let item = Item { attempts: 0, extra: X::of(token) };
    let name = choice.to_string();
    match part {
        0 => row.top = item,
        1 => row.nested = item,
        2 => row.optional = choice.then_some(item),
        3 => row.tuple.1 = item,
        4 => row.sorted.extend([(name, item)]),
        5 => row.hashed.extend([(name, item)]),
        6 => row.list.push(item),
        7 => row.list.iter_mut().for_each(|item| item.attempts += 1),
        8 => row.list.reverse(),
        9 => drop(row.list.drain(..row.list.len().min(1))),
        10 => row.plain = Some(if choice { Ok(item) } else { Err(item) }),
        11 => row.internal = Some(if choice { Internal::A(item) } else { Internal::B(item) }),
        12 => row.adjacent = Some(if choice { Adjacent::A(item) } else { Adjacent::B(item) }),
        _ => {
            row.untagged =
                Some(if choice { Untagged::A { a: item } } else { Untagged::B { b: item } });
        }
    }
}

struct Editor<X>(PhantomData<fn(X)>);

impl<X: Extra> TableMachine for Editor<X> {
    const NAME: &'static str = "editor";
    type Command = Edit;
    type Response = ();
    type Rejection = ();

    fn apply(&self, state: &mut State<'_>, command: Edit) -> Result<(), ()> {
        let rows = state.table(users::<Row<X>>());
        let mut row = rows.get(&0).unwrap_or_default();
        edit(&mut row, command);
        rows.insert(&0, &row);
        Ok(())
    }
}

/// Lets an earlier and a later release write in turn. Returns how many commands of the earlier one were applied and refused.
fn alternate<X: Extra>(seed: u64) -> (u32, u32) {
    let random = SeededRandom::new(seed);
    let below = |limit: u64| u8::try_from(random.next_u64() % limit).unwrap();
    let mut later = Harness::new(Editor::<Token>(PhantomData));
    let mut model = Row::<Token>::default();
    let mut applied = 0;
    let mut refused = 0;
    // Each seed keeps to a few parts, so that their tokens come and go.
    let parts = [below(14), below(14), 6 + below(4)];
    for _ in 0..30 {
        let is_earlier = below(2) == 0;
        let token = (!is_earlier && below(2) == 0).then(|| below(200));
        let command = (parts[usize::from(below(3))], below(2) == 0, token);
        let outcome;
        if is_earlier {
            let mut earlier = later.upgrade(Editor::<X>(PhantomData));
            outcome = earlier.execute(command);
            later = earlier.upgrade(Editor(PhantomData));
        } else {
            outcome = later.execute(command);
        }
        match outcome {
            Ok(_) => {
                applied += u32::from(is_earlier);
                edit(&mut model, command);
            }
            Err(Error::NotReady { reason, .. }) if is_earlier && reason.contains("token`") => {
                refused += 1;
            }
            Err(error) => panic!("seed {seed}: {error}"),
        }
        assert_eq!(later.row(users::<Row<Token>>(), &0).unwrap_or_default(), model, "seed {seed}");
    }
    (applied, refused)
}

#[test]
fn two_releases_that_write_in_turn_read_each_row_right_or_are_refused() {
    let sum = |(a, b), (c, d)| (a + c, b + d);
    let (applied, refused) = (0..40).map(alternate::<Nothing>).fold((0, 0), sum);
    assert!(applied > 100 && refused > 100, "{applied} and {refused}");
    let (applied, refused) = (0..40).map(alternate::<UnknownFields>).fold((0, 0), sum);
    assert!(applied > 400 && refused == 0, "{applied} and {refused}");
}
