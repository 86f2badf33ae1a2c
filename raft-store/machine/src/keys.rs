//! Where machines and their versions are stored.

use crate::time::Timestamp;
use bytes::Bytes;

const MAX_NAME_BYTES: usize = 63;

/// The prefix of [`ACTIVE`] and [`MEMBERS`].
pub(crate) const VERSIONS: &str = "/quorate/machine-versions/";
/// Followed by a machine's name: its active version.
pub(crate) const ACTIVE: &str = "/quorate/machine-versions/active/";
/// Followed by a member's id in hexadecimal: the versions that it supports, by name.
pub(crate) const MEMBERS: &str = "/quorate/machine-versions/members/";
/// Followed by an instance's name and its lease: the same, under that lease. Commands do not read these keys.
pub(crate) const INSTANCES: &str = "/quorate/instance-versions/";
/// Among those, followed by a machine's name: the version at which an operator holds it.
pub(crate) const HOLDS: &str = "/quorate/instance-versions//holds/";
/// After a table's name, this gives the first key after its rows, so one range has both: `0` follows `/`, and `#` precedes all that
/// a longer name may have.
const TABLE_SHAPE: &str = "0#shape";

/// The keys of one machine.
#[derive(Debug)]
pub(crate) struct Keys {
    /// The key of its active version.
    pub(crate) active: String,
    /// The prefix of everything that its commands write.
    pub(crate) root: String,
    /// The prefix of its map.
    pub(crate) state: String,
    /// The prefix of the rows of all its tables.
    pub(crate) tables: String,
    /// The prefix of the deadlines of all its timers.
    pub(crate) timers: Bytes,
    /// The prefix of the queues of all its timers.
    pub(crate) timer_queues: Bytes,
    /// The key of its catalog of indexes and migrations.
    pub(crate) catalog: Bytes,
    /// The key of the latest time that a command has seen.
    pub(crate) time: Bytes,
    /// The key of the latest reset of that time.
    pub(crate) reset: Bytes,
    /// The prefix of the records of its sessions.
    pub(crate) sessions: Bytes,
    /// The key that says up to which session these records have expired.
    pub(crate) expired_sessions: Bytes,
    /// The prefix of the tombstones of all its reconcilers.
    pub(crate) tombstones: Bytes,
}

impl Keys {
    pub(crate) fn of(name: &str) -> Self {
        let root = format!("/quorate/machines/{name}/");
        Self {
            active: format!("{ACTIVE}{name}"),
            state: format!("{root}state/"),
            tables: format!("{root}tables/"),
            timers: format!("{root}timers/").into(),
            timer_queues: format!("{root}due/").into(),
            catalog: format!("{root}schema").into(),
            time: format!("{root}time").into(),
            reset: format!("{root}reset").into(),
            sessions: format!("{root}requests/sessions/").into(),
            expired_sessions: format!("{root}requests/expired").into(),
            tombstones: format!("{root}removed/").into(),
            root,
        }
    }

    /// Whether a key is the time, the catalog, a shape, a tombstone, or a part of the remembered requests.
    pub(crate) fn is_bookkeeping(&self, key: &[u8]) -> bool {
        let relative = key.strip_prefix(self.root.as_bytes()).unwrap_or_default();
        self.time == key
            || self.catalog == key
            || relative.starts_with(b"requests/")
            || key.starts_with(&self.tombstones)
            || self.is_shape(key)
    }

    /// Whether a key has the shape of the keys of a table or a timer.
    pub(crate) fn is_shape(&self, key: &[u8]) -> bool {
        match key.strip_prefix(self.tables.as_bytes()) {
            Some(rest) => !rest.contains(&b'/'),
            None => {
                key.strip_prefix(self.root.as_bytes()).is_some_and(|it| it.starts_with(b"shapes/"))
            }
        }
    }

    pub(crate) fn table_shape(&self, name: &str) -> Bytes {
        [&self.tables, name, TABLE_SHAPE].concat().into()
    }

    pub(crate) fn timer_shape(&self, name: &str) -> Bytes {
        [&self.root, "shapes/timers/", name].concat().into()
    }

    /// The prefix of a table's rows.
    pub(crate) fn table(&self, name: &str) -> Bytes {
        [&self.tables, name, "/"].concat().into()
    }

    /// The prefix of a reconciler's tombstones.
    pub(crate) fn tombstones_of(&self, reconciler: &str, table: &str) -> Bytes {
        let names = quorate_codec::key::to_vec(&(reconciler, table)).expect("strings are keys");
        [&self.tombstones[..], &names].concat().into()
    }

    /// The prefix of an index's entries.
    pub(crate) fn index(&self, path: &str) -> Bytes {
        [&self.root, "indexes/", path, "/"].concat().into()
    }

    /// The prefix of a timer's deadlines by key.
    pub(crate) fn deadlines(&self, timer: &str) -> Bytes {
        [&self.timers, timer.as_bytes(), b"/"].concat().into()
    }

    /// The prefix of a timer's keys by deadline.
    pub(crate) fn timer_queue(&self, timer: &str) -> Bytes {
        [&self.timer_queues, timer.as_bytes(), b"/"].concat().into()
    }

    /// The entry in its timer's queue for the key of a deadline.
    pub(crate) fn queue_entry(&self, key: &[u8], deadline: Timestamp) -> Option<Bytes> {
        let relative = key.strip_prefix(&self.timers[..])?;
        let (timer, key) = relative.split_at(relative.iter().position(|byte| *byte == b'/')? + 1);
        Some([&self.timer_queues, timer, &deadline.to_bytes(), key].concat().into())
    }
}

/// The key that holds a machine's version back.
pub(crate) fn hold(machine: &str) -> String {
    format!("{HOLDS}{machine}")
}

/// Whether a machine, table, index, timer or migration may have this name.
pub(crate) const fn is_name(name: &str) -> bool {
    let mut rest = name.as_bytes();
    while let [b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.', tail @ ..] = rest {
        rest = tail;
    }
    rest.is_empty() && !name.is_empty() && name.len() <= MAX_NAME_BYTES
}

#[track_caller]
pub(crate) const fn assert_name(name: &str) {
    assert!(is_name(name), "a name must be 1 to 63 lower-case letters, digits, '-', '_' and '.'");
}
