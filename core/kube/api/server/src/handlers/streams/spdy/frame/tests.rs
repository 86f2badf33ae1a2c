use super::*;
use proptest::prelude::*;

fn decode(pieces: &[&[u8]]) -> Result<Vec<Frame>, SpdyError> {
    let (mut decoder, mut frames) = (Decoder::new(), Vec::new());
    for piece in pieces {
        decoder.push(piece);
        while let Some(frame) = decoder.next()? {
            frames.push(frame);
        }
    }
    Ok(frames)
}

/// Joins consecutive parts of a data frame, because they may be split anywhere.
fn joined(frames: Vec<Frame>) -> Vec<Frame> {
    let mut all: Vec<Frame> = Vec::new();
    for frame in frames {
        if let (
            Some(Frame::Data { stream, bytes, fin }),
            Frame::Data { stream: next, bytes: more, fin: end },
        ) = (all.last_mut(), &frame)
            && stream == next
            && !*fin
        {
            *bytes = [&bytes[..], more].concat().into();
            *fin = *end;
            continue;
        }
        all.push(frame);
    }
    all
}

fn frame() -> impl Strategy<Value = Frame> {
    let stream = 1_u32..0x7fff_ffff;
    let headers = proptest::collection::vec(("[a-z0-9-]{0,12}", "[ -~]{0,40}"), 0..5);
    let data = proptest::collection::vec(any::<u8>(), 0..300);
    prop_oneof![
        (stream.clone(), headers, any::<bool>()).prop_map(|(stream, headers, fin)| Frame::Open {
            stream,
            headers,
            fin
        }),
        stream.clone().prop_map(|stream| Frame::Reply { stream }),
        (stream.clone(), data, any::<bool>()).prop_map(|(stream, data, fin)| Frame::Data {
            stream,
            bytes: data.into(),
            fin
        }),
        (stream, any::<u32>()).prop_map(|(stream, status)| Frame::Reset { stream, status }),
        any::<u32>().prop_map(Frame::Ping),
        Just(Frame::GoAway),
    ]
}

proptest! {
    #[test]
    fn frames_survive_however_their_bytes_are_cut(
        frames in proptest::collection::vec(frame(), 0..12),
        size in 1_usize..200,
    ) {
        let mut encoder = Encoder::new();
        let bytes: Vec<Bytes> =
            frames.iter().map(|frame| encoder.encode(frame).unwrap()).collect();
        let bytes = bytes.concat();
        let pieces: Vec<&[u8]> = bytes.chunks(size).collect();
        prop_assert_eq!(joined(decode(&pieces).unwrap()), joined(frames));
    }

    #[test]
    fn nonsense_is_refused_or_waits_but_never_panics(
        bytes in proptest::collection::vec(any::<u8>(), 0..400),
        control in any::<bool>(),
    ) {
        let mut bytes = bytes;
        if control && bytes.len() > 8 {
            // Makes control frames more likely than chance would.
            let kind = bytes[3] % 10;
            bytes[..6].copy_from_slice(&[0x80, 3, 0, kind, 0, 0]);
        }
        // The result does not matter, as long as there is one.
        let _ = decode(&[&bytes]);
    }
}

#[test]
fn oversized_frames_and_other_versions_are_rejected() {
    let version = decode(&[&[0x80, 2, 0, 1, 0, 0, 0, 0]]).unwrap_err();
    assert!(matches!(version, SpdyError::Version(2)), "{version}");
    let long = decode(&[&[0x80, 3, 0, 1, 0, 0xff, 0xff, 0xff]]).unwrap_err();
    assert!(matches!(long, SpdyError::TooLong(0x00ff_ffff)), "{long}");
    let short = decode(&[&[0x80, 3, 0, 6, 0, 0, 0, 2, 1, 2]]).unwrap_err();
    assert!(matches!(short, SpdyError::Short(6)), "{short}");
}

#[test]
fn data_is_passed_on_before_its_frame_is_whole() {
    let frames = decode(&[&[0, 0, 0, 5, 1, 0, 0, 4, b'a', b'b'], b"cd"]).unwrap();
    let data = |bytes: &'static [u8], fin| Frame::Data { stream: 5, bytes: bytes.into(), fin };
    assert_eq!(frames, [data(b"ab", false), data(b"cd", true)]);
}
