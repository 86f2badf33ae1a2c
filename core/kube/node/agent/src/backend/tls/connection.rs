//! The framing of packets on a connection: each follows its length in two bytes. A length of zero
//! is a keepalive.

use super::liveness::{Liveness, Step, TICK, Traffic};
use bytes::Bytes;
use quorate_seams::SharedClock;
use quorate_seams::sync::Mutex;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, split};
use tokio::sync::{Notify, mpsc};

/// Number of bytes that are sent or received at a time.
const BATCH: usize = 64 << 10;
/// If a batch takes this long, a full queue would delay every packet by seconds.
const SLOW_BATCH: Duration = Duration::from_millis(250);
/// The number of packets that stay in the queue then.
const SHORT_QUEUE: usize = 64;

/// Sends packets until their channel closes or the connection is not needed, and passes received
/// packets to `receive`.
///
/// # Errors
/// The connection is lost.
pub(super) async fn carry(
    io: impl AsyncRead + AsyncWrite + Send,
    packets: mpsc::Receiver<Bytes>,
    mut liveness: Liveness,
    clock: &SharedClock,
    receive: impl Fn(&[u8]) + Send,
) -> io::Result<()> {
    let (from, to) = split(io);
    let (traffic, keepalive) = (Mutex::<Traffic>::default(), Notify::new());
    let watch = async {
        loop {
            clock.tick(TICK).await;
            match liveness.tick(std::mem::take(&mut *traffic.lock())) {
                Step::Wait => {}
                Step::SendKeepalive => keepalive.notify_one(),
                Step::Lost => return Err(io::ErrorKind::TimedOut.into()),
                Step::Unused => return Ok(()),
            }
        }
    };
    tokio::select! {
        ended = receive_all(from, &traffic, receive) => ended,
        ended = send_all(to, packets, &keepalive, &traffic, clock) => ended,
        ended = watch => ended,
    }
}

async fn receive_all(
    from: impl AsyncRead + Unpin + Send,
    traffic: &Mutex<Traffic>,
    receive: impl Fn(&[u8]) + Send,
) -> io::Result<()> {
    let (mut from, mut packet) = (BufReader::with_capacity(BATCH, from), Vec::new());
    loop {
        let length = usize::from(from.read_u16().await?);
        packet.resize(length, 0);
        from.read_exact(&mut packet).await?;
        let mut traffic = traffic.lock();
        traffic.received_anything = true;
        if !packet.is_empty() {
            traffic.received_packet = true;
            receive(&packet);
        }
    }
}

async fn send_all(
    mut to: impl AsyncWrite + Unpin + Send,
    mut packets: mpsc::Receiver<Bytes>,
    keepalive: &Notify,
    traffic: &Mutex<Traffic>,
    clock: &SharedClock,
) -> io::Result<()> {
    let mut batch = Vec::with_capacity(2 * BATCH);
    loop {
        let first = tokio::select! {
            biased;
            packet = packets.recv() => packet,
            () = keepalive.notified() => Some(Bytes::new()),
        };
        let Some(first) = first else { return Ok(()) };
        traffic.lock().sent_packet |= !first.is_empty();
        add(&mut batch, &first);
        while batch.len() < BATCH
            && let Ok(packet) = packets.try_recv()
        {
            add(&mut batch, &packet);
        }
        let began = clock.now();
        to.write_all(&batch).await?;
        to.flush().await?;
        batch.clear();
        if clock.now() - began > SLOW_BATCH {
            while packets.len() > SHORT_QUEUE && packets.try_recv().is_ok() {}
        }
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

    fn nearby() -> Liveness {
        Liveness::new(Duration::ZERO, false)
    }

    #[tokio::test]
    async fn packets_arrive_whole_and_in_order() {
        let (near, far) = tokio::io::duplex(1000);
        let ((queue, packets), (_idle, none)) = (mpsc::channel(8), mpsc::channel(1));
        let (arrived, mut arrivals) = mpsc::unbounded_channel();
        let clock = SystemClock::shared();
        let there = Arc::clone(&clock);
        let receiving = spawn(async move {
            carry(far, none, nearby(), &there, |packet| arrived.send(packet.len()).unwrap()).await
        });
        let sending = spawn(async move { carry(near, packets, nearby(), &clock, |_| {}).await });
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
        let carried = spawn(async move { carry(near, packets, nearby(), &shared, |_| {}).await });
        while !carried.is_finished() {
            if clock.next_deadline().is_some() {
                clock.advance(TICK);
            }
            tokio::task::yield_now().await;
        }
        let error = carried.join().await.unwrap().unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
