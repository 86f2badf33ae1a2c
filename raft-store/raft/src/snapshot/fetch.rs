//! A snapshot that the receiver asks for, frame by frame, because it has lost its state.
//! Any member can send it: a state holds only committed entries.

use super::{Checksums, ReceivedSnapshot, SnapshotReceiver, Traffic};
use crate::incarnation::LogIncarnation;
use crate::scratch::Scratch;
use crate::transport::CallError;
use crate::wire::{self, FetchRequest};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use std::io;
use std::time::Duration;

/// Time limit for a frame. Before the first one, the sender reads its whole state.
pub(crate) const FRAME: Duration = Duration::from_secs(600);

/// Receives the state of a member by a function that calls [`crate::Method::FetchSnapshot`].
/// `request` begins the transfer.
pub(crate) async fn fetch_by<'a>(
    call: &'a (dyn Fn(Bytes) -> BoxFuture<'a, Result<Bytes, CallError>> + Sync),
    request: FetchRequest,
    scratch: &Scratch,
) -> Result<ReceivedSnapshot, io::Error> {
    let frames = stream::unfold(request, |request| async move {
        let frame = call(wire::encode_message(&request)).await;
        Some((frame.map_err(|error| error.to_string()), FetchRequest { begin: None, ..request }))
    });
    let frames: BoxStream<'_, Result<Bytes, String>> = frames.boxed();
    let receiver =
        SnapshotReceiver::new(scratch.clone(), None, Checksums::default(), Traffic::default());
    receiver.receive(frames, &LogIncarnation::new(request.incarnation)).await
}
