//! Forwards data between the two sides of a connection.
//!
//! Small amounts are copied through a buffer. While a side sends a lot, the kernel moves the data
//! from one socket to the other through a pipe (`splice`), which costs a fraction.
//!
//! Invariant: a connection has a buffer or a pipe only while data is transferred, because most
//! connections are idle most of the time.

mod pipes;

pub(crate) use pipes::Pipes;

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::task::Poll;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::task::coop::consume_budget;

/// Number of bytes from which a pipe pays off.
const SPLICE_THRESHOLD: usize = 256 * 1024;
/// Pieces smaller than this are copied, which is faster for them, however much was sent before.
const MIN_SPLICE_BYTES: usize = 4096;

/// Forwards data until both sides have ended or one fails; reads up to `size` bytes at a time.
pub(crate) async fn relay(
    mut client: TcpStream,
    mut pod: TcpStream,
    size: usize,
    pipes: &Pipes,
) -> io::Result<()> {
    let ((mut from_client, to_client), (mut from_pod, to_pod)) = (client.split(), pod.split());
    let mut response = pin!(pass(&mut from_pod, to_client, size, pipes));
    {
        let mut request = pin!(pass(&mut from_client, to_pod, size, pipes));
        tokio::select! {
            sent = &mut request => sent?,
            answered = &mut response => {
                answered?;
                return request.await;
            }
        }
    }
    // A client that has given up looks like one that waits, until a keep-alive probe is refused.
    tokio::select! {
        biased;
        answered = response => answered,
        _ = from_client.ready(Interest::ERROR) => Err(io::ErrorKind::ConnectionReset.into()),
    }
}

async fn pass(
    from: &mut ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    size: usize,
    pipes: &Pipes,
) -> io::Result<()> {
    let mut much = 0;
    loop {
        from.readable().await?;
        let pipe = if much < SPLICE_THRESHOLD { None } else { pipes.take() };
        let (bytes, ended) = match pipe {
            Some(pipe) => pipe.pass(from.as_ref(), to.as_ref()).await?,
            None => copy(from, &mut to, size).await?,
        };
        if ended {
            return to.shutdown().await;
        }
        much = streamed(much, bytes);
    }
}

/// The number of bytes received since the last small piece, after `bytes` more have arrived.
fn streamed(before: usize, bytes: usize) -> usize {
    match bytes {
        0 => before,
        1..MIN_SPLICE_BYTES => 0,
        _ => before + bytes,
    }
}

/// Copies the available data, but stops at [`SPLICE_THRESHOLD`], where a pipe is faster. Returns the number of
/// bytes, and whether the sender has ended.
async fn copy(
    from: &mut ReadHalf<'_>,
    to: &mut WriteHalf<'_>,
    size: usize,
) -> io::Result<(usize, bool)> {
    let (mut buffer, mut copied) = (Vec::with_capacity(size.max(1)), 0);
    let mut waited = false;
    while copied < SPLICE_THRESHOLD {
        buffer.clear();
        match read(from, &mut buffer).await? {
            Some(0) => return Ok((copied, true)),
            Some(length) => {
                to.write_all(&buffer).await?;
                (copied, waited) = (copied + length, false);
                if length < buffer.capacity() {
                    // No more data is available.
                    break;
                }
            }
            // The read may be pending only because the task has used up its budget.
            None if !waited => {
                consume_budget().await;
                waited = true;
            }
            None => break,
        }
    }
    Ok((copied, false))
}

/// Reads the available data; `None` if there is none. If a read does not fill the buffer, the next
/// `readable` waits without a system call. After `try_read_buf` it would not, which for small
/// messages would be every second call.
async fn read(from: &mut ReadHalf<'_>, buffer: &mut Vec<u8>) -> io::Result<Option<usize>> {
    let mut reading = pin!(from.read_buf(buffer));
    poll_fn(|cx| {
        Poll::Ready(match reading.as_mut().poll(cx) {
            Poll::Ready(read) => read.map(Some),
            Poll::Pending => Ok(None),
        })
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    /// Both ends of a connection.
    async fn connection() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let connecting = TcpStream::connect(listener.local_addr().unwrap());
        let (near, far) = tokio::join!(connecting, listener.accept());
        (near.unwrap(), far.unwrap().0)
    }

    async fn exchange(length: u32, size: usize, pipes: &Pipes) {
        let ((mut client, one), (other, mut pod)) = (connection().await, connection().await);
        let sent: Vec<u8> = (0..length).map(|at| at.to_le_bytes()[1]).collect();
        let answering = async {
            let mut heard = Vec::new();
            pod.read_to_end(&mut heard).await.unwrap();
            pod.write_all(&heard).await.unwrap();
            pod.shutdown().await.unwrap();
        };
        let asking = async {
            client.write_all(&sent).await.unwrap();
            client.shutdown().await.unwrap();
            let mut answer = Vec::new();
            client.read_to_end(&mut answer).await.unwrap();
            assert!(answer == sent, "{} bytes", answer.len());
        };
        let (ended, (), ()) = tokio::join!(relay(one, other, size, pipes), answering, asking);
        ended.unwrap();
    }

    #[tokio::test]
    async fn a_response_arrives_after_a_half_close() {
        let pipes = Pipes::new(2);
        exchange(10_000, 1000, &pipes).await;
        assert_eq!(pipes.idle(), 0, "little is copied");
        for _ in 0..3 {
            exchange(3_000_000, 1000, &pipes).await;
            assert!(
                (1..=2).contains(&pipes.idle()),
                "much goes through pipes, which are used again"
            );
        }
    }

    #[tokio::test]
    async fn a_client_that_is_gone_after_a_half_close_is_noticed_while_the_pod_is_silent() {
        let ((mut client, one), (other, mut pod)) = (connection().await, connection().await);
        let leaving = async {
            client.shutdown().await.unwrap();
            assert_eq!(pod.read(&mut [0]).await.unwrap(), 0);
            // It resets the connection, as its kernel does at a keep-alive probe.
            rustix::net::sockopt::set_socket_linger(&client, Some(std::time::Duration::ZERO))
                .unwrap();
            drop(client);
        };
        let pipes = Pipes::new(2);
        let (ended, ()) = tokio::join!(relay(one, other, 1000, &pipes), leaving);
        assert_eq!(ended.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
    }

    #[tokio::test]
    async fn bulk_and_interactive_traffic_may_alternate() {
        assert_eq!(
            (
                streamed(SPLICE_THRESHOLD, 0),
                streamed(SPLICE_THRESHOLD, 64),
                streamed(1, SPLICE_THRESHOLD)
            ),
            (SPLICE_THRESHOLD, 0, SPLICE_THRESHOLD + 1)
        );
        let pipes = Pipes::new(2);
        let ((mut client, one), (other, mut pod)) = (connection().await, connection().await);
        let talking = async {
            for length in [3_000_000, 4, 5, 3_000_000, 6] {
                let (sent, mut heard) = (vec![7; length], vec![0; length]);
                let (written, read) =
                    tokio::join!(client.write_all(&sent), pod.read_exact(&mut heard));
                written.and(read).unwrap();
                assert!(heard == sent, "{length} bytes");
            }
            client.shutdown().await.and(pod.shutdown().await).unwrap();
        };
        let (ended, ()) = tokio::join!(relay(one, other, 64 * 1024, &pipes), talking);
        ended.unwrap();
    }

    #[tokio::test]
    async fn bulk_data_is_relayed_with_any_number_of_pipes() {
        let pipes = Pipes::new(1);
        let taken = pipes.take().unwrap();
        assert!(pipes.take().is_none());
        exchange(3_000_000, 64 * 1024, &pipes).await;
        assert_eq!(pipes.idle(), 0);
        drop(taken);
        exchange(3_000_000, 64 * 1024, &pipes).await;
        assert_eq!(pipes.idle(), 1);
    }

    #[tokio::test]
    async fn a_broken_connection_discards_its_pipe() {
        let pipes = Pipes::new(2);
        let ((mut client, one), (other, mut pod)) = (connection().await, connection().await);
        let asking = async {
            let piece = vec![7; 100_000];
            while client.write_all(&piece).await.is_ok() {}
        };
        let answering = async {
            let mut heard = vec![0; SPLICE_THRESHOLD * 4];
            pod.read_exact(&mut heard).await.unwrap();
            drop(pod);
        };
        // Data left in the pipe must not leak into another connection.
        let (ended, (), ()) = tokio::join!(relay(one, other, 64 * 1024, &pipes), answering, asking);
        ended.unwrap_err();
        exchange(3_000_000, 64 * 1024, &pipes).await;
    }
}
