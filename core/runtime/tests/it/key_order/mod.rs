//! Keys whose bytes do not sort as their `Ord`, and values whose bytes are not always the same.

mod agreement;
mod cost;
mod equal_keys;
mod values;
