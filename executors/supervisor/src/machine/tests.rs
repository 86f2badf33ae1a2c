use super::world::{Step, WALL_MS, World, exit, plan, record, started};
use super::*;
use proptest::prelude::*;
use quorate_executor::{ExitCause, ExitRecord, Observed, Stop, TaskId};
use quorate_seams::Monotonic;
use std::time::Duration;

fn task(name: &str, attempt: u32) -> TaskId {
    TaskId { pod: record().uid, name: name.into(), attempt }
}

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A world in which all containers that can run are running.
fn settled(plan: PodPlan) -> World {
    let mut world = World::new(plan);
    world.settle().unwrap();
    world
}

impl World {
    fn settle_after(&mut self, step: &Step) {
        self.happen(step).unwrap();
        self.settle().unwrap();
    }

    fn exits(&mut self, container: usize, code: i32) {
        self.settle_after(&Step::Exit { container, code });
    }

    fn pass(&mut self, seconds: u64) {
        self.settle_after(&Step::Pass(seconds * 1000));
    }

    fn decide_on(&self, seen: &Observation) -> Decision {
        decide(&self.plan, &self.history, seen, &RestartBackOff::default(), self.now)
    }
}

#[test]
fn every_container_starts_and_a_second_decision_asks_for_nothing() {
    let world = World::new(plan(RestartPolicy::Always, 0, 2));
    let actions = world.decide().actions;
    assert_eq!(actions, [Action::Start(task("main0", 0)), Action::Start(task("main1", 0))]);
    let world = settled(world.plan);
    assert_eq!(world.tasks.len(), 2);
}

#[test]
fn the_restart_policy_decides_which_exits_restart() {
    for (policy, code, again) in [
        (RestartPolicy::Always, 0, true),
        (RestartPolicy::Always, 1, true),
        (RestartPolicy::OnFailure, 0, false),
        (RestartPolicy::OnFailure, 1, true),
        (RestartPolicy::Never, 0, false),
        (RestartPolicy::Never, 1, false),
    ] {
        let mut world = settled(plan(policy, 0, 1));
        world.exits(0, code);
        assert!(world.tasks.is_empty(), "{policy:?}: the ended run is removed");
        world.pass(1);
        assert_eq!(world.tasks.contains_key(&task("main0", 1)), again, "{policy:?} after {code}");
    }
}

#[test]
fn crashing_containers_back_off() {
    let mut world = settled(plan(RestartPolicy::Always, 0, 1));
    for (attempt, wait) in [(1, 1), (2, 2), (3, 4), (4, 8)] {
        world.exits(0, 1);
        let wake = world.decide().wake;
        assert_eq!(wake, Some(world.now + secs(wait)), "before attempt {attempt}");
        world.pass(wait);
        assert!(world.tasks.contains_key(&task("main0", attempt)));
    }
}

#[test]
fn back_off_survives_an_agent_restart_and_a_clock_step() {
    let mut world = settled(plan(RestartPolicy::Always, 0, 1));
    world.exits(0, 1);
    let back_off = RestartBackOff::default();
    let ended_ms = WALL_MS + 10;
    for (wall, left_ms) in
        [(ended_ms + 400, 600), (ended_ms + 5000, 0), (ended_ms - 3_600_000, 1000)]
    {
        let now = Monotonic(secs(50));
        let history = History::from_record(world.journal.clone(), &back_off, now, wall);
        let left = history.not_before("main0") - now;
        assert_eq!(left.as_millis(), left_ms, "at {wall}");
    }
}

#[test]
fn init_containers_run_one_by_one_before_the_others() {
    let mut world = settled(plan(RestartPolicy::Always, 2, 1));
    assert_eq!(world.tasks.keys().collect::<Vec<_>>(), [&task("init0", 0)]);
    world.exits(0, 1);
    assert!(world.tasks.is_empty(), "a failed one waits and is repeated");
    world.pass(1);
    world.exits(0, 0);
    assert_eq!(world.tasks.keys().collect::<Vec<_>>(), [&task("init1", 0)]);
    world.exits(1, 0);
    assert_eq!(world.tasks.keys().collect::<Vec<_>>(), [&task("main0", 0)]);
}

#[test]
fn a_sidecar_is_asked_to_stop_once_although_the_request_takes_time() {
    let mut plan = plan(RestartPolicy::Always, 1, 1);
    plan.init[0].sidecar = true;
    let mut world = settled(plan);
    world.deleting = Some(secs(30));
    world.settle().unwrap();
    world.exits(1, 0);
    assert!(world.stopping.contains(&task("init0", 0)));
    world.now = world.now + secs(1);
    let request = StopRequest { how: Stop::Graceful { grace: secs(30) }, at: world.now };
    world.history.note_stop(task("init0", 0), request);
    assert_eq!(world.decide().actions, []);
}

#[test]
fn a_sidecar_starts_in_order_always_restarts_and_stops_last() {
    let mut world = World::new(plan(RestartPolicy::Never, 2, 1));
    world.plan.init[0].sidecar = true;
    let seen = Observation { unstarted: ["init0".to_owned()].into(), ..world.observation() };
    let first = world.decide_on(&seen);
    assert_eq!(first.actions, [Action::Start(task("init0", 0))], "the others wait for it");
    world.settle().unwrap();
    assert_eq!(world.tasks.keys().collect::<Vec<_>>(), [&task("init0", 0), &task("init1", 0)]);
    world.exits(1, 0);
    world.exits(0, 1);
    assert_eq!(world.tasks.keys().collect::<Vec<_>>(), [&task("main0", 0)]);
    world.pass(1);
    assert!(world.tasks.contains_key(&task("init0", 1)));
    world.exits(2, 0);
    assert!(world.stopping.contains(&task("init0", 1)) && !is_over(&world.plan, &world.history));
    world.settle_after(&Step::StopTakes { container: 0 });
    assert!(world.tasks.is_empty() && is_over(&world.plan, &world.history));
}

/// An ephemeral container for debugging.
fn debugger() -> Vec<ContainerPlan> {
    vec![ContainerPlan { name: "debug".to_owned(), ..ContainerPlan::default() }]
}

#[test]
fn an_ephemeral_container_starts_at_once_runs_once_and_ends_with_the_pod() {
    let mut world = settled(plan(RestartPolicy::OnFailure, 1, 1));
    world.ephemeral = debugger();
    world.settle().unwrap();
    let running: Vec<&TaskId> = world.tasks.keys().collect();
    assert_eq!(running, [&task("debug", 0), &task("init0", 0)], "it waits for no other");
    world.exits(2, 1);
    world.pass(1000);
    assert!(!world.tasks.contains_key(&task("debug", 1)), "it does not run again");
    world.ephemeral[0].name = "other".to_owned();
    world.plan.grace = secs(9999);
    world.exits(0, 0);
    assert!(world.tasks.contains_key(&task("other", 0)));
    world.exits(1, 0);
    assert!(is_over(&world.plan, &world.history) && world.stopping.contains(&task("other", 0)));
    assert_eq!(world.history.stops[&task("other", 0)].how, Stop::Graceful { grace: secs(30) });
    world.settle_after(&Step::StopTakes { container: 2 });
    assert!(world.tasks.is_empty());
}

#[test]
fn a_deletion_ends_sidecars_after_the_others_in_reverse_order() {
    let mut world = World::new(plan(RestartPolicy::Always, 2, 1));
    world.plan.init.iter_mut().for_each(|container| container.sidecar = true);
    world.settle().unwrap();
    world.deleting = Some(secs(3));
    for (asked, container, name) in [(1, 2, "main0"), (2, 1, "init1"), (3, 0, "init0")] {
        world.settle().unwrap();
        assert!(world.stopping.contains(&task(name, 0)) && world.stopping.len() == asked);
        world.happen(&Step::StopTakes { container }).unwrap();
    }
    world.settle().unwrap();
    assert!(world.released);
}

#[test]
fn a_failed_init_container_of_a_pod_that_never_restarts_ends_the_pod() {
    let mut world = settled(plan(RestartPolicy::Never, 1, 1));
    world.exits(0, 3);
    world.pass(100);
    assert!(world.tasks.is_empty() && is_over(&world.plan, &world.history));
}

#[test]
fn sidecars_get_the_rest_of_the_grace_period() {
    let mut world = World::new(plan(RestartPolicy::Always, 2, 1));
    world.plan.init.iter_mut().for_each(|container| container.sidecar = true);
    world.settle().unwrap();
    world.deleting = Some(secs(10));
    for (took, container, next, left) in [(7, 2, "init1", 3), (9, 1, "init0", 2)] {
        world.settle().unwrap();
        world.now = world.now + secs(took);
        world.settle_after(&Step::StopTakes { container });
        let asked = world.history.stops[&task(next, 0)].how;
        assert_eq!(asked, Stop::Graceful { grace: secs(left) });
    }
}

#[test]
fn container_restart_policies_and_rules_override_the_pods() {
    use RestartPolicy::{Always, Never};
    for (pod, own, code, again) in [
        (Never, Always, 0, true),
        (Always, Never, 1, false),
        (Always, Never, 42, true),
        (Never, Never, 1, false),
    ] {
        let mut world = World::new(plan(pod, 0, 1));
        let rules = vec![(ExitCodes { named: [42].into(), others: false }, RestartAction::Restart)];
        let own_restart = ContainerRestartPolicy { policy: Some(own), rules };
        world.history.restarts.insert("main0".to_owned(), own_restart);
        world.settle().unwrap();
        world.exits(0, code);
        world.pass(1);
        assert_eq!(world.tasks.contains_key(&task("main0", 1)), again, "{own:?} after {code}");
        assert_eq!(is_over(&world.plan, &world.history), !again);
    }
}

/// A pod that never restarts, with an init container, a sidecar and two others, which have all been started. Any
/// failure of the container `cause` restarts all.
fn restarting_all_after(cause: &str, policy: RestartPolicy) -> World {
    let mut world = World::new(plan(RestartPolicy::Never, 2, 2));
    world.plan.init[1].sidecar = true;
    let codes = ExitCodes { named: [0].into(), others: true };
    let rules = vec![(codes, RestartAction::RestartAllContainers)];
    let own = ContainerRestartPolicy { policy: Some(policy), rules };
    world.history.restarts.insert(cause.to_owned(), own);
    world.settle().unwrap();
    world.exits(0, 0);
    world
}

#[test]
fn a_rule_restarts_all_containers_in_order_also_if_the_agent_dies() {
    for (cause, at, policy) in
        [("main0", 2, RestartPolicy::Never), ("init1", 1, RestartPolicy::Always)]
    {
        let mut world = restarting_all_after(cause, policy);
        world.exits(3, 0);
        world.exits(at, 88);
        let other = 3 - at;
        assert_eq!(world.tasks.len(), 1, "nothing starts while a container is left");
        assert_eq!(world.history.stops.values().map(|it| it.how).collect::<Vec<_>>(), [Stop::Kill]);
        world.settle_after(&Step::DieUnjournalled);
        world.settle_after(&Step::StopTakes { container: other });
        world.pass(10);
        assert_eq!(Vec::from_iter(world.tasks.keys().cloned()), [task("init0", 1)], "{cause}");
        assert!(!is_done(&world.plan, &world.history));
        world.exits(0, 0);
        let all = [task("init1", 1), task("main0", 1), task("main1", 1)];
        assert_eq!(Vec::from_iter(world.tasks.keys().cloned()), all, "{cause}");
        assert!(!world.history.notes.restarting_all);
    }
}

#[test]
fn a_sidecar_that_is_stopped_with_its_pod_restarts_nothing() {
    let mut world = restarting_all_after("init1", RestartPolicy::Always);
    world.exits(2, 0);
    world.exits(3, 0);
    world.settle_after(&Step::StopTakes { container: 1 });
    world.pass(10);
    assert!(world.tasks.is_empty() && is_over(&world.plan, &world.history));
}

#[test]
fn an_image_change_restarts_the_container_at_once() {
    for policy in [RestartPolicy::Always, RestartPolicy::Never] {
        let mut world = World::new(plan(policy, 0, 1));
        world.plan.main[0].image = "web:1".to_owned();
        world.settle().unwrap();
        world.plan.main[0].image = "web:2".to_owned();
        world.settle().unwrap();
        assert!(world.stopping.contains(&task("main0", 0)));
        world.settle_after(&Step::StopTakes { container: 0 });
        assert_eq!(world.tasks.keys().collect::<Vec<_>>(), [&task("main0", 1)], "{policy:?}");
        assert_eq!(world.history.notes.image("main0"), "web:2");
    }
    let mut world = World::new(plan(RestartPolicy::Always, 0, 1));
    world.plan.main[0].image = "broken".to_owned();
    world.happen(&Step::DieCreated).unwrap();
    world.plan.main[0].image = "other".to_owned();
    assert_eq!(world.decide().actions, [Action::Remove(task("main0", 0))]);
    world.plan.main[0].image = "broken".to_owned();
    world.settle().unwrap();
    world.exits(0, 1);
    assert!(world.tasks.is_empty(), "it waits");
    world.plan.main[0].image = "mended".to_owned();
    world.settle().unwrap();
    assert!(world.tasks.contains_key(&task("main0", 1)), "that was for the broken one");
    world.exits(0, 1);
    assert_eq!(world.decide().wake, Some(world.now + secs(1)), "its first failure");
}

#[test]
fn another_image_restarts_no_init_container_that_runs_or_has_succeeded() {
    let mut world = World::new(plan(RestartPolicy::Always, 1, 1));
    world.plan.init[0].image = "setup:1".to_owned();
    world.settle().unwrap();
    world.plan.init[0].image = "setup:2".to_owned();
    world.settle().unwrap();
    assert!(world.stopping.is_empty());
    world.exits(0, 0);
    world.plan.init[0].image = "setup:3".to_owned();
    world.settle().unwrap();
    assert_eq!(world.tasks.keys().collect::<Vec<_>>(), [&task("main0", 0)]);
    assert!(world.stopping.is_empty());
}

#[test]
fn after_a_restart_of_the_machine_a_pod_is_initialized_again_and_otherwise_not() {
    for (reboots, attempt) in [(false, 0), (true, 1)] {
        let mut world = settled(plan(RestartPolicy::Always, 1, 1));
        world.exits(0, 0);
        assert!(world.tasks.contains_key(&task("main0", 0)));
        if reboots {
            world.happen(&Step::Reboot).unwrap();
        } else {
            world.exits(1, 1);
        }
        world.settle().unwrap();
        world.pass(10);
        let next = if reboots { task("init0", 1) } else { task("main0", 1) };
        assert_eq!(world.tasks.keys().collect::<Vec<_>>(), [&next]);
        world.exits(0, 0);
        world.pass(10);
        assert!(world.tasks.contains_key(&task("main0", 1)));
        assert_eq!(world.history.record.containers["init0"].attempt, attempt);
    }
}

#[test]
fn an_unreachable_task_freezes_its_container() {
    let mut world = settled(plan(RestartPolicy::Always, 0, 1));
    world.cut = true;
    world.now = world.now + secs(10_000);
    let decision = world.decide();
    assert_eq!((decision.actions, decision.history), (vec![], world.history.clone()));
}

#[test]
fn a_failed_probe_stops_the_run_once_and_the_end_leads_to_the_next() {
    let mut world = settled(plan(RestartPolicy::Always, 0, 1));
    world.plan.grace = secs(5);
    let mut seen = world.observation();
    seen.unhealthy.insert("main0".into());
    let stop = Action::Stop(task("main0", 0), Stop::Graceful { grace: secs(5) });
    assert_eq!(world.decide_on(&seen).actions, [stop]);
    let how = Stop::Graceful { grace: secs(5) };
    world.history.note_stop(task("main0", 0), StopRequest { how, at: world.now });
    assert_eq!(world.decide_on(&seen).actions, []);
    world.now = world.now + secs(15);
    assert_eq!(world.decide_on(&seen).actions, [Action::Stop(task("main0", 0), Stop::Kill)]);
}

#[test]
fn a_run_that_had_to_stop_has_not_succeeded() {
    let stop = |world: &mut World, is_paused: bool| {
        let mut seen = world.observation();
        if is_paused {
            seen.paused = Some(secs(5));
        } else {
            seen.unhealthy.insert("main0".to_owned());
        }
        world.history = world.decide_on(&seen).history;
        world.exits(0, 0);
        world.pass(1);
    };
    for (policy, again) in [(RestartPolicy::OnFailure, true), (RestartPolicy::Never, false)] {
        for is_paused in [true, false] {
            let mut world = settled(plan(policy, 0, 1));
            stop(&mut world, is_paused);
            assert_eq!(world.tasks.contains_key(&task("main0", 1)), again, "{policy:?}");
        }
    }
    let mut world = settled(plan(RestartPolicy::Always, 1, 1));
    stop(&mut world, true);
    assert_eq!(world.tasks.keys().collect::<Vec<_>>(), [&task("init0", 1)], "it is repeated");
}

#[test]
fn a_run_that_the_executor_lost_counts_as_ended_and_never_runs_again_under_its_name() {
    let mut world = settled(plan(RestartPolicy::Always, 0, 1));
    world.settle_after(&Step::Lose { container: 0 });
    let exit = world.history.record.containers["main0"].ended.as_ref().unwrap();
    assert_eq!(exit.cause, ExitCause::ExecutorLost);
    world.pass(1);
    assert!(world.tasks.contains_key(&task("main0", 1)));
}

#[test]
fn a_deletion_stops_with_grace_removes_and_releases() {
    let mut world = settled(plan(RestartPolicy::Always, 0, 2));
    world.deleting = Some(secs(3));
    let stop = |name| Action::Stop(task(name, 0), Stop::Graceful { grace: secs(3) });
    assert_eq!(world.decide().actions, [stop("main0"), stop("main1")]);
    world.settle().unwrap();
    world.settle_after(&Step::StopTakes { container: 0 });
    assert!(!world.released && world.tasks.len() == 1);
    world.settle_after(&Step::StopTakes { container: 1 });
    assert!(world.released);
}

#[test]
fn a_shorter_grace_period_overrides_a_longer_one() {
    let mut world = settled(plan(RestartPolicy::Always, 0, 1));
    world.deleting = Some(secs(30));
    world.settle().unwrap();
    world.deleting = Some(secs(0));
    assert_eq!(world.decide().actions, [Action::Stop(task("main0", 0), Stop::Kill)]);
}

#[test]
fn a_busy_container_is_left_alone() {
    let world = World::new(plan(RestartPolicy::Always, 0, 1));
    let mut seen = world.observation();
    seen.busy.insert("main0".into());
    seen.deleting = Some(secs(1));
    assert_eq!(world.decide_on(&seen).actions, []);
}

#[test]
fn start_failures_are_reported_and_back_off_under_the_same_attempt() {
    let mut world = World::new(plan(RestartPolicy::Always, 0, 1));
    let back_off = RestartBackOff::default();
    world.history = world.decide().history;
    let start_failure = StartFailure { reason: "ErrImagePull", message: "no such image".into() };
    for (wait, reason) in [(1, "ErrImagePull"), (2, "ImagePullBackOff"), (4, "ImagePullBackOff")] {
        world.history.note_start_failure("main0", start_failure.clone(), &back_off, world.now);
        assert_eq!(world.history.start_failure("main0").unwrap().reason, reason);
        let decision = world.decide();
        assert_eq!((decision.actions, decision.wake), (vec![], Some(world.now + secs(wait))));
        world.now = world.now + secs(wait);
        assert_eq!(world.decide().actions, [Action::Start(task("main0", 0))]);
    }
    world.history.note_start_failure("main0", start_failure, &back_off, world.now);
    world.history.retry_failed_starts(world.now);
    assert_eq!(world.decide().actions, [Action::Start(task("main0", 0))]);
}

#[test]
fn a_start_that_fails_is_an_end_like_any_other() {
    let mut world = World::new(plan(RestartPolicy::Always, 0, 1));
    world.history = world.decide().history;
    let cause = ExitCause::StartFailed("no such file".into());
    let end = ExitRecord { cause, code: None, ..exit(0) };
    let mut seen = world.observation();
    seen.tasks.insert(task("main0", 0), Observed::Exited(end.clone()));
    let decision = world.decide_on(&seen);
    assert_eq!(decision.actions, [Action::Remove(task("main0", 0))]);
    assert_eq!(decision.history.record.containers["main0"].ended, Some(end));
}

#[test]
fn a_started_run_is_remembered_once() {
    let world = settled(plan(RestartPolicy::Always, 0, 1));
    assert_eq!(world.journal.containers["main0"].started, Some(started()));
}

fn step() -> impl Strategy<Value = Step> {
    let container = 0usize..4;
    prop_oneof![
        6 => proptest::option::of(0usize..3).prop_map(|dies_before| Step::Decide { dies_before }),
        1 => Just(Step::DieUnjournalled),
        2 => Just(Step::DieCreated),
        3 => (container.clone(), 0i32..2).prop_map(|(container, code)| Step::Exit { container, code }),
        2 => container.clone().prop_map(|container| Step::StopTakes { container }),
        1 => any::<bool>().prop_map(Step::Cut),
        1 => container.prop_map(|container| Step::Lose { container }),
        1 => Just(Step::Reboot),
        3 => (0u64..20_000).prop_map(Step::Pass),
        1 => (0u64..5).prop_map(|grace| Step::Delete { grace }),
    ]
}

fn policy() -> impl Strategy<Value = RestartPolicy> {
    let all = [RestartPolicy::Always, RestartPolicy::OnFailure, RestartPolicy::Never];
    proptest::sample::select(all.to_vec())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(600))]

    /// In any order of events, and whenever the agent crashes: no run begins while another run of
    /// the same container may be alive, no run starts twice, and no action is taken on a task in an
    /// unknown state. A deletion always ends without leftovers.
    #[test]
    fn random_histories_keep_the_invariants_and_deletion_ends(
        policy in policy(),
        init in 0usize..2,
        sidecar in any::<bool>(),
        debugged in any::<bool>(),
        main in 1usize..3,
        steps in proptest::collection::vec(step(), 1..60),
    ) {
        let mut world = World::new(plan(policy, init, main));
        world.plan.init.iter_mut().for_each(|container| container.sidecar = sidecar);
        if debugged {
            world.ephemeral = debugger();
        }
        for step in &steps {
            world.happen(step).map_err(TestCaseError::fail)?;
        }
        world.cut = false;
        world.settle().map_err(TestCaseError::fail)?;
        world.deleting.get_or_insert(secs(2));
        for _ in 0..20 {
            world.settle().map_err(TestCaseError::fail)?;
            for container in 0..4 {
                world.happen(&Step::StopTakes { container }).map_err(TestCaseError::fail)?;
            }
            world.now = world.now + secs(20);
        }
        prop_assert!(world.released, "left: {:?}", world.tasks);
        prop_assert!(world.tasks.is_empty());
    }
}
