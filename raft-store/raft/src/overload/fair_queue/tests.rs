//! The queue in front of a leader that runs one command at a time. All times are in microseconds.

use super::*;
use crate::overload::{FlowOrigin, is_overload};

const MILLI: u64 = 1000;
const SECOND: u64 = 1000 * MILLI;
const LIMIT: u64 = 7 * SECOND;
/// From the end of a command to its answer.
const COMMIT: u64 = 5 * MILLI;

fn at(micros: u64) -> Monotonic {
    Monotonic(Duration::from_micros(micros))
}

fn flow(origin: u64) -> Flow {
    Flow { origin: FlowOrigin::Remote(origin), is_system: false }
}

#[derive(Clone, Copy, Debug)]
struct Command {
    flow: Flow,
    sent: u64,
    cost: u64,
    /// How long its caller waits.
    patience: u64,
}

#[derive(Debug)]
struct Sent<'n> {
    command: Command,
    now: &'n std::cell::Cell<u64>,
}

impl Item for Sent<'_> {
    fn bytes(&self) -> usize {
        10
    }

    fn deadline(&self) -> Monotonic {
        at(self.command.sent + LIMIT)
    }

    fn is_abandoned(&self) -> bool {
        self.now.get() > self.command.sent + self.command.patience
    }
}

/// The commands by their fates, each with the time until its caller has learned it.
#[derive(Debug, Default)]
struct Fates {
    acknowledged: Vec<(Command, u64)>,
    refused: Vec<(Command, u64)>,
    /// They have run, but their callers had given up.
    wasted: Vec<(Command, u64)>,
}

fn burst(origin: u64, sent: u64, count: usize, cost: u64) -> Vec<Command> {
    vec![Command { flow: flow(origin), sent, cost, patience: LIMIT }; count]
}

/// A command at every interval, for a minute.
fn steady(flow: Flow, interval: u64, cost: u64) -> Vec<Command> {
    let command = |number| Command { flow, sent: number * interval, cost, patience: LIMIT };
    (0..60 * SECOND / interval).map(command).collect()
}

fn run(mut commands: Vec<Command>) -> Fates {
    commands.sort_by_key(|command| command.sent);
    let mut commands = VecDeque::from(commands);
    let clock = std::cell::Cell::new(0);
    let mut queue = FairQueue::new(Capacity::default(), Budget(Duration::from_micros(LIMIT)));
    let mut fates = Fates::default();
    let mut busy_until = 0;
    while !commands.is_empty() || queue.len() > 0 {
        let now = clock.get();
        while let Some(command) = commands.pop_front_if(|command| command.sent <= now) {
            queue.push(command.flow, Sent { command, now: &clock }, at(now));
        }
        if now.is_multiple_of(50 * MILLI) {
            queue.sweep(at(now));
        }
        while busy_until <= now
            && let Some((flow, Sent { command, .. })) = queue.pop(at(now))
        {
            busy_until = busy_until.max(now.saturating_sub(MILLI)) + command.cost;
            queue.charge(flow, Duration::from_micros(command.cost));
            queue.finished(Duration::from_micros(command.cost + COMMIT));
            let took = busy_until + COMMIT - command.sent;
            if took < command.patience {
                fates.acknowledged.push((command, took));
            } else {
                fates.wasted.push((command, took));
            }
        }
        for (Sent { command, .. }, error) in queue.take_refused() {
            assert!(is_overload(&error) && error.to_string().contains("overloaded"), "{error}");
            fates.refused.push((command, now - command.sent));
        }
        clock.set(now + MILLI);
    }
    fates
}

/// Those that were sent in the second half of the minute.
fn late(fates: &[(Command, u64)]) -> impl Iterator<Item = &(Command, u64)> {
    fates.iter().filter(|(command, _)| command.sent >= 30 * SECOND)
}

#[test]
fn beyond_capacity_the_leader_works_only_for_callers_that_wait() {
    for cost in [MILLI, 50 * MILLI, 400 * MILLI] {
        for factor in [2, 10] {
            let fates = run(steady(flow(1), cost / factor, cost));
            let worked = late(&fates.acknowledged).count() as u64 * cost;
            assert!(worked > 29 * SECOND, "{worked} at {factor} times, with {cost}");
            assert_eq!(fates.wasted.len(), 0, "at {factor} times, with {cost}");
            assert!(late(&fates.refused).all(|(_, took)| *took <= MILLI));
            assert!(late(&fates.acknowledged).all(|(_, took)| *took < LIMIT / 2));
        }
    }
}

#[test]
fn callers_with_a_shorter_time_limit_are_served_too() {
    let mut commands = steady(flow(1), 40 * MILLI, 50 * MILLI);
    for command in &mut commands {
        command.patience = 3 * SECOND;
    }
    let acknowledged = late(&run(commands).acknowledged).count();
    assert!(acknowledged > 540, "{acknowledged} of 600");
}

#[test]
fn a_burst_that_fits_into_the_time_limit_is_taken_whole() {
    let quick = |sent, count| burst(1, sent, count, MILLI);
    let others = (2..6).flat_map(|origin| burst(origin, 0, 800, MILLI));
    for (name, commands) in [
        ("many", burst(1, 0, 65_000, 100)),
        ("few", burst(1, 0, 130, 50 * MILLI)),
        ("after slow ones", [burst(1, 0, 40, 100 * MILLI), quick(5 * SECOND, 6000)].concat()),
        ("behind slow ones", [burst(1, 0, 20, 100 * MILLI), quick(0, 4000)].concat()),
        ("behind a stall", [burst(1, 0, 1, 5 * SECOND), quick(0, 1500)].concat()),
        ("beside shorter ones", others.chain(quick(0, 3300)).collect()),
    ] {
        let count = commands.len();
        assert_eq!(run(commands).acknowledged.len(), count, "{name}");
    }
}

#[test]
fn the_excess_of_a_burst_is_refused_long_before_its_deadline() {
    let fates = run(burst(1, 0, 10_000, 5 * MILLI));
    assert!(fates.acknowledged.len() > 1200 && fates.wasted.is_empty());
    let early = fates.refused.iter().filter(|(_, took)| *took < 3 * SECOND).count();
    assert!(early > 8600, "{early} of {}", fates.refused.len());
}

#[test]
fn a_flood_of_slow_commands_leaves_the_others_their_share_of_the_time() {
    let modest = steady(flow(2), 4 * MILLI, MILLI);
    let count = modest.len();
    let fates = run([steady(flow(1), 5 * MILLI, 50 * MILLI), modest].concat());
    let quick = |(command, took): &&(Command, u64)| command.flow == flow(2) && *took < 200 * MILLI;
    assert_eq!(fates.acknowledged.iter().filter(quick).count(), count);
}

#[test]
fn the_system_gets_half_of_the_time_however_many_flood() {
    let floods = (1..10).flat_map(|origin| steady(flow(origin), 10 * MILLI, 10 * MILLI));
    let system = steady(Flow::SYSTEM, 25 * MILLI, 10 * MILLI);
    let fates = run(floods.chain(system).collect());
    assert!(fates.refused.iter().all(|(command, _)| !command.flow.is_system));
    assert!(fates.wasted.is_empty());
}

#[test]
fn a_full_queue_refuses_only_the_flows_that_fill_it() {
    for capacity in [Capacity { commands: 4, bytes: 1000 }, Capacity { commands: 1000, bytes: 40 }]
    {
        let clock = std::cell::Cell::new(0);
        let mut queue = FairQueue::new(capacity, Budget(Duration::from_micros(LIMIT)));
        let mut refused = |commands: Vec<Command>| {
            for command in commands {
                queue.push(command.flow, Sent { command, now: &clock }, at(0));
            }
            queue.take_refused().len()
        };
        assert_eq!(refused(burst(1, 0, 10, 0)), 6, "{capacity:?}");
        assert_eq!(refused(burst(2, 0, 10, 0)), 8, "{capacity:?}");
    }
}

#[test]
fn a_command_whose_caller_has_given_up_does_not_run() {
    let mut commands = burst(1, 0, 3, SECOND);
    commands[1].patience = MILLI;
    let fates = run(commands);
    assert_eq!((fates.acknowledged.len(), fates.wasted.len()), (2, 0));
}
