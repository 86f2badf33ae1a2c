//! Input far beyond a limit is refused quickly, and ends no process.

use quorate_runtime::{Instance, Method, Policy, State, Table, TableMachine};
use quorate_test_support::soon;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// Its `Drop` does not recurse, so only encoding and cloning it do.
#[derive(Clone, Debug, Default, PartialEq, Eq, quorate_runtime::Key, Serialize, Deserialize)]
struct Folder {
    child: Option<Box<Folder>>,
}

impl Folder {
    fn nested(depth: u32) -> Self {
        (0..depth).fold(Self::default(), |child, _| Self { child: Some(Box::new(child)) })
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let mut next = self.child.take();
        while let Some(mut folder) = next {
            next = folder.child.take();
        }
    }
}

const TREES: Table<u32, Folder> = Table::new("trees");
const PATHS: Table<Folder, ()> = Table::new("paths");
const TEXTS: Table<u32, String> = Table::new("texts");

#[derive(Serialize, Deserialize)]
enum Command {
    Store(Folder),
    StoreNested(u32),
    StoreBelowNested(u32),
    AnswerNested(u32),
    Fill { rows: u32, bytes: usize },
}

#[derive(Clone, Default)]
struct Files {
    /// How many inserts have had an effect on the command's own reads.
    inserted: Arc<AtomicU32>,
}

impl TableMachine for Files {
    const NAME: &'static str = "files";
    type Command = Command;
    type Response = Folder;
    type Rejection = ();

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<Folder, ()> {
        match command {
            Command::Store(folder) => state.table(TREES).insert(&1, &folder),
            Command::StoreNested(depth) => state.table(TREES).insert(&1, &Folder::nested(depth)),
            Command::StoreBelowNested(depth) => {
                state.table(PATHS).insert(&Folder::nested(depth), &());
            }
            Command::AnswerNested(depth) => {
                state.table(TREES).insert(&1, &Folder::default());
                return Ok(Folder::nested(depth));
            }
            Command::Fill { rows, bytes } => {
                let texts = state.table(TEXTS);
                let text = "x".repeat(bytes);
                for key in 0..rows {
                    texts.insert(&key, &text);
                    self.inserted.fetch_add(texts.contains_key(&key).into(), Ordering::Relaxed);
                }
            }
        }
        Ok(Folder::default())
    }
}

#[tokio::test]
async fn deep_values_are_refused_wherever_they_are_encoded() {
    let instance = Instance::in_memory().machine(Files::default()).start().await.unwrap();
    let files = instance.machine::<Files>().unwrap();
    let items = instance.placement::<u32, Folder>("items", Policy::new()).await.unwrap();
    for depth in [200, 200_000] {
        for command in [
            Command::Store(Folder::nested(depth)),
            Command::StoreNested(depth),
            Command::StoreBelowNested(depth),
        ] {
            let error = files.execute(command).await.unwrap_err();
            assert!(error.is_invalid_input(), "{depth}: {error}");
        }
        let error = files.execute(Command::AnswerNested(depth)).await.unwrap_err();
        assert!(error.to_string().contains("invalid answer"), "{depth}: {error}");
        assert!(items.insert(&1, &Folder::nested(depth)).await.unwrap_err().is_invalid_input());
        instance.map("/trees/").insert("a", &Folder::nested(depth)).await.unwrap_err();
    }
    assert_eq!(files.table(TREES).all().count().await.unwrap(), 0);
}

#[tokio::test]
async fn a_command_is_stopped_while_it_writes_too_much() {
    for (rows, bytes, most) in [(100, 1 << 20, 4), (30_000, 1, 8200)] {
        let machine = Files::default();
        let instance = Instance::in_memory().machine(machine.clone()).start().await.unwrap();
        let files = instance.machine::<Files>().unwrap();
        let error = files.execute(Command::Fill { rows, bytes }).await.unwrap_err();
        assert!(error.is_invalid_input(), "{error}");
        let inserted = machine.inserted.load(Ordering::Relaxed);
        assert!(inserted <= most, "{inserted} rows of {bytes} bytes were held in memory");
        assert_eq!(files.table(TEXTS).all().count().await.unwrap(), 0);
        files.execute(Command::Fill { rows: 1, bytes }).await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn a_large_label_or_zone_fails_the_start() {
    let large = "x".repeat(2 << 20);
    for builder in
        [Instance::in_memory().label("routes", &large), Instance::in_memory().zone(&large)]
    {
        let error = soon(builder.start()).await.unwrap_err().to_string();
        assert!(error.contains("the limit is 262144"), "{error}");
    }
}

#[tokio::test]
async fn a_call_to_a_large_key_is_invalid_input_with_a_short_message() {
    const PING: Method<(), ()> = Method::new("ping");
    let instance = Instance::in_memory().start().await.unwrap();
    let items = instance.placement::<String, ()>("items", Policy::new()).await.unwrap();
    let error = items.to(&"k".repeat(1 << 20)).call(PING, ()).await.unwrap_err();
    assert!(error.to_string().len() < 200);
    assert!(error.is_invalid_input(), "{error}");
}
