//! The machine of `lookups` and `inserts`: one table with one index, on members in this process.

use crate::Outcome;
use crate::store::in_process;
use quorate_machine::{Client, Index, Machines, Schema, State, StateMachine, Table};
use quorate_member::Member;
use quorate_seams::{Seams, Task};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::sync::Arc;
use tempfile::TempDir;

pub(super) const USERS: Table<u64, User> = Table::new("users");
pub(super) const BY_EMAIL: Index<u64, User, String> =
    USERS.index("email", |user| user.email.clone());

pub(super) struct Users;

#[derive(Serialize, Deserialize)]
pub(super) struct User {
    email: String,
    profile: String,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Command {
    Insert(Vec<(u64, User)>),
    /// Is rejected unless it finds all these users.
    Find(Lookup, Vec<u64>),
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Lookup {
    Key,
    /// The last row up to a key.
    Range,
    Index,
}

impl StateMachine for Users {
    const NAME: &'static str = "users";
    type Command = Command;
    type Response = ();
    type Rejection = String;
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.index(BY_EMAIL);
    }

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<(), String> {
        let users = state.table(USERS);
        match command {
            Command::Insert(rows) => rows.iter().for_each(|(id, user)| users.insert(id, user)),
            Command::Find(lookup, ids) => {
                let exists = |id: &u64| match lookup {
                    Lookup::Key => users.get(id).is_some(),
                    Lookup::Range => users.range(..=id).next_back().is_some(),
                    Lookup::Index => state.index(BY_EMAIL).get(&email(*id)).is_some(),
                };
                if !ids.iter().all(exists) {
                    return Err("a user is missing".into());
                }
            }
        }
        Ok(())
    }
}

/// The same rows as in `benches/hiqlite`.
pub(super) fn insert(ids: impl IntoIterator<Item = u64>) -> Command {
    let user = |id| User { email: email(id), profile: email(!id).repeat(4) };
    Command::Insert(ids.into_iter().map(|id| (id, user(id))).collect())
}

/// Consecutive ids are far apart in the index.
pub(super) fn email(id: u64) -> String {
    format!("{:016x}@example.com", id.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

pub(super) struct Cluster {
    /// On the leader.
    pub(super) client: Client<Users>,
    members: Vec<Member>,
    tasks: Vec<Task<()>>,
    _dir: TempDir,
}

impl Cluster {
    pub(super) async fn start(root: &Path, members: usize) -> Outcome<Self> {
        let dir = tempfile::tempdir_in(root)?;
        let seams = Seams::system();
        let mut machines = Machines::default();
        machines.add(Users);
        let members = in_process::start(dir.path(), members, |it| machines.install(it)).await?;
        let mut tasks = Vec::new();
        for member in &members {
            tasks.push(machines.publish(member.core(), &seams).await?);
        }
        let client =
            machines.client(members[0].store(), Arc::new(members[0].core().clone()), &seams)?;
        client.wait_for_schema().await?;
        Ok(Self { client, members, tasks, _dir: dir })
    }

    pub(super) async fn stop(self) -> Outcome<()> {
        drop(self.tasks);
        for member in self.members {
            member.shutdown().await?;
        }
        Ok(())
    }
}
