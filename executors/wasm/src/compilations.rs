//! The images that are being compiled, or wait for the compiler.

use std::sync::{Arc, Weak};
use tokio::sync::watch;

#[derive(Debug, Default)]
pub(crate) struct Compilations(watch::Sender<Vec<(String, Weak<()>)>>);

impl Compilations {
    /// The compilation lasts until the result is dropped.
    pub(crate) fn begin(&self, image: &str) -> Arc<()> {
        let guard = Arc::new(());
        self.0.send_modify(|all| {
            all.retain(|(_, guard)| guard.strong_count() > 0);
            all.push((image.to_owned(), Arc::downgrade(&guard)));
        });
        guard
    }

    /// Returns if the image is being compiled, or else when that begins.
    pub(crate) async fn wait_for(&self, image: &str) {
        let (mut changes, mut has_changed) = (self.0.subscribe(), false);
        let found = changes.wait_for(|all| {
            // A short compilation may be over by the time that its beginning is seen.
            let is_recent = std::mem::replace(&mut has_changed, true);
            all.iter().any(|(name, guard)| name == image && (is_recent || guard.strong_count() > 0))
        });
        // The sender is borrowed, so it cannot close.
        let _ = found.await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn only_a_present_or_later_compilation_of_the_image_counts() {
        let all = Compilations::default();
        let guard = all.begin("a");
        assert!(all.wait_for("a").now_or_never().is_some());
        drop(guard);
        let mut waiting = Box::pin(all.wait_for("a"));
        assert!((&mut waiting).now_or_never().is_none());
        drop(all.begin("b"));
        assert!((&mut waiting).now_or_never().is_none());
        drop(all.begin("a"));
        assert!(waiting.now_or_never().is_some());
    }
}
