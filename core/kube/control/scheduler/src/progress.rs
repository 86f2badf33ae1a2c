//! Which plugin the scheduler's own thread is calling, for the task that watches that thread.

use quorate_metrics::guard::Call;
use quorate_resources::Object;
use quorate_seams::sync::Mutex;
use std::cell::OnceCell;
use std::sync::Arc;

thread_local! {
    static OF_THREAD: OnceCell<Arc<Progress>> = const { OnceCell::new() };
}

#[derive(Debug, Default)]
pub(crate) struct Progress(Mutex<State>);

#[derive(Debug, Default)]
enum State {
    #[default]
    Between,
    Calling {
        call: Call<'static>,
        pod: Arc<Object>,
        checks: u32,
    },
    Abandoned,
}

impl Progress {
    /// Records the calls of the current thread, which keeps this value until it ends.
    pub(crate) fn attach(self: Arc<Self>) {
        OF_THREAD.with(|own| drop(own.set(self)));
    }

    /// Abandons the thread if this many earlier checks have found the same call. Returns that call.
    pub(crate) fn check(&self, limit: u32) -> Option<(Call<'static>, Arc<Object>)> {
        let mut state = self.0.lock();
        let State::Calling { call, pod, checks } = &mut *state else { return None };
        *checks += 1;
        let stuck = (*checks > limit).then(|| (*call, Arc::clone(pod)))?;
        *state = State::Abandoned;
        Some(stuck)
    }

    pub(crate) fn abandon(&self) {
        *self.0.lock() = State::Abandoned;
    }
}

/// Changes the state of the current thread. Returns whether it may go on.
fn enter(next: impl FnOnce() -> State) -> bool {
    OF_THREAD.with(|own| {
        let Some(mut state) = own.get().map(|own| own.0.lock()) else { return true };
        let goes_on = !matches!(*state, State::Abandoned);
        if goes_on {
            *state = next();
        }
        goes_on
    })
}

/// Whether the scheduler has gone on without the current thread, which then must not write anything.
pub(crate) fn is_abandoned() -> bool {
    !enter(State::default)
}

/// Makes a call; `None` on an abandoned thread.
pub(crate) fn during<T>(
    call: Call<'static>,
    pod: &Arc<Object>,
    work: impl FnOnce() -> T,
) -> Option<T> {
    let answer = enter(|| State::Calling { call, pod: Arc::clone(pod), checks: 0 }).then(work);
    answer.filter(|_| enter(State::default))
}
