//! Responders for openraft that call a function: the task that applies an entry runs it directly,
//! without waking another task.

use crate::types::{LogId, TypeConfig};
use openraft::OptionalSend;
use openraft::raft::responder::Responder;
use tokio::sync::oneshot;

/// Called once with the answer; dropped if consensus stops before there is one.
pub(crate) struct Callback<T> {
    call: Box<dyn FnOnce(T) + Send>,
    committed: Option<oneshot::Sender<()>>,
}

impl<T> Callback<T> {
    pub(crate) fn new(call: impl FnOnce(T) + Send + 'static) -> Self {
        Self { call: Box::new(call), committed: None }
    }

    /// Also signals when the entry is committed; the signal is dropped if that never happens.
    pub(crate) fn notify_commit(self, committed: Option<oneshot::Sender<()>>) -> Self {
        Self { committed, ..self }
    }
}

impl<T: OptionalSend + 'static> Responder<TypeConfig, T> for Callback<T> {
    fn on_commit(&mut self, _: LogId) {
        if let Some(committed) = self.committed.take() {
            // The receiver may be gone.
            let _ = committed.send(());
        }
    }

    fn on_complete(self, answer: T) {
        (self.call)(answer);
    }
}
