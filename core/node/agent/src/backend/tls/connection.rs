//! The framing of packets on a connection: each follows its length in two bytes. A length of zero
//! is a keepalive.

use bytes::Bytes;
use quorate_seams::{SharedClock, timeout};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, split};
use tokio::sync::mpsc;

/// Idle time after which a keepalive is sent.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// A connection is lost when nothing has arrived for this time. Detection takes at most twice as
/// long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4);
/// Number of bytes that are sent or received at a time.
const BATCH: usize = 64 << 10;

/// Sends packets until their channel closes, and passes received packets to `receive`.
///
/// # Errors
/// The connection is lost.
pub(super) async fn carry(
    io: impl AsyncRead + AsyncWrite + Send,
    packets: mpsc::Receiver<Bytes>,
    clock: &SharedClock,
    receive: impl Fn(&[u8]) + Send,
) -> io::Result<()> {
    let (from, to) = split(io);
    let has_received = AtomicBool::new(true);
    tokio::select! {
        ended = receive_all(from, &has_received, receive) => ended,
        ended = send_all(to, packets, clock) => ended,
        () = silence(&has_received, clock) => Err(io::ErrorKind::TimedOut.into()),
    }
}

async fn silence(has_received: &AtomicBool, clock: &SharedClock) {
    while has_received.swap(false, Ordering::Relaxed) {
        clock.sleep(IDLE_TIMEOUT).await;
    }
}

async fn receive_all(
    from: impl AsyncRead + Unpin + Send,
    has_received: &AtomicBool,
    receive: impl Fn(&[u8]) + Send,
) -> io::Result<()> {
    let (mut from, mut packet) = (BufReader::with_capacity(BATCH, from), Vec::new());
    loop {
        let length = usize::from(from.read_u16().await?);
        packet.resize(length, 0);
        from.read_exact(&mut packet).await?;
        has_received.store(true, Ordering::Relaxed);
        if !packet.is_empty() {
            receive(&packet);
        }
    }
}

async fn send_all(
    mut to: impl AsyncWrite + Unpin + Send,
    mut packets: mpsc::Receiver<Bytes>,
    clock: &SharedClock,
) -> io::Result<()> {
    let mut batch = Vec::with_capacity(2 * BATCH);
    loop {
        match packets.try_recv() {
            Ok(packet) => add(&mut batch, &packet),
            Err(_) => match timeout(&**clock, KEEPALIVE_INTERVAL, packets.recv()).await {
                Some(Some(packet)) => add(&mut batch, &packet),
                Some(None) => return Ok(()),
                None => add(&mut batch, &[]),
            },
        }
        while batch.len() < BATCH
            && let Ok(packet) = packets.try_recv()
        {
            add(&mut batch, &packet);
        }
        to.write_all(&batch).await?;
        to.flush().await?;
        batch.clear();
    }
}

/// Appends a packet. The length of an IPv4 packet always fits into two bytes.
fn add(batch: &mut Vec<u8>, packet: &[u8]) {
    if let Ok(length) = u16::try_from(packet.len()) {
        batch.extend_from_slice(&length.to_be_bytes());
        batch.extend_from_slice(packet);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::{ManualClock, SystemClock, spawn};
    use std::sync::Arc;

    #[tokio::test]
    async fn packets_arrive_whole_and_in_order() {
        let (near, far) = tokio::io::duplex(1000);
        let ((queue, packets), (_idle, none)) = (mpsc::channel(8), mpsc::channel(1));
        let (arrived, mut arrivals) = mpsc::unbounded_channel();
        let clock = SystemClock::shared();
        let there = Arc::clone(&clock);
        let receiving = spawn(async move {
            carry(far, none, &there, |packet| arrived.send(packet.len()).unwrap()).await
        });
        let sending = spawn(async move { carry(near, packets, &clock, |_| {}).await });
        for length in [1, 65_535, 1500] {
            queue.send(vec![7_u8; length].into()).await.unwrap();
            assert_eq!(arrivals.recv().await, Some(length));
        }
        drop(queue);
        assert!(sending.join().await.unwrap().is_ok());
        assert!(receiving.join().await.unwrap().is_err(), "the connection is over");
    }

    #[tokio::test]
    async fn a_silent_connection_times_out() {
        let (near, _far) = tokio::io::duplex(1 << 20);
        let (_queue, packets) = mpsc::channel(1);
        let clock = ManualClock::new();
        let shared: SharedClock = clock.clone();
        let carried = spawn(async move { carry(near, packets, &shared, |_| {}).await });
        while !carried.is_finished() {
            if clock.next_deadline().is_some() {
                clock.advance(KEEPALIVE_INTERVAL);
            }
            tokio::task::yield_now().await;
        }
        let error = carried.join().await.unwrap().unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
