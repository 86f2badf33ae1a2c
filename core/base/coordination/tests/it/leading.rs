//! Work on the Raft leader.

use crate::support::{Faulty, settle, soon};
use quorate_coordination::while_leading;
use quorate_store::wrapper::StoreWrapper;
use quorate_store::{MemoryStore, SharedStore, Status, Store};
use quorate_types::Term;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot, watch};

#[tokio::test]
async fn work_is_cancelled_with_its_term_and_starts_again_in_the_next() {
    let store = Faulty::new();
    let (started, mut starts) = mpsc::unbounded_channel();
    let _task = while_leading(store.shared(), move |term| {
        let (running, cancelled) = oneshot::channel::<()>();
        started.send((term, cancelled)).unwrap();
        async move {
            let _running = running;
            std::future::pending::<()>().await;
        }
    });
    let (term, cancelled) = soon(starts.recv()).await.unwrap();
    assert_eq!(term, Term(1));
    store.memory.set_leadership(None, Term(2));
    soon(cancelled).await.unwrap_err();
    store.memory.set_leadership(Some(MemoryStore::MEMBER), Term(3));
    assert_eq!(soon(starts.recv()).await.unwrap().0, Term(3));
}

#[tokio::test]
async fn work_that_ends_runs_once_per_term() {
    let store = Faulty::new();
    let (started, mut starts) = mpsc::unbounded_channel();
    let _task = while_leading(store.shared(), move |term| {
        started.send(term).unwrap();
        async {}
    });
    assert_eq!(soon(starts.recv()).await, Some(Term(1)));
    settle().await;
    store.memory.set_leadership(Some(MemoryStore::MEMBER), Term(2));
    assert_eq!(soon(starts.recv()).await, Some(Term(2)));
}

#[tokio::test]
async fn work_that_panics_starts_again_in_the_same_term() {
    for panics_when_called in [false, true] {
        let store = Faulty::new();
        let (started, mut starts) = mpsc::unbounded_channel();
        let _task = while_leading(store.shared(), move |term| {
            started.send(term).unwrap();
            assert!(!panics_when_called);
            async { panic!("as it should") }
        });
        for _ in 0..3 {
            assert_eq!(soon(starts.recv()).await, Some(Term(1)));
        }
    }
}

/// A store that has ended while it led.
#[derive(Debug)]
struct Gone(SharedStore);

impl StoreWrapper for Gone {
    fn inner(&self) -> &dyn Store {
        &*self.0
    }

    fn status_watch(&self) -> watch::Receiver<Status> {
        watch::channel(Store::status(&*self.0)).1
    }
}

#[tokio::test]
async fn the_task_ends_when_a_leading_store_is_gone() {
    let store = Arc::new(Gone(Faulty::new().shared()));
    assert_eq!(soon(while_leading(store, |_| async {}).join()).await, Some(()));
}
