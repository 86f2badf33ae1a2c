//! Entry points of the fuzz targets for messages between members; the ordinary tests run them on
//! the committed corpora and on random bytes.
//!
//! They accept any bytes and panic only if an invariant is broken.

#![allow(clippy::missing_panics_doc, reason = "a panic is what a fuzz target reports")]

use crate::incarnation::LogIncarnation;
use crate::scratch::Scratch;
use crate::snapshot::{Checksums, SnapshotReceiver, Traffic};
use crate::wire::{
    Frame, decode_append, decode_append_reply, decode_held, decode_hello_request,
    decode_hello_response, decode_membership, decode_offer, decode_payload, decode_reply,
    decode_transfer, decode_transfer_reply, decode_vote, decode_vote_reply, decode_vote_request,
    encode_append, encode_membership, encode_offer, encode_payload, encode_vote,
    encode_vote_request,
};
use bytes::Bytes;
use std::path::Path;
use std::sync::LazyLock;
use tokio::runtime::{Builder, Runtime};

/// Shared by all inputs: starting its threads takes longer than receiving a snapshot.
static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_current_thread().build().expect("a runtime without timers"));

/// Decodes arbitrary bytes as every kind of message; those with a canonical encoding must encode to
/// the same bytes again.
pub fn wire(data: &[u8]) {
    let bytes = || Bytes::copy_from_slice(data);
    if let Ok(vote) = decode_vote(bytes()) {
        assert_eq!(decode_vote(encode_vote(&vote)).ok(), Some(vote));
    }
    if let Ok((incarnation, request)) = decode_vote_request(bytes()) {
        let again = decode_vote_request(encode_vote_request(&request, incarnation));
        assert_eq!(again.ok(), Some((incarnation, request)));
    }
    if let Ok((envelope, request)) = decode_append(bytes()) {
        let again = decode_append(encode_append(&request, &envelope));
        let again = again.expect("what was read can be written");
        assert_eq!(format!("{again:?}"), format!("{:?}", (envelope, request)));
    }
    if let Ok(membership) = decode_membership(&bytes()) {
        assert_eq!(decode_membership(&encode_membership(&membership)).ok(), Some(membership));
    }
    if let Ok(payload) = decode_payload(&bytes()) {
        let again = decode_payload(&encode_payload(&payload)).expect("can be read again");
        assert_eq!(format!("{again:?}"), format!("{payload:?}"));
    }
    let _ = decode_append_reply(bytes());
    let _ = decode_held(bytes());
    if let Ok(files) = decode_offer(bytes()) {
        assert_eq!(decode_offer(encode_offer(&files)).ok(), Some(files));
    }
    let _ = decode_reply(bytes());
    let _ = decode_hello_response(bytes());
    let _ = decode_hello_request(bytes());
    let _ = decode_transfer(bytes());
    let _ = decode_transfer_reply(bytes());
    let _ = decode_vote_reply(bytes());
}

/// Receives a snapshot of arbitrary frames, each preceded by its length in two bytes. Nothing may
/// be written outside the scratch directory.
pub fn snapshot(data: &[u8], scratch: &Path) {
    let mut frames = Vec::new();
    let mut rest = data;
    while let Some((length, tail)) = rest.split_first_chunk::<2>() {
        let (frame, tail) = tail.split_at(usize::from(u16::from_le_bytes(*length)).min(tail.len()));
        if let Ok(read) = Frame::decode(Bytes::copy_from_slice(frame)) {
            let written = read.clone().encode();
            assert_eq!(Frame::decode(written).ok(), Some(read));
        }
        frames.push(Ok(Bytes::copy_from_slice(frame)));
        rest = tail;
    }
    // A transfer without a header ends at its first frame.
    let Some(Ok(first)) = frames.first() else { return };
    let Ok(Frame::Header(_)) = Frame::decode(first.clone()) else { return };
    // A header may announce files of any size, but only the bytes that arrive are written.
    let Ok(scratch) = Scratch::open(scratch) else { return };
    RUNTIME.block_on(async {
        let receiver =
            SnapshotReceiver::new(scratch, None, Checksums::default(), Traffic::default());
        let half = frames.len() / 2;
        let broken = frames[..half].to_vec();
        // What a broken transfer leaves behind must not harm the next one.
        let any = LogIncarnation::new(0);
        let _ = receiver.receive(futures::stream::iter(broken), &any).await;
        let _ = receiver.receive(futures::stream::iter(frames), &any).await;
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::tests::chunk;
    use crate::types::{Payload, Proposal, Vote};
    use crate::wire::File;
    use quorate_test_support::fuzz::feed;
    use std::path::PathBuf;

    fn corpus(target: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz/corpus").join(target)
    }

    #[test]
    fn the_wire_fuzz_target_passes_on_mutated_seeds() {
        feed("wire", 5000, &[], wire);
    }

    #[test]
    fn the_snapshot_fuzz_target_passes_on_mutated_seeds() {
        // Received files are synced, which costs nothing in memory.
        let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let scratch = dir.path().join("scratch");
        feed("snapshot", 1000, &[], |input| snapshot(input, &scratch));
        let names: Vec<_> = std::fs::read_dir(dir.path()).unwrap().collect();
        assert_eq!(names.len(), 1, "nothing is written beside the scratch directory");
    }

    fn framed(frames: Vec<Frame>) -> Vec<u8> {
        let frame = |frame: Frame| {
            let bytes = frame.encode();
            [&u16::try_from(bytes.len()).unwrap().to_le_bytes()[..], &bytes].concat()
        };
        frames.into_iter().flat_map(frame).collect()
    }

    fn header(names: &[(&str, u64)]) -> Frame {
        let file = |(name, length): &(&str, u64)| File {
            name: (*name).to_owned(),
            length: *length,
            ..File::default()
        };
        crate::snapshot::tests::header(names.iter().map(file).collect())
    }

    /// Regenerates the committed corpora; they change only with the format.
    #[test]
    #[ignore = "writes into the source tree"]
    fn write_the_corpora() {
        let write = |target: &str, name: &str, bytes: &[u8]| {
            std::fs::create_dir_all(corpus(target)).unwrap();
            std::fs::write(corpus(target).join(name), bytes).unwrap();
        };
        let whole = [header(&[("a", 3), ("b", 0)]), chunk(0, 0, b"abc"), Frame::End];
        write("snapshot", "whole", &framed(whole.into()));
        let pieces = [header(&[("a", 4)]), chunk(0, 0, b"ab"), chunk(0, 2, b"cd"), Frame::End];
        write("snapshot", "pieces", &framed(pieces.into()));
        let too_many = [header(&[("a", 1)]), chunk(0, 0, b"a"), chunk(1, 0, b"b"), Frame::End];
        write("snapshot", "a-file-too-many", &framed(too_many.into()));
        let outside = [header(&[("../evil", 1)]), chunk(0, 0, b"a"), Frame::End];
        write("snapshot", "outside", &framed(outside.into()));
        write("wire", "vote", &encode_vote(&Vote::new_committed(3, 1)));
        let proposal = Payload::Normal(Proposal::of(b"command"));
        write("wire", "payload", &encode_payload(&proposal));
        write("wire", "blank", &encode_payload(&Payload::Blank));
    }
}
