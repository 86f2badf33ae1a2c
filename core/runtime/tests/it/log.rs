//! The log of the instances of one test.

use quorate_runtime::LOG_DIRECTIVES;
use quorate_runtime::seams::sync::Mutex;
use quorate_test_support::eventually;
use std::io;
use std::sync::Arc;
use tracing::Dispatch;
use tracing::dispatcher::set_default;
use tracing::subscriber::NoSubscriber;

/// The lines of all instances of one test, as the filter of the manual lets them pass.
#[derive(Clone, Default)]
pub(crate) struct Log(Arc<Mutex<Vec<u8>>>);

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Log {
    pub(crate) fn lines_with(&self, texts: &[&str]) -> Vec<String> {
        let all = String::from_utf8_lossy(&self.0.lock()).into_owned();
        all.lines()
            .filter(|line| texts.iter().any(|it| line.contains(it)))
            .map(Into::into)
            .collect()
    }

    pub(crate) async fn wait_for(&self, text: &str) {
        eventually(text, async || !self.lines_with(&[text]).is_empty()).await;
    }

    pub(crate) fn expect_no_advice(&self) {
        assert_eq!(self.lines_with(&["force", "restore", "empty", "remove it"]), [""; 0]);
    }

    #[track_caller]
    pub(crate) fn expect_calm(&self) {
        let mut alarming = self.lines_with(&[" WARN ", " ERROR "]);
        // The disk of a busy machine really is slow.
        alarming.retain(|line| !line.contains("fdatasync"));
        assert!(alarming.is_empty(), "{alarming:#?} in {:#?}", self.lines_with(&[""]));
        self.expect_no_advice();
    }
}

/// Runs a test on threads of its own, which log to it alone.
pub(crate) fn with_log(test: impl AsyncFnOnce(&Log)) {
    let log = Log::default();
    let writer = log.clone();
    let filter = format!("info,{LOG_DIRECTIVES}");
    let subscriber = tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false);
    let dispatch = Dispatch::new(subscriber.with_writer(move || writer.clone()).finish());
    // With a single subscriber, `tracing` would let the threads of other tests disable lines for good.
    let _second = Dispatch::new(NoSubscriber::new());
    let _guard = set_default(&dispatch);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .on_thread_start(move || std::mem::forget(set_default(&dispatch)))
        .build()
        .unwrap();
    runtime.block_on(test(&log));
}
