//! Where a scrub stands, and its walk through the keys.

use crate::Error;
use crate::db::{Family, Step, Visit};

/// Where [`crate::Mvcc::scrub`] continues; by default at the beginning of the state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScrubPosition {
    /// An index into [`Family::ALL`]; beyond it once all keys have been read.
    family: usize,
    key: Vec<u8>,
    /// The file that is being compared with the device. Files go in the order of their names.
    pub(super) file: String,
    pub(super) offset: u64,
}

impl ScrubPosition {
    /// Advances by about this many bytes of keys and values. `scan` visits a family from a key on.
    /// Returns whether there are more.
    pub(super) fn read_keys(
        &mut self,
        bytes: usize,
        scan: impl Fn(Family, &[u8], &mut Visit<'_>) -> Result<(), Error>,
    ) -> Result<bool, Error> {
        let mut left = bytes.max(1);
        while let Some(family) = Family::ALL.get(self.family) {
            let mut next = None;
            scan(*family, &self.key, &mut |key, value| {
                if left == 0 {
                    next = Some(key.to_vec());
                    return Ok(Step::Stop);
                }
                left = left.saturating_sub(key.len() + value.len());
                Ok(Step::Next)
            })?;
            if let Some(next) = next {
                self.key = next;
                return Ok(true);
            }
            self.family += 1;
            self.key.clear();
        }
        Ok(false)
    }
}
