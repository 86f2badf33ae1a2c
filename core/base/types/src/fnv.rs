//! FNV-1a, for hashes that are stored or become names, and so must be the same in every release and on every machine.
//! Collisions are easy to construct.

use std::borrow::Borrow;

/// The 64-bit hash of no bytes.
pub const BASIS64: u64 = 0xcbf2_9ce4_8422_2325;

/// The 64-bit hash.
pub fn hash64(bytes: impl IntoIterator<Item: Borrow<u8>>) -> u64 {
    extend64(BASIS64, bytes)
}

/// Continues a 64-bit hash with more bytes.
pub fn extend64(hash: u64, bytes: impl IntoIterator<Item: Borrow<u8>>) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    bytes.into_iter().fold(hash, |hash, byte| step(hash, byte.borrow()))
}

/// The 128-bit hash.
pub fn hash128(bytes: impl IntoIterator<Item: Borrow<u8>>) -> u128 {
    const BASIS: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
    let step = |hash: u128, byte: &u8| (hash ^ u128::from(*byte)).wrapping_mul((1 << 88) | 0x13b);
    bytes.into_iter().fold(BASIS, |hash, byte| step(hash, byte.borrow()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_match_the_test_vectors() {
        assert_eq!(hash64(b"a"), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(extend64(hash64(b"foo"), "bar".bytes()), 0x8594_4171_f739_67e8);
        assert_eq!(hash128(b"a"), 0xd228_cb69_6f1a_8caf_7891_2b70_4e4a_8964);
    }
}
