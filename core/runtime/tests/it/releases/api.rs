//! Today's form of what the recorded programs wrote otherwise. `recorder/api.rs` has their form.

use quorate_runtime::{State, Timer};
use std::time::SystemTime;

/// The step that opens a table whose keys sort differently from their bytes.
pub(crate) use quorate_runtime::ByEncoding;

macro_rules! key_type {
    ($item:item) => {
        #[derive(
            Clone, Debug, PartialEq, Eq, quorate_runtime::Key, serde::Serialize, serde::Deserialize,
        )]
        $item
    };
}
pub(crate) use key_type;

pub(crate) fn set_date(state: &State<'_, String>, timer: Timer<u64>, key: u64, date: SystemTime) {
    state.timer(timer).set_at(&key, date);
}
