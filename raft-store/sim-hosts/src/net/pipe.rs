//! One direction of a stream. It keeps the order, adds delays, and breaks if the link stays cut, or keeps
//! losing a large message.

use super::Net;
use crate::wan::Flow;
use quorate_seams::Monotonic;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// How long a connection survives a cut link, by default.
const KEEP_ALIVE: Duration = Duration::from_millis(600);
/// The additional delay of a stream's data after packet loss.
const RETRANSMIT: Duration = Duration::from_millis(60);
/// How often a cut link is checked before the connection breaks.
const POLLS: u32 = 30;
/// How often a large message is sent again while its link loses it.
const RETRANSMIT_LARGE: Duration = Duration::from_millis(200);

/// The direction of a stream.
#[derive(Clone, Copy, Debug)]
pub enum Traffic {
    /// From the client to the server.
    Requests,
    /// From the server to the client.
    Replies,
}

impl Traffic {
    /// The divisor for the configured rate of connection resets.
    fn reset_divisor(self) -> u64 {
        match self {
            Self::Requests => 1,
            Self::Replies => 16,
        }
    }
}

/// An item on its way: a value, or the proper end of the stream.
#[derive(Debug)]
enum Item<T> {
    Value(T),
    End,
}

#[derive(Debug)]
struct InFlight<T> {
    item: Item<T>,
    bytes: usize,
    arrives: Monotonic,
}

/// The sending end.
#[derive(Debug)]
pub struct Sender<T> {
    net: Arc<Net>,
    flow: Flow,
    last: Monotonic,
    queue: mpsc::UnboundedSender<InFlight<T>>,
}

/// The receiving end.
#[derive(Debug)]
pub struct Receiver<T> {
    net: Arc<Net>,
    flow: Flow,
    traffic: Traffic,
    keep_alive: Duration,
    queue: mpsc::UnboundedReceiver<InFlight<T>>,
}

/// What the receiver gets.
#[derive(Debug)]
pub enum Received<T> {
    /// The next value.
    Value(T),
    /// The sender has ended the stream.
    End,
    /// The sender has vanished, the link is cut, or the connection was reset.
    Broken,
}

/// Opens one direction of a stream.
pub fn pipe<T>(net: &Arc<Net>, flow: Flow, traffic: Traffic) -> (Sender<T>, Receiver<T>) {
    let (send, receive) = mpsc::unbounded_channel();
    let sender = Sender { net: Arc::clone(net), flow, last: net.clock.now(), queue: send };
    (
        sender,
        Receiver { net: Arc::clone(net), flow, traffic, keep_alive: KEEP_ALIVE, queue: receive },
    )
}

impl<T> Sender<T> {
    /// False if the receiver is gone.
    pub fn send(&mut self, value: T, bytes: usize) -> bool {
        self.push(Item::Value(value), bytes)
    }

    /// Waits until the receiver is gone.
    pub async fn closed(&self) {
        self.queue.closed().await;
    }

    /// Ends the stream properly.
    pub fn end(mut self) {
        self.push(Item::End, 0);
    }

    fn push(&mut self, item: Item<T>, bytes: usize) -> bool {
        let lost = self.net.chance(self.net.state.lock().network_faults.loss);
        let extra = if lost { RETRANSMIT } else { Duration::ZERO };
        let delay = self.net.delay() + extra + self.net.wan.send(self.flow, bytes);
        self.last = self.last.max(self.net.clock.now() + delay);
        self.queue.send(InFlight { item, bytes, arrives: self.last }).is_ok()
    }
}

impl<T> Receiver<T> {
    /// Sets how long the connection survives a cut link.
    #[must_use]
    pub fn keep_alive(self, keep_alive: Duration) -> Self {
        Self { keep_alive, ..self }
    }

    /// Waits for what arrives next.
    pub async fn receive(&mut self) -> Received<T> {
        let Some(InFlight { item, bytes, arrives }) = self.queue.recv().await else {
            return Received::Broken;
        };
        let clock = &self.net.clock;
        clock.sleep_until(arrives).await;
        if let Some(given_up) = self.net.hangs_until(self.flow, bytes) {
            while self.net.is_black_hole(self.flow) {
                if clock.now() >= given_up {
                    self.queue.close();
                    return Received::Broken;
                }
                clock.sleep(RETRANSMIT_LARGE).await;
            }
        }
        let give_up = clock.now() + self.keep_alive;
        while self.net.is_cut(self.flow) {
            if clock.now() >= give_up {
                self.queue.close();
                return Received::Broken;
            }
            clock.sleep(self.keep_alive / POLLS).await;
        }
        if self
            .net
            .chance(self.net.state.lock().network_faults.reset / self.traffic.reset_divisor())
        {
            self.queue.close();
            return Received::Broken;
        }
        match item {
            Item::Value(value) => Received::Value(value),
            Item::End => Received::End,
        }
    }
}
