//! The HTTP requests that pass between instances, and how a stop ends them.
//!
//! To *dismiss* a request is to tell its handler, through the grant's `revoked`, that a body or a connection
//! without an end of its own should end now. That happens when either instance closes its servers.

#![cfg_attr(not(feature = "http"), allow(dead_code, reason = "only the layer relays requests"))]

use super::wire::Reply;
use crate::signal::Signal;
use bytes::Bytes;
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

#[derive(Default)]
pub(super) struct Relays {
    /// Dismisses the requests of this instance's own clients.
    pub(super) is_closing: Arc<Signal<bool>>,
    /// The requests from other instances, by their ids.
    inputs: Arc<Mutex<BTreeMap<u64, RequestInput>>>,
    /// Its receivers are the responses for which a stop waits as it does for the application's servers.
    responses: watch::Sender<()>,
    /// Its receivers are upgraded connections and late requests, for which a stop waits briefly.
    stragglers: watch::Sender<()>,
}

#[derive(Clone)]
struct RequestInput {
    uploads: mpsc::Sender<Bytes>,
    is_dismissed: Arc<Signal<bool>>,
}

/// A request from another instance, until it is dropped.
pub(super) struct Relayed {
    id: u64,
    pub(super) uploads: Option<mpsc::Receiver<Bytes>>,
    pub(super) is_dismissed: Arc<Signal<bool>>,
    inputs: Arc<Mutex<BTreeMap<u64, RequestInput>>>,
    stragglers: watch::Sender<()>,
    hold: watch::Receiver<()>,
}

impl Relays {
    pub(super) fn open(&self, id: u64) -> Relayed {
        let (sender, uploads) = mpsc::channel(1);
        let mut inputs = self.inputs.lock();
        let is_closing = *self.is_closing.lock();
        let is_dismissed = Arc::new(Signal::new(is_closing));
        inputs.insert(id, RequestInput { uploads: sender, is_dismissed: is_dismissed.clone() });
        Relayed {
            id,
            uploads: Some(uploads),
            is_dismissed,
            inputs: self.inputs.clone(),
            stragglers: self.stragglers.clone(),
            hold: if is_closing { &self.stragglers } else { &self.responses }.subscribe(),
        }
    }

    /// The reply says whether the handler takes more.
    pub(super) async fn upload(&self, id: u64, message: Bytes) -> Reply {
        let input = self.inputs.lock().get(&id).cloned();
        match input {
            Some(input) if input.uploads.send(message).await.is_ok() => Reply::Accepted,
            _ => Reply::Done(Bytes::new()),
        }
    }

    pub(super) fn dismiss(&self, id: u64) {
        if let Some(input) = self.inputs.lock().get(&id) {
            input.is_dismissed.update(|is_dismissed| *is_dismissed = true);
        }
    }

    /// Dismisses all requests, and waits for the responses that other instances are receiving.
    pub(super) async fn close(&self) {
        self.is_closing.update(|is_closing| *is_closing = true);
        for input in self.inputs.lock().values() {
            input.is_dismissed.update(|is_dismissed| *is_dismissed = true);
        }
        self.responses.closed().await;
    }

    /// A stop waits briefly while the result exists.
    pub(super) fn straggler(&self) -> watch::Receiver<()> {
        self.stragglers.subscribe()
    }

    pub(super) async fn idle(&self) {
        self.responses.closed().await;
        self.stragglers.closed().await;
    }
}

impl Relayed {
    /// Waits until the handler has dropped the body of the request.
    pub(super) async fn upload_ended(&self) {
        let input = self.inputs.lock().get(&self.id).cloned();
        if let Some(input) = input {
            input.uploads.closed().await;
        }
    }

    /// A server does not wait for upgraded connections either, nor for a handler that has responded.
    pub(super) fn upgrade(&mut self) {
        self.hold = self.stragglers.subscribe();
    }
}

impl Drop for Relayed {
    fn drop(&mut self) {
        self.inputs.lock().remove(&self.id);
    }
}
