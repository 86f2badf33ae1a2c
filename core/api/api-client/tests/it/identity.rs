//! Client certificates.

use crate::world::{World, any, map};
use quorate_api_client::{ClientIdentity, ClientOptions};
use quorate_server::access::{Access, Certificates, User};
use quorate_server::pki::Authority;
use quorate_server::{Api, Server, ServerOptions, ServerTls};
use std::sync::Arc;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_certificate_is_replaced_without_another_client() {
    let world = World::new().await;
    let (clock, authority) = (world.objects.seams().clock.clone(), world.pki.authority.as_bytes());
    let certificates = Certificates::new(authority, clock.clone()).unwrap();
    let access = Access::new().with_authenticator(Arc::new(certificates));
    let chain = format!("{}\n{}", world.pki.server.certificate, world.pki.authority);
    let key = world.pki.server.key.as_bytes();
    let tls = ServerTls::new(chain.as_bytes(), key, Some(authority)).unwrap();
    let api = Api::new(world.objects.clone()).with_access(access);
    let server = Server::start_with(api, any(), ServerOptions::new().tls(tls)).await.unwrap();

    let identity = ClientIdentity::new();
    let options = ClientOptions::new([format!("https://{}", server.address())]).unwrap();
    let client = world.client_with(options.trust(world.token.trust()).identity(identity.clone()));
    assert!(client.create(&map("a", "")).await.is_err(), "nobody is known by no certificate");
    let other = Authority::create("quorate", clock.wall()).unwrap();
    let eve = other.client(&User::new("eve"), clock.wall()).unwrap();
    identity.replace(&eve.certificate, &eve.key).unwrap();
    assert!(client.create(&map("a", "")).await.is_err(), "another authority has signed it");
    assert!(identity.replace(&world.pki.admin.certificate, &eve.key).is_err(), "not its key");
    identity.replace(&world.pki.admin.certificate, &world.pki.admin.key).unwrap();
    client.create(&map("a", "")).await.unwrap();
    server.stop().await;
}
