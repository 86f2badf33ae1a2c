//! Calls: where they go, what they wait for, and how they fail.

use crate::callers::{Callers, LEASE, WHO};
use crate::cluster::SECOND;
use futures::FutureExt;
use futures::future::{join, join_all};
use quorate_placement::CallErrorKind::{
    Failed, Invalid, Lost, NotFound, Overloaded, Timeout, Unavailable, UnknownMethod,
};
use quorate_placement::{CallError, CallErrorKind, Method, Owned, Policy};
use quorate_seams::spawn;
use quorate_store::Txn;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

#[track_caller]
fn assert_fails<T: Debug>(
    outcome: Result<T, CallError>,
    kind: CallErrorKind,
    may_have_run: bool,
    text: &str,
) {
    let error = outcome.unwrap_err();
    assert_eq!((error.kind(), error.may_have_run()), (kind, may_have_run), "{error}");
    assert!(error.to_string().contains(text), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_call_waits_for_an_owner_and_for_its_state() {
    let callers = Callers::new();
    let a = callers.join("a", Policy::new()).await;
    let b = callers.join("b", Policy::new()).await;
    assert_fails(
        b.shards.to(&0).call(WHO, SECOND).await,
        NotFound,
        false,
        "item 0 of placement shards",
    );
    b.shards.insert(&0, &()).await.unwrap();
    assert_fails(b.shards.to(&0).call(WHO, SECOND).await, Unavailable, false, "it has no owner");
    let forgetful = a.shards.serve(async |_| Ok(()));
    assert_fails(b.shards.to(&0).call(WHO, SECOND).await, Unavailable, false, "attached no state");
    drop(forgetful);
    let late = async {
        callers.clock.sleep(2 * LEASE).await;
        a.serve()
    };
    let (answers, _serving) = join(join(a.who(0), b.who(0)), late).await;
    assert_eq!(answers, ("a".into(), "a".into()));
    assert_eq!(callers.begun.lock().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_planned_move_waits_for_calls_before_it_revokes_the_task() {
    const SAVE: Method<(), bool> = Method::new("save");
    let callers = Callers::new();
    let (a, _serving, b) = callers.owner_and_other(Policy::new()).await;
    let task_grant = a.shards.grant(&0).unwrap();
    let store = callers.store.clone();
    let clock = callers.clock.clone();
    let _save = a.handlers.clone().on(SAVE, move |shard: Owned<String>, ()| {
        let (store, clock, task_grant) = (store.clone(), clock.clone(), task_grant.clone());
        async move {
            shard.grant().revoked().await;
            clock.sleep(9 * SECOND).await;
            assert_eq!(task_grant.revoked().now_or_never(), None);
            Ok(store.txn(shard.grant().fence().guard(Txn::put("/saved", ""))).await?.succeeded)
        }
    });
    let saves =
        [&a, &b].map(|it| it.shards.to(&0)).map(|to| spawn(async move { to.call(SAVE, ()).await }));
    let _successor = b.serve();
    let meanwhile = async {
        callers.until(|| a.shards.grant(&0).is_none()).await;
        a.who(0).await
    };
    let (drained, next) = join(a.instance.drain(), meanwhile).await;
    drained.unwrap();
    assert_eq!(next, "b");
    assert_eq!(
        join_all(saves.map(quorate_seams::Task::join)).await,
        [Some(Ok(true)), Some(Ok(true))]
    );
}

#[tokio::test(start_paused = true)]
async fn handlers_that_call_their_own_item_or_each_other_do_not_hold_up_a_move() {
    /// Waits for a move, and then follows a chain of shards.
    const ASK: Method<Vec<u32>, String> = Method::new("ask");
    let callers = Callers::new();
    let (a, _serving, b) = callers.owner_and_other(Policy::new()).await;
    a.shards.insert(&1, &()).await.unwrap();
    a.who(1).await;
    let instance = a.instance.clone();
    let shards = a.shards.clone();
    let clock = callers.clock.clone();
    let _ask = a.handlers.clone().on(ASK, move |shard: Owned<String>, chain: Vec<u32>| {
        let shards = shards.clone();
        let pause = clock.sleep(SECOND);
        async move {
            shard.grant().revoked().await;
            pause.await;
            let Some((next, rest)) = chain.split_first() else { return Ok(shard.to_string()) };
            Ok(shards.to(next).call(ASK, rest.to_vec()).await?)
        }
    });
    let _successor = b.serve();
    let chains = [(0, vec![0, 1, 0]), (1, vec![0, 1])];
    let calls = chains.map(async |(first, chain)| b.shards.to(&first).call(ASK, chain).await);
    let (answers, drained) = join(join_all(calls), instance.drain()).await;
    drained.unwrap();
    assert_eq!(answers, [Ok("a".into()), Ok("a".into())]);
}

#[tokio::test(start_paused = true)]
async fn a_steady_flow_of_calls_from_handlers_lets_an_item_move() {
    const PASS_ON: Method<(), String> = Method::new("pass-on");
    let callers = Callers::new();
    let (a, _serving, b) = callers.owner_and_other(Policy::new()).await;
    let _successor = b.serve();
    let front = b.instance.placement::<u32, ()>("front", Policy::new()).await.unwrap();
    let shards = b.shards.clone();
    let handlers = front.handlers::<()>().on(PASS_ON, move |_, ()| {
        let shards = shards.clone();
        async move { Ok(shards.to(&0).call(WHO, 3 * SECOND).await?) }
    });
    let _front = front.serve(move |assignment| {
        let handlers = handlers.clone();
        async move {
            handlers.attach(&assignment.acquire().await, ());
            Ok(())
        }
    });
    front.insert(&0, &()).await.unwrap();
    let calls = (0..30).map(async |second| {
        callers.clock.sleep(second * SECOND).await;
        front.to(&0).call(PASS_ON, ()).await.unwrap()
    });
    let drain = async {
        callers.until(|| callers.begun.lock().len() == 2).await;
        a.instance.drain().await.unwrap();
    };
    let (answers, ()) = join(join_all(calls), drain).await;
    assert!(answers[..2] == ["a", "a"] && answers[8..] == ["b"; 22], "{answers:?}");
}

#[tokio::test(start_paused = true)]
async fn a_call_that_outlasts_the_grace_period_is_lost_and_not_repeated() {
    let callers = Callers::new();
    let (a, _serving, b) = callers.owner_and_other(Policy::new().grace_period(SECOND)).await;
    let _successor = b.serve();
    let calls = join_all([&a, &b].map(async |it| it.shards.to(&0).call(WHO, LEASE).await));
    let (outcomes, drained) = join(calls, a.instance.drain()).await;
    drained.unwrap();
    outcomes.into_iter().for_each(|it| assert_fails(it, Lost, true, "the grant has ended"));
    assert_eq!(*callers.begun.lock(), ["a", "a"]);
}

#[tokio::test(start_paused = true)]
async fn a_crash_loses_the_calls_under_way_and_later_ones_wait_for_the_failover() {
    let callers = Callers::new();
    let (a, _serving, b) = callers.owner_and_other(Policy::new()).await;
    let _successor = b.serve();
    let crash = async {
        callers.until(|| callers.begun.lock().len() == 1).await;
        a.instance.kill();
    };
    assert_fails(join(b.shards.to(&0).call(WHO, LEASE), crash).await.0, Lost, true, "on a");
    assert_eq!(b.who(0).await, "b");
    assert_eq!(*callers.begun.lock(), ["a", "b"]);
    assert_fails(a.shards.to(&0).call(WHO, SECOND).await, Unavailable, false, "has stopped");
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_answers_the_calls_under_way() {
    let callers = Callers::new();
    let (a, _serving, b) = callers.owner_and_other(Policy::new()).await;
    let stop = async {
        callers.until(|| callers.begun.lock().len() == 1).await;
        a.instance.shutdown().await;
    };
    assert_eq!(join(b.shards.to(&0).call(WHO, 9 * SECOND), stop).await.0.unwrap(), "a");
}

#[tokio::test(start_paused = true)]
async fn a_deadline_or_a_dropped_call_cancels_the_handler() {
    const HANG: Method<(), ()> = Method::new("hang");
    let callers = Callers::new();
    let (a, _serving, b) = callers.owner_and_other(Policy::new()).await;
    let running = Arc::new(());
    let weak = Arc::downgrade(&running);
    let _hang = a.handlers.clone().on(HANG, move |_, ()| {
        let running = weak.upgrade();
        std::future::pending().map(move |()| {
            drop(running);
            Ok(())
        })
    });
    for caller in [&a, &b] {
        let callee = caller.shards.to(&0);
        assert_fails(
            callee.clone().timeout(SECOND).call(HANG, ()).await,
            Timeout,
            true,
            "call hang",
        );
        callers.until(|| Arc::strong_count(&running) == 1).await;
        let call = spawn(async move { callee.timeout(Duration::MAX).call(HANG, ()).await });
        callers.until(|| Arc::strong_count(&running) == 2).await;
        drop(call);
        callers.until(|| Arc::strong_count(&running) == 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn each_fault_of_a_handler_or_a_release_fails_one_call_with_its_cause() {
    const ECHO: Method<String, String> = Method::new("echo");
    let callers = Callers::new();
    let (a, _serving, b) = callers.owner_and_other(Policy::new()).await;
    let _echo = a.handlers.clone().on(ECHO, async |_, text: String| match &*text {
        "panic" => panic!("no luck"),
        "error" => Err("the disk is full".into()),
        "large" => Ok("x".repeat(5 << 20)),
        _ => Ok(text),
    });
    let _mistyped =
        a.shards.handlers::<u8>().on(Method::<(), ()>::new("mistyped"), async |_, ()| Ok(()));
    for caller in [&a, &b] {
        let to = caller.shards.to(&0);
        assert_fails(to.call(ECHO, "panic".into()).await, Failed, true, "panicked: no luck");
        assert_fails(to.call(ECHO, "error".into()).await, Failed, true, "the disk is full");
        assert_fails(
            to.call(Method::<(), ()>::new("new"), ()).await,
            UnknownMethod,
            false,
            "call new",
        );
        assert_fails(
            to.call(Method::<(), ()>::new("mistyped"), ()).await,
            Failed,
            false,
            "no `u8`",
        );
        assert_fails(
            to.call(Method::<u8, String>::new("echo"), 1).await,
            Invalid,
            false,
            "decoded",
        );
        assert_fails(
            to.call(Method::<String, u8>::new("echo"), "a".into()).await,
            Failed,
            true,
            "decoded",
        );
        assert_eq!(to.call(ECHO, "fine".into()).await.unwrap(), "fine");
    }
    let to = b.shards.to(&0);
    assert_fails(to.call(ECHO, "x".repeat(5 << 20)).await, Invalid, false, "the limit is 4194304");
    assert_fails(to.call(ECHO, "large".into()).await, Failed, true, "the limit is 4194304");
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_takes_no_calls_is_named_at_once() {
    let callers = Callers::new();
    let old = callers.join_with(callers.options("old").transport(None), Policy::new()).await;
    let _serving = old.serve();
    let new = callers.join("new", Policy::new()).await;
    new.shards.insert(&0, &()).await.unwrap();
    assert_eq!(old.who(0).await, "old");
    assert_fails(new.shards.to(&0).call(WHO, SECOND).await, UnknownMethod, false, "takes no calls");
}

#[tokio::test(start_paused = true)]
async fn calls_reach_the_primary_or_any_replica() {
    let callers = Callers::new();
    let policy = Policy::new().replicas(2).primary();
    let (a, _serving, b) = callers.owner_and_other(policy.clone()).await;
    let _replica = b.serve();
    let router = callers.join("router", policy).await;
    callers.until(|| b.shards.grant(&0).is_some()).await;
    assert_eq!(b.who(0).await, "a as primary");
    assert_eq!(b.shards.to_any_replica(&0).call(WHO, SECOND).await.unwrap(), "b");
    let to_any = router.shards.to_any_replica(&0);
    let answers = join_all((0..2).map(|_| to_any.call(WHO, SECOND).map(Result::unwrap))).await;
    assert_eq!(BTreeSet::from_iter(answers), ["a".into(), "b".into()].into());
    a.instance.kill();
    assert_eq!(router.who(0).await, "b as primary");
}

#[tokio::test(start_paused = true)]
async fn without_a_primary_all_callers_agree_on_one_replica() {
    let callers = Callers::new();
    let (a, _serving, b) = callers.owner_and_other(Policy::new().replicas(2)).await;
    let _replica = b.serve();
    callers.until(|| b.shards.grant(&0).is_some()).await;
    assert_eq!([a.who(0).await, b.who(0).await], ["a", "a"]);
}

#[tokio::test(start_paused = true)]
async fn a_call_to_an_instance_waits_for_its_restart() {
    const PING: Method<u8, u8> = Method::new("ping");
    let callers = Callers::new();
    let a = callers.join("a", Policy::new()).await;
    assert_fails(a.instance.to("b").call(PING, 1).await, Unavailable, false, "no such instance");
    let start = async {
        callers.clock.sleep(LEASE).await;
        let b = callers.join("b", Policy::new()).await;
        (b.instance.calls().on(PING, async |number| Ok(number + 1)), b)
    };
    let (answer, (handling, b)) = join(a.instance.to("b").call(PING, 1), start).await;
    assert_eq!((answer, b.instance.to("b").call(PING, 2).await), (Ok(2), Ok(3)));
    drop(handling);
    assert_fails(a.instance.to("b").call(PING, 1).await, UnknownMethod, false, "instance b");
}

#[tokio::test(start_paused = true)]
async fn calls_beyond_the_limit_are_refused_at_once() {
    let callers = Callers::new();
    let (_a, _serving, b) = callers.owner_and_other(Policy::new()).await;
    let call = || b.shards.to(&0);
    let calls: Vec<_> = (0..16_384)
        .map(|_| call())
        .map(|to| spawn(async move { to.call(WHO, LEASE).await }))
        .collect();
    callers.until(|| callers.begun.lock().len() == calls.len()).await;
    assert_fails(call().call(WHO, SECOND).await, Overloaded, false, "16384 outgoing calls");
    let c = callers.join("c", Policy::new()).await;
    assert_fails(
        c.shards.to(&0).call(WHO, SECOND).await,
        Overloaded,
        false,
        "16384 incoming calls",
    );
    for call in calls {
        call.stop().await;
    }
    assert_eq!(b.who(0).await, "a");
}
