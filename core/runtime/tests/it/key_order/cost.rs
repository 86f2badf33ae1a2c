//! How many keys a command decodes, and the warning if those are all.

use quorate_runtime::machine::testing::Harness;
use quorate_runtime::{Key, State, StateMachine, Table};
use serde::{Deserialize, Deserializer, Serialize};
use std::cell::Cell;
use std::io::Seek;
use std::marker::PhantomData;
use std::path::PathBuf;
use std::sync::Arc;
use tracing::subscriber::NoSubscriber;

const ROWS: usize = 500;

thread_local! {
    static DECODED: Cell<usize> = const { Cell::new(0) };
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Counted<T>(T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Counted<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        DECODED.set(DECODED.get() + 1);
        T::deserialize(deserializer).map(Self)
    }
}

struct Files<T>(PhantomData<T>);

impl<T> Files<T> {
    const TABLE: Table<Counted<T>, ()> = Table::new("files");
}

impl<T: Key + From<String>> StateMachine for Files<T> {
    const NAME: &'static str = "files";
    type Command = Vec<String>;
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn apply(&self, state: &mut State<'_>, names: Vec<String>) -> Result<(), ()> {
        for name in names {
            state.table(Self::TABLE).insert(&Counted(T::from(name)), &());
        }
        Ok(())
    }
}

fn decoded(work: impl FnOnce()) -> usize {
    DECODED.set(0);
    work();
    DECODED.get()
}

fn names(directory: &str) -> Vec<String> {
    (0..ROWS).map(|number| format!("{directory}/{number}")).collect()
}

#[test]
fn a_type_with_a_derived_order_needs_no_scan() {
    let mut files = Harness::new(Files::<String>(PhantomData));
    files.execute(names("a")).unwrap().unwrap();
    assert_eq!(decoded(|| files.execute(vec!["b".to_owned()]).unwrap().unwrap()), 1);
    let first = || files.read(|state| drop(state.table(Files::<String>::TABLE).iter().next()));
    assert_eq!(decoded(first), 1);
}

#[test]
fn a_command_that_inserts_many_paths_does_not_scan_for_each() {
    let mut files = Harness::new(Files::<PathBuf>(PhantomData));
    files.execute(names("a")).unwrap().unwrap();
    let names = [names("b"), names("a/"), names("b/.")].concat();
    let count = decoded(|| files.execute(names).unwrap().unwrap());
    assert!(count < 10 * ROWS, "{count} keys were decoded");
    assert_eq!(files.rows(Files::<PathBuf>::TABLE).len(), 2 * ROWS);
}

#[test]
fn a_scan_is_logged_once_with_the_fast_way() {
    /// Other tests would use up the warning of a type that they share.
    #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    struct Location(PathBuf);

    impl From<String> for Location {
        fn from(name: String) -> Self {
            Self(name.into())
        }
    }

    let file = Arc::new(tempfile::tempfile().unwrap());
    // With only one subscriber, the threads of other tests would disable its call sites.
    let _other = tracing::Dispatch::new(NoSubscriber::new());
    let subscriber = tracing_subscriber::fmt().with_writer(Arc::clone(&file)).finish();
    let _default = tracing::subscriber::set_default(subscriber);
    Harness::new(Files::<String>(PhantomData)).execute(names("a")).unwrap().unwrap();
    Harness::new(Files::<Location>(PhantomData)).execute(names("a")).unwrap().unwrap();

    (&*file).rewind().unwrap();
    let log = std::io::read_to_string(&*file).unwrap();
    assert_eq!(log.matches("`Sortable`").count(), 1, "{log}");
    assert!(log.contains("Location") && log.contains("/files/"), "{log}");
}
