//! The faults that a test has configured for a simulated disk, and the gate before its syncs.

use std::io;

#[derive(Debug, Default)]
pub(super) struct Faults {
    dead: bool,
    pub(super) changes_left: Option<u64>,
    pub(super) syncs_left: Option<u64>,
    pub(super) capacity: Option<u64>,
    pub(super) held: bool,
    pub(super) at_gate: u64,
    pub(super) data_syncs: u64,
}

impl Faults {
    /// Makes every later call fail; returns the error of the current one.
    pub(super) fn kill(&mut self) -> io::Error {
        self.dead = true;
        self.held = false;
        power_lost()
    }

    pub(super) fn admit_read(&self) -> io::Result<()> {
        if self.dead { Err(power_lost()) } else { Ok(()) }
    }

    /// Fails if the power is off. Returns true if it goes off right after this change.
    pub(super) fn admit_change(&mut self) -> io::Result<bool> {
        self.admit_read()?;
        match &mut self.changes_left {
            None => Ok(false),
            Some(0) => Ok(true),
            Some(left) => {
                *left -= 1;
                Ok(false)
            }
        }
    }

    pub(super) fn admit_sync(&mut self) -> io::Result<()> {
        match self.syncs_left {
            None => Ok(()),
            Some(0) => {
                self.syncs_left = None;
                Err(io::Error::other("simulated failure of a sync"))
            }
            Some(left) => {
                self.syncs_left = Some(left - 1);
                Ok(())
            }
        }
    }

    pub(super) fn admit_growth(&self, used: u64, more: u64) -> io::Result<()> {
        match self.capacity {
            Some(capacity) if more > 0 && used + more > capacity => {
                Err(io::ErrorKind::StorageFull.into())
            }
            _ => Ok(()),
        }
    }

    pub(super) fn hold(&mut self, held: bool) {
        self.held = held && !self.dead;
    }

    pub(super) fn someone_held(&self) -> bool {
        self.held && self.at_gate > 0
    }
}

fn power_lost() -> io::Error {
    io::Error::other("simulated power loss")
}
