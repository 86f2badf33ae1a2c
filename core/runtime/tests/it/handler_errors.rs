//! What a caller learns about the error of a handler.

use crate::loopback::Loopback;
use crate::notes::{Command, client};
use quorate_runtime::{
    CallError, CallErrorKind, Error, Instance, Method, Owned, Policy, Responder, StreamMethod,
    TaskError,
};
use serde::{Deserialize, Serialize};

const FAIL: Method<Cause, ()> = Method::new("fail");
const FAIL_STREAM: StreamMethod<Cause, ()> = StreamMethod::new("fail");

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Cause {
    LargeCommand,
    Election,
    WrappedElection,
    Application,
}

/// Each cause, with whether it is transient and whether it is invalid input.
const CLASSES: [(Cause, bool, bool); 4] = [
    (Cause::LargeCommand, false, true),
    (Cause::Election, true, false),
    (Cause::WrappedElection, true, false),
    (Cause::Application, false, false),
];

#[derive(Debug, thiserror::Error)]
#[error("the note is not saved")]
struct Unsaved(#[source] Error);

async fn fail(instance: Instance, cause: Cause) -> Result<(), TaskError> {
    let election = quorate_store::Error::unavailable("there is no leader");
    match cause {
        Cause::LargeCommand => {
            Ok(client(&instance).execute(Command::Write(1, "x".repeat(16 << 20))).await??)
        }
        Cause::Election => Err(election.into()),
        Cause::WrappedElection => Err(Unsaved(election.into()).into()),
        Cause::Application => Err("the show is sold out".into()),
    }
}

#[track_caller]
fn assert_class(error: CallError, is_transient: bool, is_invalid_input: bool) {
    assert_eq!(error.kind(), CallErrorKind::Failed, "{error}");
    assert!(error.may_have_run(), "{error}");
    let error = Error::from(error);
    assert_eq!(error.is_transient(), is_transient, "{error}");
    assert_eq!(error.is_invalid_input(), is_invalid_input, "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_error_of_a_handler_keeps_its_class_for_near_and_far_callers() {
    let loopback = Loopback::new(1);
    let all = loopback.start(0..2).await;
    let callee = &all[0];
    let instance = callee.clone();
    let _handling = callee.handle(FAIL, move |cause| fail(instance.clone(), cause)).await.unwrap();

    let shards = callee.placement::<u32, ()>("shards", Policy::new()).await.unwrap();
    let handlers = shards
        .handlers()
        .on(FAIL, |shard: Owned<Instance>, cause| fail(Instance::clone(&shard), cause))
        .on_stream(FAIL_STREAM, |shard, cause, _: Responder<()>| {
            fail(Instance::clone(&shard), cause)
        });
    let instance = callee.clone();
    let _serving = shards.serve(move |assignment| {
        let handlers = handlers.clone();
        let instance = instance.clone();
        async move {
            handlers.attach(&assignment.acquire().await, instance);
            Ok(())
        }
    });
    shards.insert(&1, &()).await.unwrap();
    let far_shards = all[1].placement::<u32, ()>("shards", Policy::new()).await.unwrap();

    for (caller, shards) in [(callee, &shards), (&all[1], &far_shards)] {
        for (cause, is_transient, is_invalid_input) in CLASSES {
            let mut replies = shards.to(&1).stream(FAIL_STREAM, cause).await.unwrap();
            let outcomes = [
                replies.next().await.unwrap(),
                shards.to(&1).call(FAIL, cause).await,
                caller.to(callee.name()).call(FAIL, cause).await,
            ];
            for outcome in outcomes {
                assert_class(outcome.unwrap_err(), is_transient, is_invalid_input);
            }
        }
    }
}
