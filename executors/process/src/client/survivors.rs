//! Finds and kills what is left of a task whose shim and reaper are both gone. Blocks.

use crate::cgroup::Group;
use crate::procfs::{Process, kill_all, session_of};
use std::io;

/// What leads to the processes of a task.
#[derive(Clone, Debug)]
pub(crate) struct Survivors {
    pub(crate) groups: Vec<Group>,
    /// Its main process, which has begun a session.
    pub(crate) leader: Option<i32>,
    /// The start time of that process, if its ID may have been used again since.
    pub(crate) ticks: Option<u64>,
}

impl Survivors {
    /// Kills the processes. Returns whether there were any, or may have been.
    pub(crate) fn kill(&self) -> bool {
        if self.find().is_ok_and(|found| found.is_empty()) {
            return false;
        }
        kill_all(|| self.find().unwrap_or_default());
        true
    }

    fn find(&self) -> io::Result<Vec<Process>> {
        let main = self.leader.zip(self.ticks).filter(|(pid, ticks)| Process::lives(*pid, *ticks));
        let mut found = Vec::from_iter(main.and_then(|(pid, _)| Process::read(pid)));
        match (self.groups.first(), self.leader) {
            (Some(group), _) => {
                found.extend(group.processes().into_iter().filter_map(Process::read));
            }
            (None, Some(leader)) => found.extend(session_of(leader, self.ticks)?),
            (None, None) => {}
        }
        Ok(found)
    }
}
