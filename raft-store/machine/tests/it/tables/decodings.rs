//! How often a command decodes a row.

use quorate_machine::testing::Harness;
use quorate_machine::{Index, Schema, State, StateMachine, Table};
use serde::{Deserialize, Deserializer, Serialize};
use std::cell::Cell;

thread_local! {
    static DECODED: Cell<usize> = const { Cell::new(0) };
}

#[derive(Serialize, Deserialize)]
struct Deployment {
    #[serde(deserialize_with = "counted")]
    fields: [u8; 5],
}

fn counted<'de, D: Deserializer<'de>>(from: D) -> Result<[u8; 5], D::Error> {
    DECODED.set(DECODED.get() + 1);
    Deserialize::deserialize(from)
}

const DEPLOYMENTS: Table<u8, Deployment> = Table::new("deployments");
const INDEXES: [Index<u8, Deployment, u8>; 5] = [
    DEPLOYMENTS.index("tenant", |it| it.fields[0]),
    DEPLOYMENTS.index("region", |it| it.fields[1]),
    DEPLOYMENTS.index("phase", |it| it.fields[2]),
    DEPLOYMENTS.index("image", |it| it.fields[3]),
    DEPLOYMENTS.index("owner", |it| it.fields[4]),
];

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Command {
    Insert {
        key: u8,
        fields: u8,
    },
    /// Counts all rows, and those that have this owner.
    Count {
        owner: u8,
    },
}

/// Has the last `N` indexes.
struct Deployments<const N: usize>;

impl<const N: usize> StateMachine for Deployments<N> {
    const NAME: &'static str = "deployments";
    type Command = Command;
    type Response = Vec<usize>;
    type Rejection = ();
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        for index in &INDEXES[5 - N..] {
            schema.index(*index);
        }
    }

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<Vec<usize>, ()> {
        let table = state.table(DEPLOYMENTS);
        match command {
            Command::Insert { key, fields } => {
                table.insert(&key, &Deployment { fields: [fields; 5] });
                Ok(Vec::new())
            }
            Command::Count { owner } => {
                Ok(vec![table.iter().count(), state.index(INDEXES[4]).get_all(&owner).count()])
            }
        }
    }
}

fn decodings_of_a_replacement<const N: usize>() -> usize {
    let mut harness = Harness::new(Deployments::<N>);
    harness.execute(Command::Insert { key: 1, fields: 1 }).unwrap().unwrap();
    DECODED.set(0);
    harness.execute(Command::Insert { key: 1, fields: 2 }).unwrap().unwrap();
    DECODED.get()
}

#[test]
fn a_write_decodes_the_old_and_the_new_row_once_for_all_indexes() {
    assert_eq!(decodings_of_a_replacement::<5>(), decodings_of_a_replacement::<1>());
}

#[test]
fn a_count_decodes_nothing() {
    let mut harness = Harness::new(Deployments::<5>);
    for key in 0..10 {
        harness.execute(Command::Insert { key, fields: key % 2 }).unwrap().unwrap();
    }
    DECODED.set(0);
    assert_eq!(harness.execute(Command::Count { owner: 1 }).unwrap(), Ok(vec![10, 5]));
    assert_eq!(DECODED.get(), 0);
}
