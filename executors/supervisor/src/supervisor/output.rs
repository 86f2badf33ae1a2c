//! Reads the logs of a program.

use super::node::Node;
use super::slot::{Slot, View};
use crate::logs::{self, Runs};
use crate::{Error, LogChunk, LogOptions, LogPosition};
use bytes::Bytes;
use futures::stream::BoxStream;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

pub(super) type Output = BoxStream<'static, io::Result<Bytes>>;

pub(super) async fn read(node: &Node, slot: &Slot, options: LogOptions) -> Result<Output, Error> {
    let path = node.directory.log_path(&slot.record.uid, attempt(slot, &options));
    let streamed = logs::stream(path.clone(), options).await;
    streamed.map_err(|source| Error::Io { what: "cannot read", path, source })
}

pub(super) fn follow(node: &Arc<Node>, slot: Arc<Slot>, options: &LogOptions) -> Output {
    let attempt = attempt(&slot, options);
    let runs = ProgramRuns { node: Arc::downgrade(node), slot };
    logs::follow(Box::new(runs), attempt, options, node.clock.clone())
}

pub(super) fn chunks(
    node: &Arc<Node>,
    slot: Arc<Slot>,
    after: Option<LogPosition>,
    options: &LogOptions,
    follows: bool,
) -> BoxStream<'static, io::Result<LogChunk>> {
    let attempt = attempt(&slot, options);
    let runs = ProgramRuns { node: Arc::downgrade(node), slot };
    logs::chunks(Box::new(runs), attempt, after, options, follows.then(|| node.clock.clone()))
}

/// The run with which the output begins.
fn attempt(slot: &Slot, options: &LogOptions) -> u32 {
    slot.view.borrow().attempt.saturating_sub(u32::from(options.previous))
}

struct ProgramRuns {
    /// Weak, so that a reader does not keep the directory locked.
    node: Weak<Node>,
    slot: Arc<Slot>,
}

impl Runs for ProgramRuns {
    fn latest(&self, read: u32) -> Option<u32> {
        let View { status, attempt, .. } = &*self.slot.view.borrow();
        let goes_on = !status.state.has_ended() || *attempt > read;
        (goes_on && self.node.strong_count() > 0).then_some(*attempt)
    }

    fn log_path(&self, attempt: u32) -> PathBuf {
        let node = self.node.upgrade();
        node.map(|node| node.directory.log_path(&self.slot.record.uid, attempt)).unwrap_or_default()
    }
}
