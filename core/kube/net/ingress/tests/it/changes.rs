//! Routes and pods change while clients send requests.

use crate::client::{Client, until};
use crate::pod::Pod;
use crate::world::{World, path};
use quorate_seams::spawn;
use quorate_test_support::eventually;
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_request_is_lost_while_pods_are_replaced() {
    let world = World::start().await;
    let mut old = Pod::start("0").await;
    world.service("web", &[old.address]).await;
    let rules = |other: &str| {
        let rule = |host: &str| json!({ "host": host, "http": { "paths": [path("/", "web")] } });
        json!({ "rules": [rule("web.test"), rule(other)] })
    };
    world.ingress("web", rules("a.test")).await;

    let ended = Arc::new(AtomicBool::new(false));
    let methods = ["GET", "POST", "GET", "POST"];
    // How many responses each client has received.
    let counts: Arc<[AtomicUsize; 4]> = Arc::default();
    let clients = [0, 1, 2, 3].map(|number| {
        let (ended, counts, http) = (Arc::clone(&ended), Arc::clone(&counts), world.http);
        spawn(async move {
            let mut client = Client::connect(http).await;
            let (method, mut pods) = (methods[number], BTreeSet::new());
            while !ended.load(Ordering::SeqCst) {
                let (status, text) = client.ask(method, "web.test", "/", "12345").await;
                assert_eq!(status, 200, "{method} after responses of {pods:?}: {text}");
                pods.insert(text.split(' ').next().unwrap().to_owned());
                counts[number].fetch_add(1, Ordering::SeqCst);
            }
            pods
        })
    });
    let names = ["1", "2", "3", "4", "5", "6", "7", "8"];
    for name in names {
        let new = Pod::start(name).await;
        world.service("web", &[old.address, new.address]).await;
        until(world.http, "web.test", "/", name).await;
        // The proxy reads changes in order: once it follows the later change of its rules, it no longer chooses the
        // old pod.
        let other = format!("{name}.test");
        world.service("web", &[new.address]).await;
        world.ingress("web", rules(&other)).await;
        until(world.http, &other, "/", name).await;
        // As with a `preStop` hook, the old pod serves the requests for which it was chosen before.
        each_completes_a_new_request(&*counts).await;
        old.stop();
        old = new;
    }
    ended.store(true, Ordering::SeqCst);
    for client in clients {
        let pods = client.join().await.expect("every response was good");
        assert!(names.iter().all(|name| pods.contains(*name)), "{pods:?}");
    }
}

/// Waits until each client has the response to its current request, and to one that it sends after that.
async fn each_completes_a_new_request(counts: &[AtomicUsize]) {
    for count in counts {
        let before = count.load(Ordering::SeqCst);
        let has_two_more = async || count.load(Ordering::SeqCst) >= before + 2;
        eventually("the client gets responses", has_two_more).await;
    }
}
