//! Client certificates and tokens.

use crate::world::{World, any, map};
use quorate_api_client::{
    Call, CertificateFault, Channel, ClientIdentity, ClientOptions, Fingerprint, Route, Trust,
};
use quorate_http::Io;
use quorate_seams::SystemClock;
use quorate_server::access::{Access, Certificates, User};
use quorate_server::pki::Authority;
use quorate_server::{Api, Server, ServerOptions, ServerTls};
use quorate_test_support::netns;
use std::io::Read;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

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

#[test]
fn a_token_needs_tls_or_loopback() {
    let with = |url| ClientOptions::new(["https://192.0.2.1", url]).unwrap().token("s3cret");
    for url in
        ["http://127.1.2.3", "http://localhost:1", "http://[::1]", "http://[::ffff:127.0.0.1]"]
    {
        with(url).unwrap();
    }
    for url in ["http://192.0.2.1", " HTTP://[2001:db8::1]", "http://localhost@192.0.2.1"] {
        let error = with(url).unwrap_err().to_string();
        assert!(error.contains("must start with https://"), "{error}");
    }
}

#[test]
fn a_further_server_without_tls_gets_no_token() {
    netns::on_machine(|| {
        netns::run("ip address add 192.0.2.1/32 dev lo");
        let listener = TcpListener::bind("192.0.2.1:80").unwrap();
        let options = ClientOptions::new(["http://127.0.0.1"]).unwrap().token("s3cret").unwrap();
        let lost = tokio::runtime::Runtime::new().unwrap().block_on(async {
            let channel = Channel::new(options, SystemClock::shared()).unwrap();
            channel.set_further_servers(&["http://192.0.2.1"]).await.unwrap();
            channel.ask(&Call::get("/version")).await.unwrap_err()
        });
        assert!(lost.reason.contains("must start with https://"), "{lost}");
        assert_eq!(listener.accept().unwrap().0.read(&mut [0]).unwrap(), 0);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plain_http_to_a_tls_server_names_https() {
    let world = World::new().await;
    let server = world.server(any()).await;
    let options = ClientOptions::new([format!("http://{}", server.address())]).unwrap();
    let lost = world.client_with(options).channel().ask(&Call::get("/version")).await.unwrap_err();
    assert!(lost.reason.contains("needs https://"), "{lost}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_channel_tells_why_it_refuses_a_certificate() {
    let world = World::new().await;
    let server = world.server(any()).await;
    let address = server.address();
    let options = ClientOptions::new([format!("https://{address}")]).unwrap();
    let call = Call::get("/version");

    let trusting = world.client(&[&server]);
    trusting.channel().ask(&call).await.unwrap();
    assert_eq!(trusting.channel().certificate_fault(), None);

    let options = options.trust(Trust::Certificate(Fingerprint::of(b"another cluster")));
    let broken = Route::new(Duration::ZERO, || async { Err(std::io::Error::other("no tunnel")) });
    let direct = Route::new(Duration::ZERO, move || async move {
        let stream: Box<dyn Io> = Box::new(tokio::net::TcpStream::connect(address).await?);
        Ok(stream)
    });
    for routes in [Vec::new(), vec![broken, direct]] {
        let channel = Channel::with_routes(options.clone(), SystemClock::shared(), routes).unwrap();
        assert!(!channel.ask(&call).await.unwrap_err().sent);
        assert_eq!(channel.certificate_fault(), Some(CertificateFault::UnknownIssuer));
    }
}
