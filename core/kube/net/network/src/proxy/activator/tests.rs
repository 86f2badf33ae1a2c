use super::*;
use crate::policy::Ranges;
use crate::table::Backing;
use futures::FutureExt;
use futures::future::{join_all, ready};
use quorate_seams::ManualClock;
use serde_json::json;
use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::{Pin, pin};

const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));

fn backing(idle: bool, pods: u8) -> Backing {
    let idling = json!({ "deployment": "web", "afterSeconds": 30, "idle": idle });
    let idling = (ObjectKey::namespaced("shop", "web"), serde_json::from_value(idling).unwrap());
    let pods = (0..pods).map(|it| SocketAddr::from(([10, 0, 1, it], 80))).collect();
    Backing { pods, idling: Some(Arc::new(idling)), ..Backing::default() }
}

fn start(backing: &Backing) -> (Arc<ManualClock>, Activator, Arc<Backends>) {
    let (clock, backends) = (ManualClock::new(), Arc::new(Backends::default()));
    backends.replace(backing);
    (clock.clone(), Activator::new(clock), backends)
}

/// Lets time pass, in which a future must not complete.
fn pass(clock: &ManualClock, seconds: u64, mut future: Pin<&mut impl Future>) {
    for _ in 0..10 * seconds {
        assert!(future.as_mut().now_or_never().is_none());
        clock.advance(MIN_INTERVAL);
    }
}

#[test]
fn connections_wait_while_the_pods_are_about_to_go_and_until_there_are_new_ones() {
    let (clock, activator, backends) = start(&backing(true, 1));
    let mut held = pin!(activator.hold(&backends, CLIENT));
    for next in [backing(true, 0), backing(false, 0), backing(false, 1)] {
        pass(&clock, 2, held.as_mut());
        backends.replace(&next);
    }
    assert!(held.now_or_never().flatten().is_some());
}

#[test]
fn a_connection_gives_up_after_a_minute() {
    let (clock, activator, backends) = start(&backing(false, 0));
    let mut held = pin!(activator.hold(&backends, CLIENT));
    pass(&clock, 60, held.as_mut());
    assert_eq!(held.now_or_never().flatten().unwrap().retry().now_or_never(), Some(false));
}

#[test]
fn a_client_outside_the_source_ranges_wakes_nothing() {
    let closed = Backing { sources: Some(Ranges::default()), ..backing(true, 0) };
    let (_, activator, backends) = start(&closed);
    assert!(activator.hold(&backends, CLIENT).now_or_never().unwrap().is_none());
    assert!(activator.services.lock().active.is_empty());
}

#[test]
fn connections_share_their_reports_which_end_after_the_last_one() {
    let (clock, activator, backends) = start(&backing(false, 1));
    let reports = Cell::new(0);
    let mut running = pin!(activator.run(|event| {
        reports.set(reports.get() + 1);
        ready(Ok(event))
    }));
    let holds = join_all((0..20).map(|_| activator.hold(&backends, CLIENT))).now_or_never();
    let mut open = backends.choose(0, Monotonic::default(), &[], CLIENT).unwrap();
    holds.unwrap().pop().flatten().unwrap().keep_for(&mut open);
    pass(&clock, 95, running.as_mut());
    assert_eq!(reports.get(), 10);
    drop(open);
    pass(&clock, 100, running.as_mut());
    assert_eq!(reports.get(), 11);
    assert!(activator.services.lock().active.is_empty());
}

#[test]
fn a_connection_also_waits_while_old_pods_stop_and_as_long_as_probes_allow() {
    let slow = |idle| {
        let mut backing = backing(idle, 0);
        let (_, idling) = Arc::make_mut(backing.idling.as_mut().unwrap());
        (idling.stop_seconds, idling.start_seconds) = (200, 40);
        backing
    };
    // In the second case the Service stays idle beyond the grace period.
    for (stopping, starting) in [(150, 98), (290, 9)] {
        let (clock, activator, backends) = start(&slow(true));
        let mut held = pin!(activator.hold(&backends, CLIENT));
        pass(&clock, stopping, held.as_mut());
        backends.replace(&slow(false));
        pass(&clock, starting, held.as_mut());
        clock.advance(Duration::from_secs(2));
        assert!(held.now_or_never().is_some());
    }
}

/// That happens when the idle time is shortened.
#[test]
fn an_open_connection_is_reported_at_once_if_its_service_becomes_idle() {
    let (clock, activator, backends) = start(&backing(false, 1));
    let reports = Cell::new(0);
    let mut running = pin!(activator.run(|event| {
        reports.set(reports.get() + 1);
        ready(Ok(event))
    }));
    let _open = activator.hold(&backends, CLIENT).now_or_never().flatten().unwrap();
    for (idle, expected) in [(false, 1), (false, 1), (true, 2)] {
        backends.replace(&backing(idle, 1));
        pass(&clock, 1, running.as_mut());
        assert_eq!(reports.get(), expected);
    }
}
