//! Converts messages of any type between JSON and protobuf. Pure.

use bytes::{Buf, Bytes, BytesMut};
use prost::Message;
use prost_reflect::{DeserializeOptions, DynamicMessage, MessageDescriptor, SerializeOptions};
use serde::de::IgnoredAny;
use tonic::Status;

/// As in etcd: field names as in the .proto files, 64-bit numbers as strings, fields with default
/// values omitted.
const WRITTEN: SerializeOptions = SerializeOptions::new().use_proto_field_name(true);
/// Unknown fields are ignored.
const READ: DeserializeOptions = DeserializeOptions::new().deny_unknown_fields(false);

/// Converts a JSON value to an encoded message; an empty text is the empty message.
pub(super) fn read(message: &MessageDescriptor, json: &[u8]) -> Result<Vec<u8>, Status> {
    if json.trim_ascii().is_empty() {
        return Ok(Vec::new());
    }
    let mut json = serde_json::Deserializer::from_slice(json);
    let read = DynamicMessage::deserialize_with_options(message.clone(), &mut json, &READ);
    // Anything after the value is ignored, as in etcd.
    Ok(read.map_err(|error| Status::invalid_argument(error.to_string()))?.encode_to_vec())
}

/// Converts an encoded message to JSON.
pub(super) fn write(message: &MessageDescriptor, protobuf: Bytes) -> Result<Vec<u8>, Status> {
    let internal = |error: &dyn std::error::Error| Status::internal(error.to_string());
    let message =
        DynamicMessage::decode(message.clone(), protobuf).map_err(|error| internal(&error))?;
    let mut json = serde_json::Serializer::new(Vec::new());
    message.serialize_with_options(&mut json, &WRITTEN).map_err(|error| internal(&error))?;
    Ok(json.into_inner())
}

/// Splits a byte stream into JSON values.
#[derive(Debug, Default)]
pub(super) struct Values {
    bytes: BytesMut,
    scan: Scan,
}

/// Finds where a value may end, so that its beginning is not parsed again for each piece.
#[derive(Debug, Default)]
struct Scan {
    at: usize,
    /// How many bytes there were when they were last parsed.
    parsed: usize,
    depth: usize,
    is_in_text: bool,
    is_escaped: bool,
}

impl Scan {
    /// Whether a value may have ended. It is also parsed whenever it has doubled, to find errors.
    fn is_due(&mut self, bytes: &[u8]) -> bool {
        let mut has_ended = false;
        while let Some(&byte) = bytes.get(self.at).filter(|_| !has_ended) {
            self.at += 1;
            match byte {
                _ if self.is_escaped => self.is_escaped = false,
                b'"' => self.is_in_text = !self.is_in_text,
                _ if self.is_in_text => self.is_escaped = byte == b'\\',
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' => self.depth = self.depth.saturating_sub(1),
                _ => {}
            }
            has_ended = self.depth == 0 && !self.is_in_text && !byte.is_ascii_whitespace();
        }
        let is_due = has_ended || bytes.len() > 2 * self.parsed;
        if is_due {
            self.parsed = bytes.len();
        }
        is_due
    }
}

impl Values {
    pub(super) fn push(&mut self, piece: &[u8]) {
        self.bytes.extend_from_slice(piece);
    }

    /// Number of bytes that are not part of a returned value yet.
    pub(super) fn held(&self) -> usize {
        self.bytes.len()
    }

    /// Whether only white space is left.
    pub(super) fn is_empty(&self) -> bool {
        self.bytes.trim_ascii().is_empty()
    }

    /// The next complete value, if it has arrived.
    pub(super) fn next(&mut self) -> Result<Option<Bytes>, Status> {
        if !self.scan.is_due(&self.bytes) {
            return Ok(None);
        }
        let mut values =
            serde_json::Deserializer::from_slice(&self.bytes).into_iter::<IgnoredAny>();
        match values.next() {
            None => Ok(None),
            Some(Ok(_)) => {
                let end = values.byte_offset();
                let value = self.bytes.split_to(end).freeze();
                self.scan = Scan::default();
                Ok(Some(value))
            }
            Some(Err(error)) if error.is_eof() => Ok(None),
            Some(Err(error)) => {
                self.bytes.advance(self.bytes.len());
                self.scan = Scan::default();
                Err(Status::invalid_argument(error.to_string()))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::descriptors::Descriptors;
    use crate::proto::etcdserverpb as pb;

    fn message(name: &str) -> MessageDescriptor {
        Descriptors::load().method(name).unwrap().input()
    }

    #[test]
    fn a_value_that_arrives_byte_by_byte_is_parsed_only_a_few_times() {
        let (json, mut scan) =
            (format!(r#"{{"x":[{}0]}}"#, r#""}\"]",{},"#.repeat(1000)), Scan::default());
        let due =
            Vec::from_iter((1..=json.len()).filter(|end| scan.is_due(&json.as_bytes()[..*end])));
        assert!(due.len() < 20 && due.last() == Some(&json.len()), "{due:?}");
    }

    #[test]
    fn names_numbers_and_unknown_fields_are_read_as_etcd_reads_them() {
        let range = message("etcdserverpb.KV/Range");
        let json = br#"{"key":"Zm9v","limit":"7","revision":9,"sort_order":"DESCEND",
            "sortTarget":3,"keysOnly":true,"nobody_knows":[1]} trailing"#;
        let read = pb::RangeRequest::decode(&*read(&range, json).unwrap()).unwrap();
        let expected = pb::RangeRequest {
            key: "foo".into(),
            limit: 7,
            revision: 9,
            sort_order: 2,
            sort_target: 3,
            keys_only: true,
            ..Default::default()
        };
        assert_eq!(read, expected);
    }

    #[test]
    fn an_empty_body_is_the_default_message_and_invalid_json_is_refused() {
        let put = message("etcdserverpb.KV/Put");
        assert_eq!(read(&put, b" \n").unwrap(), Vec::<u8>::new());
        for json in ["garbage", "[]", r#"{"key":5}"#, r#"{"key":"*"}"#, r#"{"lease":1.5}"#, "{"] {
            let refused = read(&put, json.as_bytes()).unwrap_err();
            assert_eq!(refused.code(), tonic::Code::InvalidArgument, "{json}");
        }
    }

    #[test]
    fn defaults_are_left_out_and_large_numbers_are_text() {
        let descriptors = Descriptors::load();
        let status = descriptors.method("etcdserverpb.KV/Txn").unwrap().output();
        let header =
            pb::ResponseHeader { revision: i64::MAX, cluster_id: u64::MAX, ..Default::default() };
        let put = pb::PutResponse { header: Some(pb::ResponseHeader::default()), prev_kv: None };
        let response = pb::response_op::Response::ResponsePut(put);
        let txn = pb::TxnResponse {
            header: Some(header),
            succeeded: true,
            responses: vec![pb::ResponseOp { response: Some(response) }],
        };
        let json = write(&status, txn.encode_to_vec().into()).unwrap();
        assert_eq!(
            String::from_utf8(json).unwrap(),
            "{\"header\":{\"cluster_id\":\"18446744073709551615\",\
             \"revision\":\"9223372036854775807\"},\"succeeded\":true,\
             \"responses\":[{\"response_put\":{\"header\":{}}}]}"
        );
    }

    #[test]
    fn json_values_are_split_across_any_chunk_boundary() {
        let stream = br#"{"a":"}"}  {"b":[1,{"c":2}]}{}"#;
        for cut in 1..=stream.len() {
            let mut values = Values::default();
            let mut found = Vec::new();
            for piece in stream.chunks(cut) {
                values.push(piece);
                while let Some(value) = values.next().unwrap() {
                    found.push(String::from_utf8(value.to_vec()).unwrap().trim().to_owned());
                }
            }
            assert_eq!(found, [r#"{"a":"}"}"#, r#"{"b":[1,{"c":2}]}"#, "{}"], "cut {cut}");
            assert!(values.is_empty());
        }
        let mut values = Values::default();
        values.push(b"{} x");
        assert!(values.next().unwrap().is_some());
        assert!(values.next().is_err() && values.held() == 0);
    }
}
