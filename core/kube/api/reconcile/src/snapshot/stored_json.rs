//! The stored text of a cached object. That of events is compressed: each pod brings several, which stay for an hour,
//! and hardly any is read again.

use bytes::{Bytes, BytesMut};
use lz4_flex::block::{compress_prepend_size_with_dict, decompress_size_prepended_with_dict};
use quorate_seams::sync::Mutex;

const BLOCK_BYTES: usize = 128 * 1024;

/// What most events contain. Nothing on disk depends on it.
const DICTIONARY: &str = concat!(
    r#"{"apiVersion":"v1","kind":"Event","metadata":{"name":"","namespace":"default","uid":"","#,
    r#""creationTimestamp":"20Z"},"count":1,"eventTime":null,"firstTimestamp":"20Z","involvedObject":"#,
    r#"{"apiVersion":"v1","fieldPath":"spec.containers{}","kind":"Pod","name":""},"lastTimestamp":"20Z","#,
    r#""message":"Container image is available on machine","reason":"Pulled","reportingComponent":"kubelet","#,
    r#""reportingInstance":"","source":{"component":"kubelet","host":""},"type":"Normal"}"#,
    r#""Created container "Started container "Successfully assigned ","reason":"Scheduled","#,
    r#""reportingComponent":"default-scheduler","#,
);

#[derive(Debug)]
pub(super) enum StoredJson {
    Plain(Bytes),
    Event(Bytes),
}

impl StoredJson {
    pub(super) fn to_bytes(&self) -> Bytes {
        match self {
            Self::Plain(json) => json.clone(),
            Self::Event(packed) => {
                decompress_size_prepended_with_dict(packed, DICTIONARY.as_bytes())
                    .expect("it was compressed here")
                    .into()
            }
        }
    }

    pub(super) fn is(&self, other: &[u8]) -> bool {
        match self {
            Self::Plain(json) => **json == *other,
            Self::Event(_) => *self.to_bytes() == *other,
        }
    }
}

/// The free part of the latest block. New events expire in the order in which they came, so they share blocks. One by
/// one, they would lie among short-lived values, and keep the pages of these.
#[derive(Debug, Default)]
pub(super) struct EventBlocks(Mutex<BytesMut>);

impl EventBlocks {
    pub(super) fn append(&self, json: &[u8]) -> StoredJson {
        let packed = compress_prepend_size_with_dict(json, DICTIONARY.as_bytes());
        let mut block = self.0.lock();
        if block.capacity() < packed.len() {
            *block = BytesMut::with_capacity(BLOCK_BYTES.max(packed.len()));
        }
        block.extend_from_slice(&packed);
        StoredJson::Event(block.split().freeze())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_of_any_size_are_read_back_and_usual_ones_shrink() {
        let usual = DICTIONARY.replace("\"\"", "\"web-0\"");
        let long: String = (0..BLOCK_BYTES).map(|at| at.to_string()).collect();
        let (blocks, texts) = (EventBlocks::default(), [usual.as_str(), "", &long, "{}"]);
        let stored = texts.map(|text| blocks.append(text.as_bytes()));
        for (text, stored) in texts.iter().zip(&stored) {
            assert!(stored.is(text.as_bytes()) && !stored.is(b"[]"));
        }
        let [StoredJson::Event(first), StoredJson::Event(second), ..] = &stored else {
            panic!("{stored:?}")
        };
        assert!(first.len() < usual.len() / 3);
        assert_eq!(first.as_ptr_range().end, second.as_ptr(), "they share a block");
    }
}
