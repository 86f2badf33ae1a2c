//! A fuzz target that compares our code with that of rustls.

mod chain;

use quorate_test_support::fuzz::feed;
use std::cell::Cell;

/// An Ed25519 key in PKCS #8. The certificates in the corpus have its public key.
const KEY: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20only for the fuzz targets of tls";

#[test]
fn chains_are_judged_as_webpki_judges_them() {
    let accepted = Cell::new(0);
    feed("chain", 20_000, &[], |input| {
        accepted.update(|count| count + u64::from(chain::compare(input)));
    });
    assert!(accepted.get() > 0, "the corpus has a valid chain");
}
