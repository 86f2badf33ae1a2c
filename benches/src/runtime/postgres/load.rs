//! The loads, and their SQL. [`super::shop`] has them for tables.

use serde::{Deserialize, Serialize};

/// How many users a team has.
pub(super) const TEAM: u64 = 100;
/// The length of the text in a user and in an event.
pub(super) const TEXT_BYTES: usize = 80;

/// What is measured, and with how many callers.
pub(super) const LOADS: [(Load, usize); 12] = [
    (Load::Row, 1),
    (Load::Row, 16),
    (Load::RowUnderLease, 1),
    (Load::RowByIndex, 1),
    (Load::PageByIndex, 1),
    (Load::Count, 1),
    (Load::Sum, 1),
    (Load::Insert, 1),
    (Load::Insert, 16),
    (Load::Transfer, 16),
    (Load::Counter, 16),
    (Load::Job, 16),
];

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Load {
    Row,
    RowUnderLease,
    RowByIndex,
    PageByIndex,
    Count,
    Sum,
    Insert,
    Transfer,
    Counter,
    Job,
}

/// Each caller waits for an answer before it calls again, until the time is up.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Run {
    pub(super) load: Load,
    pub(super) callers: usize,
    /// How many users there are.
    pub(super) rows: u64,
    pub(super) seconds: u64,
}

impl Load {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Row => "a row",
            Self::RowUnderLease => "a row under the leader's lease",
            Self::RowByIndex => "a row by an index",
            Self::PageByIndex => "100 rows by an index",
            Self::Count => "count 100 entries, in a command",
            Self::Sum => "sum of all rows, in a command",
            Self::Insert => "insert with an index",
            Self::Transfer => "transfer between two rows",
            Self::Counter => "one counter",
            Self::Job => "add, claim and finish a job",
        }
    }

    /// The script of one call for `pgbench`. Each statement is a transaction.
    pub(super) fn script(self, rows: u64) -> String {
        let user = format!("random(0, {})", rows - 1);
        let team = format!("random(0, {})", rows / TEAM - 1);
        match self {
            Self::Row | Self::RowUnderLease => format!("\\set id {user}\nSELECT * FROM users WHERE id = :id;"),
            Self::RowByIndex => format!(
                "\\set id {user}\nSELECT * FROM users WHERE email = :id::text || '@example.com';"
            ),
            Self::PageByIndex => {
                format!("\\set team {team}\nSELECT * FROM users WHERE team = :team;")
            }
            Self::Count => {
                format!("\\set team {team}\nSELECT count(*) FROM users WHERE team = :team;")
            }
            Self::Sum => "SELECT sum(balance) FROM users;".to_owned(),
            Self::Insert => format!(
                "\\set id {user}\n\
                 INSERT INTO events (author, text) VALUES (:id, repeat('x', {TEXT_BYTES}));"
            ),
            Self::Transfer => format!(
                "\\set payer {user}\n\\set recipient (:payer + random(1, {rows} - 1)) % {rows}\n\
                 UPDATE users SET balance = balance + CASE id WHEN :payer THEN -1 ELSE 1 END \
                 WHERE id IN (:payer, :recipient);"
            ),
            Self::Counter => "UPDATE counters SET value = value + 1 WHERE id = 0;".to_owned(),
            Self::Job => "INSERT INTO jobs (is_claimed) VALUES (false);\n\
                 WITH claimed AS (UPDATE jobs SET is_claimed = true WHERE id = (SELECT id FROM jobs \
                 WHERE NOT is_claimed ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING id) \
                 SELECT coalesce(max(id), 0) AS job FROM claimed \\gset\n\
                 DELETE FROM jobs WHERE id = :job;"
                .to_owned(),
        }
    }
}

/// The statements that create and fill the tables.
pub(super) fn schema(rows: u64) -> String {
    format!(
        "CREATE TABLE users (id bigint PRIMARY KEY, email text, team bigint, balance bigint, text text);
         INSERT INTO users SELECT id, id || '@example.com', id / {TEAM}, 0, repeat('x', {TEXT_BYTES})
             FROM generate_series(0, {rows} - 1) id;
         CREATE UNIQUE INDEX ON users (email);
         CREATE INDEX ON users (team);
         CREATE TABLE events (id bigserial PRIMARY KEY, author bigint, text text);
         CREATE INDEX ON events (author);
         CREATE TABLE counters (id bigint PRIMARY KEY, value bigint);
         INSERT INTO counters VALUES (0, 0);
         CREATE TABLE jobs (id bigserial PRIMARY KEY, is_claimed boolean);
         CREATE INDEX ON jobs (id) WHERE NOT is_claimed;"
    )
}
