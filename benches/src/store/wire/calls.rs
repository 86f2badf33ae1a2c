//! The gRPC calls of the benches, and their messages.

use prost::Message;
use quorate_etcd::proto::etcdserverpb as pb;

/// The default size of a value in bytes.
pub(crate) const VALUE_BYTES: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    Put,
    Range,
    RangeStream,
    Txn,
    Compact,
    Watch,
    LeaseGrant,
    LeaseKeepAlive,
}

impl Method {
    pub(crate) fn path(self) -> &'static str {
        match self {
            Self::Put => "/etcdserverpb.KV/Put",
            Self::Range => "/etcdserverpb.KV/Range",
            Self::RangeStream => "/etcdserverpb.KV/RangeStream",
            Self::Txn => "/etcdserverpb.KV/Txn",
            Self::Compact => "/etcdserverpb.KV/Compact",
            Self::Watch => "/etcdserverpb.Watch/Watch",
            Self::LeaseGrant => "/etcdserverpb.Lease/LeaseGrant",
            Self::LeaseKeepAlive => "/etcdserverpb.Lease/LeaseKeepAlive",
        }
    }
}

/// xorshift64*, a very fast generator of pseudo-random numbers.
#[derive(Clone, Debug)]
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }

    pub(crate) fn fill(&mut self, bytes: &mut [u8]) {
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&self.next().to_le_bytes()[..chunk.len()]);
        }
    }
}

/// The name of a key. All names have the same length.
pub(crate) fn key(number: u64) -> String {
    let mut ending = [0; 12];
    digits(number, &mut ending);
    let mut key = String::with_capacity("/bench/".len() + ending.len());
    key.push_str("/bench/");
    key.extend(ending.map(char::from));
    key
}

/// A put request that is encoded once and modified in place.
#[derive(Clone, Debug)]
pub(crate) struct Put {
    bytes: Vec<u8>,
    /// The position of the value, which is the last field.
    value_at: usize,
    random: Random,
}

/// The field number and length of the key come first.
const KEY_AT: usize = 2;
const DIGITS_AT: usize = KEY_AT + "/bench/".len();
const KEY_END: usize = DIGITS_AT + 12;

impl Put {
    pub(crate) fn new(seed: u64) -> Self {
        Self::of(seed, VALUE_BYTES)
    }

    /// The same with values of this size.
    pub(crate) fn of(seed: u64, value_bytes: usize) -> Self {
        let value = vec![0; value_bytes].into();
        let put = pb::PutRequest { key: key(0).into(), value, ..Default::default() };
        let bytes = put.encode_to_vec();
        Self { value_at: bytes.len() - value_bytes, bytes, random: Random::new(seed) }
    }

    /// The encoded request, with this key and a new value.
    pub(crate) fn message(&mut self, key: u64) -> &[u8] {
        self.random.fill(&mut self.bytes[self.value_at..]);
        digits(key, &mut self.bytes[DIGITS_AT..KEY_END]);
        &self.bytes
    }

    pub(crate) fn random(&mut self) -> u64 {
        self.random.next()
    }
}

fn digits(mut number: u64, out: &mut [u8]) {
    for digit in out.iter_mut().rev() {
        *digit = b'0' + u8::try_from(number % 10).unwrap_or(0);
        number /= 10;
    }
}

/// One transaction that writes new values of this size to a range of keys.
pub(crate) fn put_txn(keys: std::ops::Range<u64>, bytes: usize, random: &mut Random) -> Vec<u8> {
    let put = |number| {
        let mut value = vec![0; bytes];
        random.fill(&mut value);
        let put =
            pb::PutRequest { key: key(number).into(), value: value.into(), ..Default::default() };
        pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) }
    };
    pb::TxnRequest { success: keys.map(put).collect(), ..Default::default() }.encode_to_vec()
}

/// A linearizable read of one key.
pub(crate) fn range(number: u64) -> Vec<u8> {
    pb::RangeRequest { key: key(number).into(), ..Default::default() }.encode_to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_patched_put_request_decodes() {
        let mut put = Put::new(7);
        let first = pb::PutRequest::decode(put.message(1234)).unwrap();
        assert_eq!(first.key, key(1234));
        let second = pb::PutRequest::decode(put.message(999_999_999_999)).unwrap();
        assert_eq!(second.key, key(999_999_999_999));
        assert_eq!(second.value.len(), VALUE_BYTES);
        assert_ne!(first.value, second.value);
    }
}
