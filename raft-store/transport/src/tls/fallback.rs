//! Plain text between members while a running cluster turns TLS on.

use tokio::sync::watch;

/// Whether members that use TLS also talk to members that do not. Clones share the setting.
#[derive(Clone, Debug)]
pub struct PlaintextFallback(watch::Sender<bool>);

impl PlaintextFallback {
    /// A setting that allows plain text, or never does.
    #[must_use]
    pub fn new(allowed: bool) -> Self {
        Self(watch::Sender::new(allowed))
    }

    /// Whether plain text is still allowed.
    #[must_use]
    pub fn is_allowed(&self) -> bool {
        *self.0.borrow()
    }

    /// Refuses plain text from now on, and closes the accepted connections that use it.
    pub fn disable(&self) {
        self.0.send_replace(false);
    }

    /// Completes once plain text is not allowed.
    pub(crate) async fn disabled(self) {
        // The sender is in `self`, so waiting cannot fail.
        let _ = self.0.subscribe().wait_for(|allowed| !allowed).await;
    }
}
