//! Servers that come and go.

use crate::world::{World, any, map};
use quorate_api_client::{Call, Channel, ClientOptions, Reflected, Reflector, Selection};
use quorate_seams::{SystemClock, timeout};
use quorate_types::GroupKind;
use std::net::TcpListener;
use std::time::Duration;

/// The time limit for the next change.
const LIMIT: Duration = Duration::from_secs(20);

async fn next(world: &World, reflector: &mut Reflector) -> String {
    let news = timeout(&*world.objects.seams().clock, LIMIT, reflector.next()).await;
    match news.expect("there are news") {
        Reflected::Listed(list) => format!("{} listed", list.items.len()),
        Reflected::Put(object) => format!("+{}", object.metadata.name),
        Reflected::Deleted(object) => format!("-{}", object.metadata.name),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reflector_misses_nothing_while_each_server_is_lost_once() {
    let world = World::new().await;
    let (one, two) = (world.server(any()).await, world.server(any()).await);
    let client = world.client(&[&one, &two]);
    let maps = Selection::of(GroupKind::new("", "ConfigMap"));
    let mut reflector = Reflector::new(client.clone(), maps);
    world.objects.create(map("a", "")).await.unwrap();
    assert_eq!(next(&world, &mut reflector).await, "1 listed");
    client.create(&map("b", "")).await.unwrap();
    assert_eq!(next(&world, &mut reflector).await, "+b");

    let address = one.address();
    one.stop().await;
    world.objects.create(map("c", "")).await.unwrap();
    assert_eq!(next(&world, &mut reflector).await, "+c", "told by the second");
    client.create(&map("d", "")).await.unwrap();
    assert_eq!(next(&world, &mut reflector).await, "+d");

    let _one = world.server(address).await;
    two.stop().await;
    let (kind, key) = (GroupKind::new("", "ConfigMap"), map("a", "").key());
    client.get(&kind, &key).await.expect("what only reads is asked of the next server at once");
    let deleted = world.objects.delete(&kind, &key, Default::default()).await;
    assert!(deleted.unwrap().is_removed());
    assert_eq!(next(&world, &mut reflector).await, "-a", "told by the first again");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reflector_relists_after_compaction() {
    let world = World::new().await;
    let server = world.server(any()).await;
    let client = world.client(&[&server]);
    let mut reflector =
        Reflector::new(client.clone(), Selection::of(GroupKind::new("", "ConfigMap")));
    assert_eq!(next(&world, &mut reflector).await, "0 listed");
    let address = server.address();
    server.stop().await;
    world.objects.create(map("a", "")).await.unwrap();
    let last = world.objects.create(map("b", "")).await.unwrap();
    let revision = last.metadata.resource_version.unwrap();
    world.objects.store().compact(revision).await.unwrap();
    let _server = world.server(address).await;
    assert_eq!(next(&world, &mut reflector).await, "2 listed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_objects_of_a_restored_cluster_are_listed_anew() {
    let (mut world, backup) = (World::new().await, World::new().await);
    let server = world.server(any()).await;
    for name in ["a", "b", "c"] {
        world.objects.create(map(name, "")).await.unwrap();
    }
    let maps = Selection::of(GroupKind::new("", "ConfigMap"));
    let mut reflector = Reflector::new(world.client(&[&server]), maps);
    assert_eq!(next(&world, &mut reflector).await, "3 listed");
    let address = server.address();
    server.stop().await;
    backup.objects.create(map("a", "")).await.unwrap();
    world.objects = backup.objects.clone();
    let _server = world.server(address).await;
    assert_eq!(next(&world, &mut reflector).await, "1 listed");
}

#[tokio::test]
async fn a_call_has_its_own_timeout() {
    let silent = TcpListener::bind(any()).unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    let channel = Channel::new(ClientOptions::new([url]).unwrap(), SystemClock::shared()).unwrap();
    let call = Call::post("/maintenance/verify", "null").timeout(Duration::from_millis(20));
    let lost = channel.ask(&call).await.unwrap_err();
    assert!(lost.sent && lost.reason.contains("within 20ms"), "{lost}");
}
