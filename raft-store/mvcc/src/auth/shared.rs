//! Users and roles in memory for readers, and the subscriber for token changes.

use super::AuthEffects;
use quorate_auth::{AuthState, TokenChange, TokenSink};
use quorate_seams::sync::RwLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// The published users and roles.
#[derive(Debug, Default)]
pub(crate) struct SharedAuth {
    state: RwLock<Arc<AuthState>>,
    /// Everything that a request needs while authentication is off.
    gate: AuthGate,
    sink: OnceLock<Arc<dyn TokenSink>>,
}

/// The revision of users and roles while authentication is on, otherwise 0. A handle for hot paths:
/// reading it is one atomic load.
#[derive(Clone, Debug, Default)]
pub struct AuthGate(Arc<AtomicU64>);

impl AuthGate {
    /// The current revision.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }
}

impl SharedAuth {
    pub(crate) fn new(state: AuthState) -> Self {
        let shared = Self::default();
        shared.set(Arc::new(state));
        shared
    }

    pub(crate) fn state(&self) -> Arc<AuthState> {
        Arc::clone(&self.state.read())
    }

    pub(crate) fn gate(&self) -> &AuthGate {
        &self.gate
    }

    /// Subscribes to token changes; returns `false` if there is a subscriber already.
    pub(crate) fn follow(&self, sink: Arc<dyn TokenSink>) -> bool {
        self.sink.set(sink).is_ok()
    }

    pub(crate) fn publish(&self, effects: AuthEffects) {
        if let Some(state) = effects.state {
            self.set(state);
        }
        if let Some(sink) = self.sink.get() {
            for (change, token) in effects.tokens {
                match change {
                    TokenChange::Assign { user, .. } => sink.assigned(token, user),
                    TokenChange::Revoke { user } => sink.revoked(&user),
                    TokenChange::Clear => sink.cleared(),
                }
            }
        }
    }

    /// Replaces the state by another member's. The changes in between are unknown, so a token stays
    /// valid only if neither its user nor that user's password has changed.
    pub(crate) fn replace(&self, state: AuthState) {
        let before = self.state();
        let enabled = state.is_enabled();
        let void: Vec<String> = before
            .users()
            .filter(|(name, user)| state.user(name).is_none_or(|now| now.password != user.password))
            .map(|(name, _)| name.to_owned())
            .collect();
        self.set(Arc::new(state));
        if let Some(sink) = self.sink.get() {
            void.iter().for_each(|user| sink.revoked(user));
            if !enabled {
                sink.cleared();
            }
        }
    }

    fn set(&self, state: Arc<AuthState>) {
        let gate = if state.is_enabled() { state.revision() } else { 0 };
        *self.state.write() = state;
        self.gate.0.store(gate, Ordering::Release);
    }
}
