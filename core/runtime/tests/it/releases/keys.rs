//! A table for each kind of key. A row is the position of its key in the stored order.

use super::api::{ByEncoding, key_type};
use super::caseless::caseless;
use chrono::{DateTime, Utc};
use quorate_runtime::{Descending, Index, Key, Table};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

key_type! {
    enum Account {
        Nobody,
        User(u32),
        Team { name: String, level: i8 },
    }
}

key_type! {
    struct Shelf {
        aisle: char,
        slot: Option<u16>,
    }
}

/// Stored by the position of its variant, and ordered by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Priority {
    High = 9,
    Low = 1,
    Normal = 5,
}

const PRIORITIES: Table<ByEncoding<Priority>, usize> = Table::new("priorities");
pub(crate) const BY_MOMENT: Index<ByEncoding<Priority>, usize, ByEncoding<DateTime<Utc>>> =
    PRIORITIES.index("by-moment", |position| ByEncoding(moments()[*position]));

/// They are stored as text, in which the year 10000 comes first, and a fraction before its full second.
pub(crate) fn moments() -> [DateTime<Utc>; 3] {
    [253_402_300_800_000, 500, 0].map(|millis| DateTime::from_timestamp_millis(millis).unwrap())
}

pub(crate) trait Visitor {
    fn visit<K: Key>(&mut self, table: Table<K, usize>, keys: Vec<K>);
}

pub(crate) fn visit_tables(visitor: &mut impl Visitor) {
    let strings = ["", "\0", "\u{1}", "a", "a\0b", "ab", "é"].map(String::from);
    let tuples = [("a", -1_i16, true), ("a", 0, false), ("a", 0, true), ("ab", -300, false)];
    let tuples = tuples.map(|(text, number, flag)| (text.to_owned(), number, flag));
    let team = Account::Team { name: "ops".to_owned(), level: -1 };
    let accounts = vec![Account::Nobody, Account::User(0), Account::User(256), team];
    // Paths are stored as strings, and sort as those. `Ord` would put `a/b` before `a.b`.
    let paths = ["/", "/etc/hosts", "a", "a.b", "a/b"].map(PathBuf::from);
    let shelves = [('a', None), ('a', Some(0)), ('ß', Some(7))];
    let shelves = shelves.map(|(aisle, slot)| Shelf { aisle, slot });
    let times = [0, 1, 1 << 60].map(|nanos| UNIX_EPOCH + Duration::from_nanos(nanos));

    visitor.visit(Table::new("strings"), strings.into());
    visitor.visit(Table::new("signed"), vec![i64::MIN, -256, -1, 0, 1, i64::MAX]);
    visitor.visit(Table::new("wide"), vec![0, 1 << 64, u128::MAX]);
    visitor.visit(Table::new("tuples"), tuples.into());
    visitor.visit(Table::new("enums"), accounts);
    visitor.visit(Table::new("paths"), paths.map(ByEncoding).into());
    visitor.visit(Table::new("structs"), shelves.into());
    visitor.visit(Table::new("bytes"), vec![vec![], vec![0_u8], vec![0, 0], vec![1], vec![255]]);
    visitor.visit(Table::new("times"), times.into());
    visitor.visit(Table::new("descending"), [5_i32, 0, -5].map(Descending).into());
    visitor.visit(Table::new("unit"), vec![()]);
    visitor.visit(Table::new("chrono"), moments().map(ByEncoding).into());
    visitor.visit(
        PRIORITIES,
        [Priority::High, Priority::Low, Priority::Normal].map(ByEncoding).into(),
    );
    // Release 0.4.0 stores equal keys as two rows.
    visitor.visit(
        Table::new("caseless"),
        ["Ops", "Zed", "ada", "ops"].map(caseless).map(ByEncoding).into(),
    );
}
