//! Reading and writing objects.

use crate::world::{World, any, map};
use quorate_api_client::{ClientOptions, Fingerprint, Selection, Trust};
use quorate_resources::{DeleteOptions, Error};
use quorate_server::{Api, Server};
use quorate_store::Certainty;
use quorate_types::{GroupKind, Revision, Uid};

fn maps() -> GroupKind {
    GroupKind::new("", "ConfigMap")
}

#[tokio::test]
async fn the_client_behaves_like_objects() {
    let world = World::new().await;
    let server = world.server(any()).await;
    let client = world.client(&[&server]);
    let made = client.create(&map("a", "1")).await.unwrap();
    assert_eq!(client.get(&maps(), &made.key()).await.unwrap(), made);
    assert!(client.create(&map("a", "1")).await.unwrap_err().is_already_exists());
    let mut changed = made.clone();
    changed.body["data"]["value"] = "2".into();
    let changed = client.update(&changed).await.unwrap();
    assert!(client.update(&made).await.unwrap_err().is_conflict(), "made is an old version");
    let mut lost = map("b", "1");
    lost.metadata.namespace = Some("nowhere".into());
    let error = client.create(&lost).await.unwrap_err();
    assert!(matches!(&error, Error::NamespaceMissing { namespace, .. } if namespace == "nowhere"));
    let other = DeleteOptions { uid: Some(Uid::from_stored("other")), ..DeleteOptions::default() };
    assert!(client.delete(&maps(), &made.key(), &other).await.unwrap_err().is_conflict());
    client.delete(&maps(), &changed.key(), &DeleteOptions::default()).await.unwrap();
    assert!(client.get(&maps(), &made.key()).await.unwrap_err().is_not_found());
}

#[tokio::test]
async fn long_lists_are_whole_and_selections_narrow_them() {
    let world = World::new().await;
    let server = Server::start(Api::new(world.objects.clone()), any()).await.unwrap();
    let url = format!("http://{}", server.address());
    let client = world.client_with(ClientOptions::new([url]).unwrap());
    for number in 0..501 {
        world.objects.create(map(&format!("m-{number}"), "")).await.unwrap();
    }
    let all = client.list(&Selection::of(maps())).await.unwrap();
    assert_eq!(all.items.len(), 501);
    assert!(all.revision > Revision::NONE);
    let one = Selection::of(maps()).namespace("shop").field("metadata.name", "m-7");
    let one = client.list(&one).await.unwrap();
    assert_eq!(one.items.iter().map(|map| &map.metadata.name).collect::<Vec<_>>(), ["m-7"]);
    assert!(client.list(&Selection::of(maps()).field("data", "x")).await.is_err());
}

#[tokio::test]
async fn untrusted_servers_and_unauthenticated_clients_are_rejected() {
    let world = World::new().await;
    let server = world.server(any()).await;
    let url = format!("https://{}", server.address());
    let ask = async |trust, token: &str| {
        let options = ClientOptions::new([&url]).unwrap().trust(trust).token(token).unwrap();
        world.client_with(options).list(&Selection::of(maps())).await
    };
    let authority = || Trust::Authority(world.pki.authority.clone());
    let own = Fingerprint::of_pem(&world.pki.server.certificate).unwrap();
    for trust in [authority(), world.token.trust(), Trust::Certificate(own)] {
        ask(trust, "s3cret").await.unwrap();
    }
    let refused = ask(authority(), "guessed").await.unwrap_err();
    assert!(matches!(refused, Error::Denied { .. }), "{refused}");
    let stranger = Trust::Certificate(Fingerprint::of(b"another"));
    let refused = ask(stranger, "s3cret").await.unwrap_err();
    assert_eq!(refused.certainty(), Certainty::DefinitelyNot, "{refused}");
}
