//! Limits the memory held for clients: responses that they have not read yet, and bodies that they are sending, in
//! bytes, for all connections of an API together.
//!
//! Lists reserve memory before they read their next part, and bodies before they are read at all; everything else is
//! counted as it is produced.
//!
//! Invariants: a user gets more memory only if at least as much as it already holds stays free, so clients that read
//! are not delayed by those that do not. While there is room, no client is disconnected, unless it has made no
//! progress for hours. When there is none, the user for whom most is held loses the connection that has made no
//! progress for longest.

use super::cpu_share::{CpuShare, CpuShares, PermitWait};
use super::large_body::LARGE_BYTES;
use super::rate_limit::RateLimit;
use super::uploads::{UploadPermit, Uploads};
use super::wakeups::Wakeups;
use crate::protocol::response::ResponseBody;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, SizeHint};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::Semaphore;

/// The default limit for all clients together.
pub(crate) const LIMIT: usize = 128 << 20;
/// A client that has made no progress for this time may be disconnected.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);
/// A client that has made no progress for this time counts as gone, as for sessions with pods in Kubernetes.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4 * 3600);
/// Time between two searches for such clients.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// How often a request that waits for memory tries again.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Minimum time between two disconnections, in which the memory of the first client becomes free.
const DISCONNECT_INTERVAL: Duration = Duration::from_millis(10);

/// This many users keep their entries between requests, which then allocate none.
const KEPT_USERS: usize = 64;

/// The memory held for all clients. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Backlog(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    clock: SharedClock,
    held: Mutex<BacklogState>,
    shares: CpuShares,
    rate_limit: Mutex<RateLimit>,
    uploads: Uploads,
}

#[derive(Debug)]
struct BacklogState {
    limit: usize,
    bytes: usize,
    /// The number of the next piece.
    next: u64,
    users: BTreeMap<Arc<str>, UserBacklog>,
    disconnects: u64,
    last_disconnect: Option<Monotonic>,
    last_idle_check: Option<Monotonic>,
}

#[derive(Debug, Default)]
struct UserBacklog {
    bytes: usize,
    /// By number, the oldest piece first.
    pieces: BTreeMap<u64, Piece>,
}

#[derive(Debug)]
struct Piece {
    bytes: usize,
    since: Monotonic,
    /// The connection that has to read or send it; `None` while the server produces it.
    signal: Option<CloseSignal>,
}

/// Closes a connection: a semaphore that never has permits and is closed for that purpose.
#[derive(Clone, Debug)]
struct CloseSignal(Arc<Semaphore>);

impl Backlog {
    pub(crate) fn new(clock: SharedClock) -> Self {
        let held = BacklogState {
            limit: LIMIT,
            bytes: 0,
            next: 0,
            users: BTreeMap::new(),
            disconnects: 0,
            last_disconnect: None,
            last_idle_check: None,
        };
        let (held, rate_limit) = (Mutex::new(held), Mutex::new(RateLimit::new()));
        Self(Arc::new(Shared {
            clock,
            held,
            shares: CpuShares::new(),
            rate_limit,
            uploads: Uploads::default(),
        }))
    }

    /// The limit on bytes per second.
    pub(crate) fn rate_limit(&self) -> MutexGuard<'_, RateLimit> {
        self.0.rate_limit.lock()
    }

    /// Sets the limit.
    pub(crate) fn limit(&self, bytes: usize) {
        self.0.held.lock().limit = bytes;
    }

    /// How many bytes are held, and how many clients were disconnected.
    pub(crate) fn figures(&self) -> (usize, u64) {
        let held = self.0.held.lock();
        (held.bytes, held.disconnects)
    }

    /// A client that has just connected; its user is not known yet.
    pub(crate) fn client(&self) -> Client {
        let signal = CloseSignal(Arc::new(Semaphore::new(0)));
        Client {
            shared: Arc::clone(&self.0),
            signal,
            share: self.0.shares.of(""),
            is_producing: None,
        }
    }
}

impl BacklogState {
    fn add(&mut self, user: &Arc<str>, piece: Piece) -> u64 {
        let number = self.next;
        self.next += 1;
        self.bytes += piece.bytes;
        let own = self.users.entry(Arc::clone(user)).or_default();
        own.bytes += piece.bytes;
        own.pieces.insert(number, piece);
        number
    }

    fn shrink(&mut self, user: &str, number: u64, bytes: usize) {
        let Some(own) = self.users.get_mut(user) else { return };
        let Some(piece) = own.pieces.get_mut(&number) else { return };
        let less = piece.bytes.saturating_sub(bytes);
        piece.bytes -= less;
        own.bytes -= less;
        self.bytes -= less;
    }

    fn remove(&mut self, user: &str, number: u64) {
        let Some(own) = self.users.get_mut(user) else { return };
        if let Some(piece) = own.pieces.remove(&number) {
            own.bytes -= piece.bytes;
            self.bytes -= piece.bytes;
        }
        if own.pieces.is_empty() && self.users.len() > KEPT_USERS {
            self.users.remove(user);
        }
    }

    /// From now on a piece waits for this connection, or for the server; it becomes the newest one.
    fn renew(
        &mut self,
        user: &Arc<str>,
        number: u64,
        signal: Option<CloseSignal>,
        now: Monotonic,
    ) -> u64 {
        let piece = self.users.get(user).and_then(|own| own.pieces.get(&number));
        let bytes = piece.map_or(0, |piece| piece.bytes);
        self.remove(user, number);
        self.add(user, Piece { bytes, since: now, signal })
    }

    /// Whether a user can have this many more bytes: at least as much as it already holds must stay free.
    fn has_room(&self, user: &str, bytes: usize) -> bool {
        let own = self.users.get(user).map_or(0, |own| own.bytes);
        self.bytes == 0 || own + self.bytes + bytes <= self.limit
    }

    /// Disconnects the client that has made no progress for longest, of the user for whom most is held.
    fn disconnect_stalled(&mut self, now: Monotonic) {
        if self.last_disconnect.is_some_and(|last| now - last < DISCONNECT_INTERVAL) {
            return;
        }
        let stalled = |own: &'_ UserBacklog| {
            let mut waiting = own.pieces.values().filter_map(|piece| {
                let signal = piece.signal.as_ref().filter(|signal| !signal.0.is_closed())?;
                Some((piece.since, signal.clone()))
            });
            let (since, signal) = waiting.next()?;
            (now - since >= STALL_TIMEOUT).then_some((own.bytes, signal))
        };
        let stalled = self.users.values().filter_map(stalled);
        let Some((_, signal)) = stalled.max_by_key(|(bytes, _)| *bytes) else { return };
        signal.0.close();
        self.disconnects += 1;
        self.last_disconnect = Some(now);
    }

    /// Disconnects clients that have made no progress for hours.
    fn disconnect_idle(&mut self, now: Monotonic) {
        if self.last_idle_check.is_some_and(|last| now - last < IDLE_CHECK_INTERVAL) {
            return;
        }
        self.last_idle_check = Some(now);
        for own in self.users.values() {
            let old = own.pieces.values().take_while(|piece| now - piece.since >= IDLE_TIMEOUT);
            for signal in old.filter_map(|piece| piece.signal.as_ref()) {
                self.disconnects += u64::from(!signal.0.is_closed());
                signal.0.close();
            }
        }
    }
}

/// A connection and its user.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    shared: Arc<Shared>,
    signal: CloseSignal,
    share: CpuShare,
    /// Whether the response to its request is within [`Client::produce`].
    is_producing: Option<Arc<AtomicBool>>,
}

impl Client {
    /// The same client, after the authentication of a request.
    pub(crate) fn named(&self, user: &str) -> Self {
        let (share, now) = (self.shared.shares.of(user), self.shared.clock.now());
        self.shared.rate_limit.lock().note_request(share.user(), now);
        Self {
            shared: Arc::clone(&self.shared),
            signal: self.signal.clone(),
            share,
            is_producing: None,
        }
    }

    /// The same for a request that may call [`Client::produce`].
    pub(super) fn long_running(self) -> Self {
        Self { is_producing: Some(Arc::default()), ..self }
    }

    /// The same for the body of one HTTP/2 stream, if there is room for it. When that stalls, only the returned client
    /// is [disconnected](Client::disconnected), not the connection.
    pub(crate) fn upload(&self, length: Option<u64>) -> Option<(Self, UploadPermit<'_>)> {
        let permit = self.shared.uploads.acquire(self.user(), length)?;
        Some((Self { signal: CloseSignal(Arc::new(Semaphore::new(0))), ..self.clone() }, permit))
    }

    /// Produces a piece of the response by work that reserves its own memory. Meanwhile the response does not wait for
    /// room: it would wait for what it holds itself.
    pub(crate) async fn produce<T>(&self, work: impl Future<Output = T>) -> T {
        let Some(is_producing) = &self.is_producing else { return work.await };
        is_producing.store(true, Ordering::Relaxed);
        let produced = work.await;
        is_producing.store(false, Ordering::Relaxed);
        produced
    }

    /// The user's share of the processors, common to all of its clients.
    pub(crate) fn share(&self) -> &CpuShare {
        &self.share
    }

    /// The name of the user; empty until it is known.
    pub(crate) fn user(&self) -> &Arc<str> {
        self.share.user()
    }

    /// Waits until the user's [rate limit](crate::protocol::flow_control::rate_limit) allows this many bytes. Small amounts never wait.
    pub(crate) async fn throttle(&self, bytes: usize) {
        if bytes < LARGE_BYTES {
            return;
        }
        let now = self.shared.clock.now();
        let wait = self.shared.rate_limit.lock().take(self.user(), bytes, now);
        if !wait.is_zero() {
            self.shared.clock.sleep(wait).await;
        }
    }

    /// Closes the connection.
    pub(crate) fn disconnect(&self) {
        self.signal.0.close();
        self.shared.held.lock().disconnects += 1;
    }

    /// Waits until the connection is to be closed.
    pub(crate) async fn disconnected(&self) {
        // There are no permits: this returns when the semaphore is closed.
        let _ = self.signal.0.acquire().await;
    }

    /// Waits until there is memory for this many bytes, and reserves it.
    pub(crate) async fn reserve(&self, bytes: usize) -> Reservation {
        if let Some(reservation) = self.try_reserve(bytes) {
            return reservation;
        }
        // Thousands may wait, and one of them is enough to check.
        let _first = self.share.first_in_line().await;
        loop {
            if let Some(reservation) = self.try_reserve(bytes) {
                return reservation;
            }
            self.shared.clock.sleep(POLL_INTERVAL).await;
        }
    }

    /// Like [`Client::reserve`], but does not wait.
    pub(crate) fn try_reserve(&self, bytes: usize) -> Option<Reservation> {
        let now = self.shared.clock.now();
        let mut held = self.shared.held.lock();
        if !held.has_room(self.user(), bytes) {
            held.disconnect_stalled(now);
            return None;
        }
        let number = held.add(self.user(), Piece { bytes, since: now, signal: None });
        drop(held);
        Some(self.reservation(number))
    }

    /// Counts bytes that are already held for the client.
    pub(crate) fn charge(&self, bytes: usize) -> Reservation {
        let now = self.shared.clock.now();
        let piece = Piece { bytes, since: now, signal: Some(self.signal.clone()) };
        let mut held = self.shared.held.lock();
        let number = held.add(self.user(), piece);
        held.disconnect_idle(now);
        if held.bytes > held.limit {
            held.disconnect_stalled(now);
        }
        drop(held);
        self.reservation(number)
    }

    /// Counts the memory that is needed to produce a response, even if there is no room.
    pub(crate) fn reserve_anyway(&self, bytes: usize) -> Reservation {
        let piece = Piece { bytes, since: self.shared.clock.now(), signal: None };
        let number = self.shared.held.lock().add(self.user(), piece);
        self.reservation(number)
    }

    fn reservation(&self, number: u64) -> Reservation {
        Reservation { shared: Arc::clone(&self.shared), user: Arc::clone(self.user()), number }
    }

    /// Counts every piece of a response until the client has read it. A response that is produced while it is sent
    /// needs a permit of the user's share of the processors for each piece, and waits for memory unless its producer
    /// `reserves` that itself.
    pub(crate) fn sent(self, body: ResponseBody, reserves: bool) -> TrackedBody {
        let is_streamed = body.size_hint().exact().is_none();
        self.track(body, reserves, is_streamed)
    }

    /// The same for a response that already runs within the user's share of the processors.
    pub(crate) fn counted(self, body: ResponseBody) -> ResponseBody {
        self.track(body, false, false).boxed_unsync()
    }

    fn track(self, body: ResponseBody, reserves: bool, is_streamed: bool) -> TrackedBody {
        let (waits, permit_wait) = (None, PermitWait::default());
        let (is_begun, has_yielded, wakeups) = (false, false, is_streamed.then(Wakeups::default));
        TrackedBody {
            body,
            client: self,
            waits,
            is_begun,
            reserves,
            wakeups,
            has_yielded,
            permit_wait,
        }
    }
}

/// Counts memory as held until it is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    shared: Arc<Shared>,
    user: Arc<str>,
    number: u64,
}

impl Reservation {
    /// The memory is for data that the client sends from now on. A client that sends nothing may be disconnected.
    pub(crate) fn await_sender(&mut self, client: &Client) {
        let now = self.shared.clock.now();
        let signal = Some(client.signal.clone());
        self.number = self.shared.held.lock().renew(&self.user, self.number, signal, now);
    }

    /// The client has sent everything. However long the server takes now, that is no reason to disconnect it.
    pub(crate) fn received(&mut self) {
        let now = self.shared.clock.now();
        self.number = self.shared.held.lock().renew(&self.user, self.number, None, now);
    }

    /// Reduces the reservation to this many bytes.
    pub(crate) fn shrink(&self, bytes: usize) {
        self.shared.held.lock().shrink(&self.user, self.number, bytes);
    }

    /// The same bytes, which count until their last use.
    pub(crate) fn around(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(TrackedBytes { bytes, _reservation: self })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shared.held.lock().remove(&self.user, self.number);
    }
}

struct TrackedBytes {
    bytes: Bytes,
    _reservation: Reservation,
}

impl AsRef<[u8]> for TrackedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// A response on its way to the client.
pub(crate) struct TrackedBody {
    body: ResponseBody,
    client: Client,
    /// The wait for memory before the next piece is produced.
    waits: Option<BoxFuture<'static, ()>>,
    is_begun: bool,
    /// Whether the producer reserves memory itself.
    reserves: bool,
    /// `Some` if it is produced while it is sent, with a permit for each piece.
    wakeups: Option<Wakeups>,
    /// Whether the last poll had a permit and gave a piece.
    has_yielded: bool,
    permit_wait: PermitWait,
}

impl TrackedBody {
    /// Waits while there is no room. The first piece exists already and does not wait.
    fn poll_room(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let reserves = self.reserves
            || self.client.is_producing.as_ref().is_some_and(|it| it.load(Ordering::Relaxed));
        // When it gets its permit it must take it: others wait behind.
        if reserves || self.permit_wait.is_some() {
            return Poll::Ready(());
        }
        let is_full = || !self.client.shared.held.lock().has_room(self.client.user(), 0);
        if self.waits.is_none() && self.is_begun && is_full() {
            let client = self.client.clone();
            self.waits = Some(async move { drop(client.reserve(0).await) }.boxed());
        }
        if let Some(waits) = &mut self.waits {
            ready!(waits.poll_unpin(context));
            self.waits = None;
        }
        Poll::Ready(())
    }
}

impl Body for TrackedBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let this = &mut *self;
        ready!(this.poll_room(context));
        // After an event, a watch only looks for the next one, which takes no time. Thousands may do so at once, and
        // each would have to queue a second time.
        let is_free = std::mem::take(&mut this.has_yielded) && !this.reserves;
        let frame = match &this.wakeups {
            Some(wakeups) => {
                if !wakeups.is_due(context) {
                    return Poll::Pending;
                }
                let _taken = match is_free {
                    true => None,
                    false => ready!(this.client.share.poll_acquire(&mut this.permit_wait, context)),
                };
                ready!(wakeups.poll(|context| Pin::new(&mut this.body).poll_frame(context)))
            }
            None => ready!(Pin::new(&mut this.body).poll_frame(context)),
        };
        this.is_begun = true;
        this.has_yielded = frame.is_some() && !is_free;
        let client = &this.client;
        let counted = |data: Bytes| match data.len() {
            0 => data,
            length => client.charge(length).around(data),
        };
        Poll::Ready(frame.map(|frame| frame.map(|frame| frame.map_data(counted))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::stream::{self, StreamExt};
    use http_body_util::StreamBody;
    use quorate_seams::ManualClock;
    use std::task::Waker;
    use tokio::sync::OwnedSemaphorePermit;

    fn piece(client: &Client, length: usize) -> Bytes {
        client.charge(length).around(Bytes::from(vec![7; length]))
    }

    fn is_cut(client: &Client) -> bool {
        client.disconnected().now_or_never().is_some()
    }

    #[tokio::test]
    async fn a_stalled_reader_is_limited_and_then_disconnected() {
        let clock = ManualClock::new();
        let backlog = Backlog::new(clock.clone());
        backlog.limit(1000);
        let [first, second, slow] = [(); 3].map(|()| backlog.client());
        let (first, second) = (first.named("mallory"), second.named("mallory"));
        let (slow, alice) = (slow.named("bob"), backlog.client().named("alice"));
        let small = piece(&slow, 10);
        let pieces = [piece(&first, 200), piece(&second, 200)];
        assert_eq!(backlog.figures(), (410, 0));
        // Half of the memory is for others.
        let mut more = first.reserve(200).boxed();
        assert!((&mut more).now_or_never().is_none());
        assert!(alice.reserve(200).now_or_never().is_some());

        clock.advance(STALL_TIMEOUT);
        assert!((&mut more).now_or_never().is_none());
        assert!(is_cut(&first) && !is_cut(&second) && !is_cut(&slow), "one at a time");
        let [cut, kept] = pieces;
        drop(cut);
        clock.advance(POLL_INTERVAL);
        assert!((&mut more).now_or_never().is_some());
        assert_eq!(backlog.figures(), (210, 1));
        drop((kept, small));
        assert_eq!(backlog.figures(), (0, 1));
    }

    #[tokio::test]
    async fn a_stalled_sender_is_disconnected_for_the_next() {
        let clock = ManualClock::new();
        let backlog = Backlog::new(clock.clone());
        backlog.limit(1000);
        let [slow, next] = [(); 2].map(|()| backlog.client().named("mallory"));
        let mut announced = slow.reserve(400).now_or_never().expect("there is room");
        let mut more = next.reserve(400).boxed();
        assert!((&mut more).now_or_never().is_none());
        clock.advance(STALL_TIMEOUT);
        assert!((&mut more).now_or_never().is_none());
        assert!(!is_cut(&slow), "nobody waits for it yet");
        announced.await_sender(&slow);
        assert_eq!(backlog.figures().0, 400);
        clock.advance(STALL_TIMEOUT);
        assert!((&mut more).now_or_never().is_none());
        assert!(is_cut(&slow) && !is_cut(&next));
        drop(announced);
        clock.advance(POLL_INTERVAL);
        let body = (&mut more).now_or_never().expect("the first one is gone");
        body.shrink(30);
        assert_eq!(backlog.figures().0, 30, "it was shorter than it might have been");
        drop(body);
        assert_eq!(backlog.figures().0, 0);
    }

    #[test]
    fn a_client_whose_body_has_arrived_is_not_disconnected_while_the_server_works() {
        let clock = ManualClock::new();
        let backlog = Backlog::new(clock.clone());
        backlog.limit(1000);
        let [first, next] = [(); 2].map(|()| backlog.client().named("alice"));
        let mut body = first.try_reserve(400).expect("there is room");
        body.await_sender(&first);
        body.received();
        clock.advance(STALL_TIMEOUT);
        assert!(next.try_reserve(400).is_none());
        assert_eq!(backlog.figures(), (400, 0));
    }

    #[tokio::test]
    async fn an_idle_client_is_disconnected_after_the_idle_timeout() {
        let clock = ManualClock::new();
        let backlog = Backlog::new(clock.clone());
        let [silent, alice] = ["mallory", "alice"].map(|user| backlog.client().named(user));
        let _left = piece(&silent, 10);
        clock.advance(IDLE_TIMEOUT - IDLE_CHECK_INTERVAL);
        let _taken = piece(&alice, 10);
        assert!(!is_cut(&silent), "somebody may have stopped to think");
        clock.advance(IDLE_CHECK_INTERVAL);
        let _taken = piece(&alice, 10);
        assert!(is_cut(&silent) && !is_cut(&alice));
        assert_eq!(backlog.figures(), (30, 1));
    }

    /// Takes all permits of a user.
    fn all_places(client: &Client) -> Vec<OwnedSemaphorePermit> {
        let context = &mut Context::from_waker(Waker::noop());
        let next = || match client.share.poll_acquire(&mut PermitWait::default(), context) {
            Poll::Ready(place) => place,
            Poll::Pending => None,
        };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn an_idle_watch_does_not_queue_for_a_permit() {
        let client = Backlog::new(ManualClock::new()).client().named("mallory");
        let told = stream::iter([Ok(Frame::data(Bytes::from_static(b"a change")))]);
        let changes = StreamBody::new(told.chain(stream::pending())).boxed_unsync();
        let mut body = client.clone().sent(changes, false);
        assert!(body.frame().now_or_never().is_some());
        let places = all_places(&client);
        let count = places.len();
        assert!(body.frame().now_or_never().is_none());
        drop(places);
        assert_eq!(all_places(&client).len(), count, "the next one has its turn");
    }

    #[tokio::test]
    async fn a_response_is_counted_until_it_is_dropped() {
        let backlog = Backlog::new(ManualClock::new());
        let client = backlog.client();
        let text = http_body_util::Full::new(Bytes::from_static(b"an answer"));
        let mut body = client.sent(text.boxed_unsync(), false);
        assert_eq!(body.size_hint().exact(), Some(9), "its length is told as before");
        let data = body.frame().await.unwrap().unwrap().into_data().unwrap();
        let rest = data.slice(3..);
        drop((data, body));
        assert_eq!((&rest[..], backlog.figures().0), (&b"answer"[..], 9));
        drop(rest);
        assert_eq!(backlog.figures().0, 0);
    }
}
