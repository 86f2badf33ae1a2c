//! The output of containers.

use crate::world::{World, key, task};
use futures::TryStreamExt;
use quorate_agent::LogOptions;
use quorate_executor::LogFile;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_output_of_the_latest_two_runs_stays_on_disk() {
    let (world, agent) = World::with_agent().await;
    let uid = world.simple_pod("web").await;
    let mut logs = Vec::new();
    for attempt in 0..4 {
        world.passing(world.restarted("web", attempt)).await;
        let run = task(&uid, attempt.unsigned_abs());
        let log = world.executor.state().specs[&run].log_path.clone();
        for part in [log.clone(), log.with_added_extension("1")] {
            std::fs::write(part, format!("T stdout F run {attempt}\n")).unwrap();
        }
        logs.push(log);
        if attempt < 3 {
            world.executor.exit(&run, Some(1), None);
        }
    }
    let parts: Vec<usize> = logs.iter().map(|log| LogFile::parts(log).len()).collect();
    assert_eq!(parts, [0, 0, 2, 2]);
    let previous = LogOptions { previous: true, ..LogOptions::default() };
    assert_eq!(agent.logs(&key("web"), None, previous.clone()).await.unwrap(), "run 2\nrun 2\n");
    let last = LogOptions { tail_lines: Some(1), ..previous };
    let pieces = agent.stream_logs(&key("web"), "main", last).await.unwrap();
    assert_eq!(pieces.try_collect::<Vec<_>>().await.unwrap().concat(), b"run 2\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_previous_run_of_a_container_that_waits_is_the_one_that_has_just_ended() {
    let (world, agent) = World::with_agent().await;
    let uid = world.run_simple_pod("web").await;
    let log = world.executor.state().specs[&task(&uid, 0)].log_path.clone();
    std::fs::write(log, "T stdout F no such table\n").unwrap();
    let previous = || LogOptions { previous: true, ..LogOptions::default() };
    assert!(agent.logs(&key("web"), None, previous()).await.is_err());
    world.executor.exit(&task(&uid, 0), Some(1), None);
    world.waiting("web", "CrashLoopBackOff").await;
    assert_eq!(agent.logs(&key("web"), None, previous()).await.unwrap(), "no such table\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn output_that_cannot_be_read_to_its_end_ends_with_an_error() {
    let (world, agent) = World::with_agent().await;
    let uid = world.run_simple_pod("web").await;
    let log = world.executor.state().specs[&task(&uid, 0)].log_path.clone();
    std::fs::write(log.with_added_extension("1"), "T stdout F first\n").unwrap();
    // A directory can be opened but not read.
    std::fs::create_dir(&log).unwrap();

    let options = LogOptions::default;
    let mut pieces = agent.stream_logs(&key("web"), "main", options()).await.unwrap();
    let mut followed = agent.follow_run_logs(&key("web"), "main", options()).unwrap();
    for pieces in [&mut pieces, &mut followed] {
        assert_eq!(pieces.try_next().await.unwrap().unwrap(), "first\n");
        assert!(pieces.try_next().await.is_err());
        assert!(pieces.try_next().await.unwrap().is_none(), "nothing comes after that");
    }
    assert!(agent.logs(&key("web"), None, options()).await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_followed_log_ends_with_its_run() {
    let (world, agent) = World::with_agent().await;
    let uid = world.run_simple_pod("web").await;
    let write = |attempt| {
        let log = world.executor.state().specs[&task(&uid, attempt)].log_path.clone();
        std::fs::write(log, format!("T stdout F run {attempt}\n")).unwrap();
    };
    let [early, late] = [(); 2].map(|()| {
        agent
            .follow_run_logs(&key("web"), "main", LogOptions::default())
            .unwrap()
            .try_collect::<Vec<_>>()
    });
    write(0);
    world.executor.exit(&task(&uid, 0), Some(1), None);
    world.waiting("web", "CrashLoopBackOff").await;
    assert_eq!(early.await.unwrap(), ["run 0\n"]);
    world.passing(world.restarted("web", 1)).await;
    write(1);
    assert_eq!(late.await.unwrap(), ["run 0\n"]);
}
