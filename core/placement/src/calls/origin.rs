//! Where a call comes from. A planned move waits for the handlers under way, so it must not hold back the
//! calls that these wait for.

use crate::Grant;

tokio::task_local! {
    /// The grant of the handler that is being polled.
    static HANDLER: Grant;
}

/// It decides whether an item that has begun to move still takes a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The call waits for the next owner.
    Outside,
    /// The handler of an item. The call is taken until those from before the move have ended, since one of
    /// them may be waiting for it. A steady flow of such calls therefore delays a move only once.
    Handler,
    /// The handler of an item that is moving, too. The call is taken as long as any other is under way.
    MovingHandler,
}

impl Origin {
    pub(super) fn current() -> Self {
        let of = |grant: &Grant| if grant.is_held() { Self::Handler } else { Self::MovingHandler };
        HANDLER.try_with(of).unwrap_or(Self::Outside)
    }
}

/// Marks the calls that `handler` makes in its own task.
pub(super) fn mark<F: Future>(grant: &Grant, handler: F) -> impl Future<Output = F::Output> {
    HANDLER.scope(grant.clone(), handler)
}
