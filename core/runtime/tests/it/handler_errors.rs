//! What a caller learns about the error of a handler.

use crate::loopback::Loopback;
use crate::notes::{Command, client};
use quorate_runtime::{
    CallError, CallErrorKind, Error, Instance, Method, Owned, Policy, Responder, StreamMethod,
    TaskError,
};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;

const FAIL: Method<Cause, ()> = Method::new("fail");
const FAIL_STREAM: StreamMethod<Cause, ()> = StreamMethod::new("fail");

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Cause {
    LargeCommand,
    LongItemKey,
    LargeItem,
    UnencodableItem,
    UnencodableMapValue,
    OtherItemType,
    Election,
    WrappedElection,
    BoxedElection,
    SharedElection,
    ElectionInIo,
    Application,
}

/// Each cause, with whether it is transient and whether it is invalid input.
const CLASSES: [(Cause, bool, bool); 12] = [
    (Cause::LargeCommand, false, true),
    (Cause::LongItemKey, false, true),
    (Cause::LargeItem, false, true),
    (Cause::UnencodableItem, false, true),
    (Cause::UnencodableMapValue, false, true),
    (Cause::OtherItemType, false, false),
    (Cause::Election, true, false),
    (Cause::WrappedElection, true, false),
    (Cause::BoxedElection, true, false),
    (Cause::SharedElection, true, false),
    (Cause::ElectionInIo, true, false),
    (Cause::Application, false, false),
];

#[derive(Debug, thiserror::Error)]
#[error("the note is not saved")]
struct Unsaved(#[source] Error);

#[derive(Deserialize)]
struct Unencodable;

impl Serialize for Unencodable {
    fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
        Err(serde::ser::Error::custom("it has no encoding"))
    }
}

async fn insert_text(instance: &Instance, key: String, text: String) -> Result<(), TaskError> {
    let texts = instance.placement::<String, String>("texts", Policy::new()).await?;
    Ok(texts.insert(&key, &text).await?)
}

async fn fail(instance: Instance, cause: Cause) -> Result<(), TaskError> {
    let election = quorate_store::Error::unavailable("there is no leader");
    match cause {
        Cause::LargeCommand => {
            Ok(client(&instance).execute(Command::Write(1, "x".repeat(16 << 20))).await??)
        }
        Cause::LongItemKey => insert_text(&instance, "k".repeat(9000), String::new()).await,
        Cause::LargeItem => insert_text(&instance, String::new(), "x".repeat(2 << 20)).await,
        Cause::UnencodableItem => {
            let items = instance.placement::<u32, Unencodable>("odd", Policy::new()).await?;
            Ok(items.insert(&1, &Unencodable).await?)
        }
        Cause::UnencodableMapValue => {
            instance.map::<Unencodable>("odd").insert("key", &Unencodable).await?;
            Ok(())
        }
        Cause::OtherItemType => {
            instance.placement::<u32, bool>("shards", Policy::new()).await?;
            Ok(())
        }
        Cause::Election => Err(election.into()),
        Cause::WrappedElection => Err(Unsaved(election.into()).into()),
        Cause::BoxedElection => Err(Box::new(Error::from(election)).into()),
        Cause::SharedElection => Err(Arc::new(Error::from(election)).into()),
        Cause::ElectionInIo => Err(io::Error::other(election).into()),
        Cause::Application => Err("the show is sold out".into()),
    }
}

#[track_caller]
fn assert_class(error: CallError, is_transient: bool, is_invalid_input: bool) {
    assert_eq!(error.kind(), CallErrorKind::Failed, "{error}");
    assert!(error.may_have_run(), "{error}");
    assert_eq!(error.is_transient_if_idempotent(), is_transient, "{error}");
    let error = Error::from(error);
    assert!(!error.is_transient(), "{error}");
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
