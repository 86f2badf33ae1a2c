//! Properties of the decoder, and bytes that later releases must still read.

use super::*;
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;
use prost::Message;
use quorate_store::KeyRange;

fn request(call: Call) -> Vec<u8> {
    Request {
        lineage: Lineage::new(ClusterId(7), 2).into(),
        seen: 5,
        call: Some(call),
        origin: 0,
        version: 0,
    }
    .encode_to_vec()
}

fn response(answer: Answer) -> Vec<u8> {
    Response { revision: 5, compacted: 1, answer: Some(answer) }.encode_to_vec()
}

fn samples() -> Vec<Vec<u8>> {
    let kv =
        KeyValue { key: "key".into(), value: "value".into(), version: 1, ..KeyValue::default() };
    let event = Event::deletion(&kv, Revision(5), &[]);
    let watch = WatchRequest::new(KeyRange::prefix("a")).with_prev_kv().without(EventKind::Put);
    vec![
        request(Call::Range(encode_range(RangeRequest::prefix("a").limit(3)).unwrap())),
        request(Call::Watch(Watch::new(1, &watch).unwrap())),
        response(Answer::Batch(WatchBatch::new(Revision(5), [event].into()).into())),
        response(Answer::of_range(RangeResponse {
            revision: Revision(5),
            kvs: vec![kv],
            count: 1,
            more: true,
        })),
        response(Answer::of_outcome(&Err(unknown("lost")))),
    ]
}

/// Whatever is understood of some bytes means the same when it is encoded again.
fn check(bytes: &[u8]) {
    match Request::decode(bytes).ok().and_then(|request| request.call) {
        Some(Call::Range(range)) => {
            if let Ok(read) = decode_range(range) {
                assert_eq!(decode_range(encode_range(read.clone()).unwrap()), Ok(read));
            }
        }
        Some(Call::Watch(watch)) => {
            if let Ok(watch) = watch.into_request() {
                assert_eq!(Watch::new(1, &watch).unwrap().into_request(), Ok(watch));
            }
        }
        _ => {}
    }
    match Response::decode(bytes).ok().and_then(|response| response.answer) {
        Some(Answer::Batch(batch)) => {
            assert_eq!(Batch::from(WatchBatch::from(batch.clone())), batch);
        }
        Some(answer) => {
            let outcome = answer.into_outcome();
            assert_eq!(Answer::of_outcome(&outcome).into_outcome(), outcome);
        }
        None => {}
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 4096,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn damaged_messages_are_refused_or_decoded_consistently(
        mut bytes in prop::sample::select(samples()),
        changes in prop::collection::vec(any::<(Index, u8)>(), 0..4),
        end in any::<Index>(),
    ) {
        for (at, byte) in changes {
            *at.get_mut(&mut bytes) = byte;
        }
        check(&bytes);
        check(&bytes[..end.index(bytes.len())]);
    }
}

#[test]
fn the_envelopes_keep_their_bytes() {
    assert_eq!(
        request(Call::KeepAlive(3)),
        b"\x0a\x0b\x09\x07\0\0\0\0\0\0\0\x10\x02\x10\x05\x48\x03"
    );
    assert_eq!(response(Answer::Accepted(())), b"\x08\x05\x10\x01\x32\0");
}

#[test]
fn an_unreadable_answer_leaves_the_outcome_unknown() {
    assert_eq!(Answer::Outcome("damaged".into()).into_error().certainty(), Certainty::Unknown);
}
