//! Components that answer HTTP requests.

use crate::support::{Bench, lines, start};
use quorate_executor::{Error, Executor, ExitCause, Observed, Stop, TaskConfig};
use quorate_seams::spawn_blocking;
use quorate_test_support::eventually;
use std::io::Write;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

const SERVICE: &str = include_str!("service.wat");

/// An unused address.
fn free() -> SocketAddr {
    quorate_seams::unused_loopback(1).unwrap().remove(0)
}

/// Runs the service as a task. Returns its specification and address.
async fn serving(bench: &Bench, change: impl FnOnce(&mut TaskConfig)) -> (TaskConfig, SocketAddr) {
    let mut spec = bench.task(&bench.wat("service.wasm", SERVICE));
    spec.serves = vec![free()];
    change(&mut spec);
    bench.run(&spec).await;
    let address = spec.serves[0];
    (spec, address)
}

fn request(address: SocketAddr, path: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    let head = format!("GET {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n");
    stream.write_all(head.as_bytes()).unwrap();
    stream
}

/// Status and body of a response.
async fn get(address: SocketAddr, path: &'static str) -> (String, String) {
    let answer = spawn_blocking(move || std::io::read_to_string(request(address, path)).unwrap());
    let answer = answer.await.unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap().to_owned();
    (status, body.to_owned())
}

/// Waits until a task has no guests.
async fn nobody_is_there(bench: &Bench, spec: &TaskConfig) {
    bench.until_usage(spec, |usage| usage.memory_bytes == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_request_gets_an_instance_that_ends_with_its_response() {
    let bench = Bench::new();
    let (spec, address) = serving(&bench, |_| {}).await;
    assert_eq!(bench.executor.usage(&spec.id).await.unwrap().memory_bytes, 0);
    for _ in 0..10 {
        let answers = futures::future::join_all((0..8).map(|_| get(address, "/"))).await;
        for (status, body) in answers {
            // The body is one chunk, because the response has no length.
            assert_eq!(status, "200");
            assert!(body.contains("hello from wasm\n"), "{body}");
        }
    }
    nobody_is_there(&bench, &spec).await;
    assert!(matches!(bench.executor.observe(&spec.id).await, Observed::Running(_)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_request_does_not_affect_others() {
    let bench = Bench::new();
    let limit = Some(2 << 20);
    let (spec, address) = serving(&bench, |spec| spec.resources.memory_bytes = limit).await;
    for (path, why) in [("/trap", "unreachable"), ("/memory", "the memory limit of 2097152 bytes")]
    {
        let (status, body) = get(address, path).await;
        assert_eq!((status.as_str(), body.as_str()), ("500", "500 Internal Server Error\n"));
        let told = lines(&spec).pop().unwrap();
        assert!(told.starts_with(&format!("GET {path}: ")) && told.contains(why), "{told}");
        assert_eq!(get(address, "/").await.0, "200");
    }
    nobody_is_there(&bench, &spec).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_whose_client_has_left_is_ended() {
    let bench = Bench::new();
    let (spec, address) = serving(&bench, |_| {}).await;
    let client = spawn_blocking(move || request(address, "/spin")).await.unwrap();
    bench.until_usage(&spec, |usage| usage.cpu_us >= 10_000).await;
    assert!(bench.executor.usage(&spec.id).await.unwrap().memory_bytes > 0);
    drop(client);
    nobody_is_there(&bench, &spec).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_guests_of_a_task_share_its_cpu_time() {
    let bench = Bench::new();
    let (spec, address) = serving(&bench, |spec| spec.resources.cpu_milli = Some(200)).await;
    let clients: Vec<_> = (0..4).map(|_| request(address, "/spin")).collect();
    let clock = quorate_seams::SystemClock::shared();
    let begin = clock.now();
    let used = async || bench.executor.usage(&spec.id).await.unwrap().cpu_us;
    eventually("it computes", async || used().await.checked_sub(200_000)).await;
    // As in `limits`: a task that stays within its share falls below this bound again and again.
    eventually("it keeps to its share", async || {
        let wall = u64::try_from((clock.now() - begin).as_micros()).unwrap();
        used().await <= (wall + 100_000) / 5
    })
    .await;
    drop(clients);
    nobody_is_there(&bench, &spec).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_stops_gracefully_and_releases_its_port() {
    let bench = Bench::new();
    let (spec, address) = serving(&bench, |_| {}).await;
    assert_eq!(get(address, "/").await.0, "200");
    // An idle connection does not delay the exit.
    let _idle = TcpStream::connect(address).unwrap();
    let grace = Duration::from_secs(3600);
    bench.executor.stop(&spec.id, Stop::Graceful { grace }).await.unwrap();
    let record = bench.exit(&spec.id).await;
    assert_eq!((record.code, record.signal, record.cause), (Some(0), None, ExitCause::Normal));
    drop(TcpListener::bind(address).unwrap());
    let (spec, address) = serving(&bench, |spec| spec.serves = vec![address]).await;
    let client = spawn_blocking(move || request(address, "/spin")).await.unwrap();
    bench.until_usage(&spec, |usage| usage.cpu_us >= 1).await;
    assert_eq!(bench.kill(&spec.id).await.signal, Some(9));
    drop((client, TcpListener::bind(address).unwrap()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_needs_a_port_that_is_free() {
    let bench = Bench::new();
    let mut spec = bench.task(&bench.wat("service.wasm", SERVICE));
    let refused = bench.executor.create_task(&spec).await.unwrap_err();
    assert!(matches!(refused, Error::Unsupported { .. }), "{refused}");
    assert!(refused.to_string().contains("name one under ports"), "{refused}");
    let taken = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let address = taken.local_addr().unwrap();
    spec.serves = vec![address];
    bench.executor.create_task(&spec).await.unwrap();
    let refused = bench.executor.start(&spec.id).await.unwrap_err();
    assert!(matches!(refused, Error::Start { .. }), "{refused}");
    assert!(refused.to_string().contains(&format!("listening at {address}")), "{refused}");
}

/// Runs `service.c`, with this many requests per instance and 2 MiB of memory.
async fn serving_p3(bench: &Bench, requests: &str) -> Option<(TaskConfig, SocketAddr)> {
    let image = bench.guest("service.c")?;
    let change = |spec: &mut TaskConfig| {
        spec.image = image;
        spec.resources.memory_bytes = Some(2 << 20);
        reuse(spec, requests);
    };
    Some(serving(bench, change).await)
}

fn reuse(spec: &mut TaskConfig, requests: &str) {
    spec.env.push(("QUORATE_REQUESTS_PER_INSTANCE".into(), requests.into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_component_with_a_command_and_a_handler_serves_if_it_has_a_port() {
    let bench = Bench::new();
    let Some((spec, address)) = serving_p3(&bench, "1").await else { return };
    for _ in 0..3 {
        assert_eq!(get(address, "/").await.1, "9\r\nrequest 1\r\n0\r\n\r\n", "{:?}", lines(&spec));
    }
    assert!(bench.run_out(&bench.task(&spec.image)).await.succeeded());
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_hold_for_reused_instances_of_wasi_0_3() {
    let bench = Bench::new();
    let Some((spec, address)) = serving_p3(&bench, "1000").await else { return };
    for (path, why) in
        [("/trap", "unreachable"), ("/memory", "memory limit"), ("/futures", "table")]
    {
        assert_eq!(get(address, "/denied").await.0, "200", "{:?}", lines(&spec));
        assert_eq!(get(address, path).await.0, "500", "{path}");
        assert!(lines(&spec).pop().unwrap().contains(why), "{:?}", lines(&spec));
    }
    let before = bench.executor.usage(&spec.id).await.unwrap().cpu_us;
    let client = request(address, "/spin");
    bench.until_usage(&spec, |usage| usage.cpu_us > before + 50_000).await;
    drop(client);
    nobody_is_there(&bench, &spec).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_that_a_trap_cuts_short_does_not_look_complete() {
    let bench = Bench::new();
    let Some((_, address)) = serving_p3(&bench, "1").await else { return };
    for _ in 0..20 {
        let answer = std::io::read_to_string(request(address, "/cut")).unwrap_or_default();
        assert!(!answer.ends_with("\r\n0\r\n\r\n"), "{answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_answers_as_many_requests_as_its_task_asks_for_and_expires() {
    let bench = Bench::new();
    let Some((spec, address)) = serving_p3(&bench, "3").await else { return };
    for wanted in ["request 3", "request 1", "request 3", "request 1"] {
        eventually(wanted, async || {
            let (_, body) = get(address, "/").await;
            assert!(!body.contains("request 4"));
            body.contains(wanted)
        })
        .await;
    }
    nobody_is_there(&bench, &spec).await;
    let mut spec = bench.task(&spec.image);
    spec.serves = vec![free()];
    reuse(&mut spec, "many");
    bench.executor.create_task(&spec).await.unwrap();
    let refused = bench.executor.start(&spec.id).await.unwrap_err();
    assert!(refused.to_string().contains("must be a positive number"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn reused_instances_end_with_their_task() {
    let bench = Bench::with(|options| options.pool = 1);
    let (spec, address) = serving(&bench, |spec| reuse(spec, "1000")).await;
    assert_eq!(get(address, "/").await.0, "200");
    bench.kill(&spec.id).await;
    let image = bench.wat("ok.wasm", &start(""));
    eventually("a module runs", async || bench.run_out(&bench.task(&image)).await.succeeded())
        .await;
}
