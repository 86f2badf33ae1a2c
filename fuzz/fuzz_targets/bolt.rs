//! bbolt files.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| quorate_etcd::bolt::fuzz::file(data));
