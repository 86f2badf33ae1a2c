//! Fuzzing of journal records: a record that can be parsed survives a round trip, and the agent can
//! continue from it.

use quorate_executor::Observed;
use quorate_seams::Monotonic;
use quorate_supervisor::machine::{
    ContainerPlan, History, Observation, PodPlan, PodRecord, RestartBackOff, decide,
};
use std::time::Duration;

/// Parses a record, and checks decisions about its pod, both kept and deleted.
fn record(data: &[u8]) {
    let Ok(record) = serde_json::from_slice::<PodRecord>(data) else { return };
    let text = serde_json::to_vec(&record).expect("a record can be written");
    assert_eq!(serde_json::from_slice::<PodRecord>(&text).expect("and read"), record);

    let (back_off, now) = (RestartBackOff::default(), Monotonic(Duration::from_secs(100)));
    let names: Vec<String> = record.containers.keys().cloned().collect();
    let container = |name: &String| ContainerPlan { name: name.clone(), ..Default::default() };
    let plan = PodPlan { main: names.iter().map(container).collect(), ..PodPlan::default() };
    let tasks = names.iter().filter_map(|name| {
        let started = record.containers[name].started.clone();
        Some((record.task(name)?, started.map_or(Observed::Absent, Observed::Running)))
    });
    let seen = Observation { tasks: tasks.collect(), ..Observation::default() };
    let history = History::from_record(record, &back_off, now, 1_767_225_600_000);
    for deleting in [None, Some(Duration::ZERO), Some(Duration::MAX)] {
        let seen = Observation { deleting, ..seen.clone() };
        let decided = decide(&plan, &history, &seen, &back_off, now);
        for (name, before) in &history.record.containers {
            let after = &decided.history.record.containers[name];
            assert!(after.attempt >= before.attempt, "{name} would run as it has run before");
        }
    }
}

#[test]
fn fuzzed_records_keep_the_invariants() {
    let words = [
        "\"containers\":{",
        "\"attempt\":4294967295",
        "\"started\":null",
        "\"ended\":null",
        "\"level\":4294967295",
        "\"finished_ms\":-9223372036854775808",
        "\"grace_seconds\":18446744073709551615",
        "\"cause\":\"Normal\"",
        "\"pod_ip\":null",
        "\"main\"",
        "{}",
        ",",
    ];
    quorate_test_support::fuzz::feed("journal", 20_000, &words, record);
}
