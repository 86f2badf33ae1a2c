//! Sessions of `exec` and `attach`, carried over one connection between a server and the pod's node.

use crate::kubelet_api::frame::{NodeFrame, ServerFrame};
use bytes::Bytes;
use futures::channel::mpsc;
use futures::sink::SinkExt;
use futures::stream::{self, BoxStream, StreamExt};
use quorate_executor::{Error, ExecEvent, ExecSession, TerminalSize};
use quorate_seams::{Task, spawn};
use std::pin::pin;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf, split};

/// The number of chunks that may wait to be sent.
const SEND_QUEUE_LENGTH: usize = 8;

/// The node's side: forwards input and output until the command has ended or the server disconnects.
pub(crate) async fn serve(io: impl AsyncRead + AsyncWrite + Send + Unpin, session: ExecSession) {
    let (mut from, mut to) = split(io);
    let ExecSession { mut input, mut resize, mut events } = session;
    let receive = async {
        while let Ok(Some(frame)) = ServerFrame::read(&mut from).await {
            // This fails if the command has closed its input or has no terminal, which does not end the session.
            let _ = match frame {
                ServerFrame::Input(bytes) => input.send(bytes).await,
                ServerFrame::EndOfInput => input.close().await,
                ServerFrame::Size(size) => resize.send(size).await,
            };
        }
    };
    let send = async {
        while let Some(event) = events.next().await {
            let frame = match event {
                Ok(event) => NodeFrame::Event(event),
                Err(error) => NodeFrame::Failed(error.to_string()),
            };
            if frame.write(&mut to).await.is_err() {
                return;
            }
        }
    };
    let mut receive = pin!(receive);
    tokio::select! {
        () = &mut receive => return,
        () = send => {}
    }
    // Only the server closes the connection: closing it here with unread input would discard the last output. If this
    // shutdown fails, the server has already closed it.
    let _ = to.shutdown().await;
    receive.await;
}

/// The server's side: a session like that of an executor in the same process.
pub(crate) fn join<T>(io: T) -> ExecSession
where
    T: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let (from, to) = split(io);
    let (input, inputs) = mpsc::channel::<Bytes>(SEND_QUEUE_LENGTH);
    let (resize, sizes) = mpsc::channel::<TerminalSize>(SEND_QUEUE_LENGTH);
    let inputs = inputs.map(ServerFrame::Input).chain(stream::iter([ServerFrame::EndOfInput]));
    let frames = stream::select(inputs, sizes.map(ServerFrame::Size)).boxed();
    let gone = |_| lost("the session has ended".to_owned());
    ExecSession {
        input: Box::pin(input.sink_map_err(gone)),
        resize: Box::pin(resize.sink_map_err(gone)),
        events: events(from, spawn(send(to, frames))),
    }
}

async fn send<T: AsyncWrite>(mut to: WriteHalf<T>, mut frames: BoxStream<'static, ServerFrame>) {
    while let Some(frame) = frames.next().await {
        // The reading half reports the lost connection.
        if frame.write(&mut to).await.is_err() {
            return;
        }
    }
    // Closing the connection would end the whole session, not only its input.
    std::future::pending::<()>().await;
}

/// The events that the node sends, up to the exit code or an error.
fn events<T: AsyncRead + Send + 'static>(
    from: ReadHalf<T>,
    sending: Task<()>,
) -> BoxStream<'static, Result<ExecEvent, Error>> {
    let next = |state: Option<(ReadHalf<T>, Task<()>)>| async move {
        let (mut from, sending) = state?;
        match NodeFrame::read(&mut from).await {
            Ok(Some(NodeFrame::Event(exited @ ExecEvent::Exited(_)))) => Some((Ok(exited), None)),
            Ok(Some(NodeFrame::Event(event))) => Some((Ok(event), Some((from, sending)))),
            Ok(Some(NodeFrame::Failed(reason))) => Some((Err(lost(reason)), None)),
            Ok(None) => None,
            Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => {
                Some((Err(lost("the connection is lost".to_owned())), None))
            }
            Err(error) => Some((Err(lost(error.to_string())), None)),
        }
    };
    stream::unfold(Some((from, sending)), next).boxed()
}

fn lost(reason: String) -> Error {
    Error::Unreachable { executor: "node", reason }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A command that echoes its input until the input ends.
    fn echo() -> ExecSession {
        let (input, inputs) = mpsc::channel::<Bytes>(1);
        let echo = inputs.map(|bytes| Ok(ExecEvent::Stdout(bytes)));
        let events = echo.chain(stream::iter([Ok(ExecEvent::Exited(3))])).boxed();
        ExecSession::new(Box::pin(input.sink_map_err(|_| lost(String::new()))), events)
    }

    #[tokio::test]
    async fn a_remote_session_forwards_input_output_and_exit_code() {
        let (near, far) = tokio::io::duplex(1024);
        let node = spawn(serve(far, echo()));
        let mut session = join(near);
        session.resize.send(TerminalSize { columns: 1, rows: 1 }).await.unwrap();
        session.input.send("hello".into()).await.unwrap();
        let event = session.events.next().await.unwrap().unwrap();
        assert_eq!(event, ExecEvent::Stdout("hello".into()));
        session.input.close().await.unwrap();
        let rest: Vec<_> = session.events.collect().await;
        assert!(matches!(rest[..], [Ok(ExecEvent::Exited(3))]), "{rest:?}");
        node.join().await;
    }

    #[tokio::test]
    async fn a_server_that_leaves_ends_the_session() {
        let (near, far) = tokio::io::duplex(1024);
        let node = spawn(serve(far, echo()));
        drop(join(near));
        assert_eq!(node.join().await, Some(()));
    }
}
