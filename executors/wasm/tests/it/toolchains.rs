//! Guests as compilers make them.

use crate::support::{Bench, args, lines};
use quorate_executor::{Executor, Observed, TaskConfig, TaskMount};
use quorate_seams::unused_loopback;
use quorate_test_support::eventually;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};

async fn greets(source: &str) {
    let bench = Bench::new();
    let Some(image) = bench.guest(source) else { return };
    let mut spec = bench.task(&image);
    let host_path = bench.path("data");
    std::fs::create_dir(&host_path).unwrap();
    spec.mounts = vec![TaskMount::new(host_path, "/data")];
    spec.env = vec![("GREETING".into(), "hello".into())];
    spec.args = args(&["world"]);
    let record = bench.run_out(&spec).await;
    assert_eq!((record.code, lines(&spec)), (Some(3), args(&["written"])), "{record:?}");
    assert_eq!(std::fs::read_to_string(bench.path("data/out")).unwrap(), "hello world");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_in_c_runs() {
    greets("greet.c").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_in_go_runs() {
    greets("greet.go").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_in_rust_runs() {
    greets("greet.rs").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_that_binds_any_address_listens_only_at_its_pods() {
    let bench =
        Bench::with(|options| options.network.outbound = vec!["127.0.0.7:80".parse().unwrap()]);
    let Some(image) = bench.guest("sockets.c") else { return };
    std::fs::write(bench.path(TaskConfig::HOSTS), "127.0.0.7 web\n").unwrap();
    let pod = unused_loopback(1).unwrap()[0].ip();
    let mut spec = bench.task(&image);
    spec.serves = [8002, 8003].map(|port| SocketAddr::new(pod, port)).into();
    bench.run(&spec).await;
    for address in &spec.serves {
        eventually("it listens", async || {
            let observed = bench.executor.observe(&spec.id).await;
            assert!(matches!(observed, Observed::Running(_)), "{observed:?}");
            TcpStream::connect(address).ok()
        })
        .await;
        TcpListener::bind((Ipv4Addr::new(127, 0, 0, 7), address.port())).unwrap();
    }
}
