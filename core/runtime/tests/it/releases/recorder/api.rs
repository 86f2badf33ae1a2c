//! What the recorded releases write otherwise than today's, which has `../api.rs`.

use quorate_runtime::{State, Timer};
use std::time::SystemTime;

pub(crate) type ByEncoding<T> = T;

#[expect(non_snake_case, reason = "it stands for the constructor of a tuple struct")]
pub(crate) fn ByEncoding<T>(key: T) -> T {
    key
}

macro_rules! key_type {
    ($item:item) => {
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
        $item
    };
}
pub(crate) use key_type;

pub(crate) fn set_date(state: &State<'_, String>, timer: Timer<u64>, key: u64, date: SystemTime) {
    state.timer(timer).set(&key, date);
}
