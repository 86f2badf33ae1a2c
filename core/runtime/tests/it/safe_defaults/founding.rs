//! Beyond loopback, seeds found a cluster only when they are permitted to.

use futures::future::{try_join, try_join_all};
use quorate_runtime::seams::unused_loopback;
use quorate_runtime::status::Monitor;
use quorate_runtime::{Instance, InstanceBuilder, Secret};
use quorate_test_support::eventually;
use std::path::Path;

/// Names that lead to this machine, and do not say so.
fn seeds(dir: &Path, secret: &Secret) -> Vec<(String, InstanceBuilder)> {
    let sockets = unused_loopback(3).unwrap();
    let names = Vec::from_iter(sockets.iter().map(|socket| match socket.ip() {
        std::net::IpAddr::V4(ip) => format!("[{}]:{}", ip.to_ipv6_mapped(), socket.port()),
        std::net::IpAddr::V6(ip) => panic!("{ip} has no other spelling"),
    }));
    let seed = |(name, socket): (&String, &std::net::SocketAddr)| {
        let builder = Instance::builder(dir.join(socket.to_string()))
            .address(name)
            .listen(socket.to_string());
        (name.clone(), builder.seeds(&names).secret(secret.clone()))
    };
    names.iter().zip(&sockets).map(seed).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn seeds_wait_for_the_explicit_step_which_can_be_repeated_anywhere() {
    let dir = tempfile::tempdir().unwrap();
    let secret = Secret::generate();
    let (addresses, builders): (Vec<_>, Vec<_>) = seeds(dir.path(), &secret).into_iter().unzip();
    let monitors = [(); 3].map(|()| Monitor::default());
    let starts = try_join_all(
        builders.into_iter().zip(&monitors).map(|(it, monitor)| it.monitor(monitor).start()),
    );
    let found = async {
        for monitor in &monitors {
            let names_the_step = async || {
                monitor
                    .status()
                    .await
                    .problems
                    .iter()
                    .any(|it| it.what.contains("If this is the first start"))
            };
            eventually("the seed waits", names_the_step).await;
        }
        try_join_all(addresses[1..].iter().map(|address| Instance::found(address, &secret))).await
    };
    let (all, clusters) = try_join(starts, found).await.unwrap();
    let again = Instance::found(&addresses[0], &secret).await.unwrap();
    assert_eq!(clusters, [again; 2]);
    assert!(all.iter().all(|instance| instance.cluster_id() == again));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_setting_of_one_seed_permits_it_too() {
    let dir = tempfile::tempdir().unwrap();
    let seeds = seeds(dir.path(), &Secret::generate()).into_iter().enumerate();
    let all = try_join_all(seeds.map(|(at, (_, builder))| builder.may_found(at == 1).start()))
        .await
        .unwrap();
    assert!(all.iter().all(|instance| instance.cluster_id() == all[0].cluster_id()));
}

#[tokio::test]
async fn an_address_without_seeds_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let builder =
        Instance::builder(dir.path()).address("127.0.0.1:7400").secret(Secret::generate());
    assert!(builder.start().await.unwrap_err().to_string().starts_with("seeds: none are set"));
}
