//! Migrates stored records of tasks that still contain the values of arguments and variables.

use crate::client::pod::Pod;
use crate::protocol::records::{Records, TaskFile};
use quorate_executor::{TaskId, record};
use std::io;

impl Pod {
    /// Removes the values that a shim of an earlier release has written into a task's record.
    pub(crate) fn forget_values(&self, task: &TaskId) {
        if let Err(error) = self.records().forget_values(task) {
            tracing::warn!(%task, %error, "cannot remove arguments and variables from a record");
        }
    }
}

impl Records {
    /// Removes the values that a shim of an earlier release has recorded for a started task. That
    /// shim has them in memory, too.
    pub(crate) fn forget_values(&self, task: &TaskId) -> io::Result<()> {
        match self.parse::<TaskFile>(task, "task")? {
            Some(mut file) if file.launch.has_values() && self.path(task, "run").exists() => {
                file.launch = file.launch.without_values();
                record::write(&self.path(task, "task"), &file)
            }
            _ => Ok(()),
        }
    }
}
